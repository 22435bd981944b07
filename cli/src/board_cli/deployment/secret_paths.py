"""The paths of a secured board's secrets, and the broker settings that name them. Under Compose each directory is a volume."""

from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

DIRECTORY = "secrets"
# Kafka's super users: NODE for connections between brokers, and ADMIN for the operator's commands.
NODE, ADMIN = "board-node", "board-admin"
CLIENT_FILE, VALKEY_PASSWORD_FILE = "client.properties", "valkey-password"  # These files are in the directory of each client.
PROTOCOL = "SASL_SSL"
MECHANISM = "PLAIN"


@dataclass(frozen=True)
class Secrets:
    """The paths below `root`. The CA, the brokers, Valkey and each client have a directory of their own."""

    root: Path

    @property
    def authority(self) -> Path:
        """The directory with the CA's key and all passwords, from which the other directories are generated."""
        return self.root / "authority"

    @property
    def brokers(self) -> Path:
        return self.root / "brokers"

    @property
    def valkey_file(self) -> Path:
        return self.root / "valkey" / "valkey.conf"

    @property
    def key_store(self) -> Path:
        return self.brokers / "broker.pem"

    @property
    def trust_store(self) -> Path:
        return self.brokers / "ca.crt"

    @property
    def jaas_file(self) -> Path:
        return self.brokers / "jaas.conf"

    @property
    def jaas_option(self) -> str:
        """The JVM option, also for KAFKA_OPTS, that names the JAAS file."""
        return f"-Djava.security.auth.login.config={self.jaas_file}"

    def of(self, user: str) -> Path:
        """The directory of a service, or of ADMIN."""
        return self.root / "admin" if user == ADMIN else self.root / "services" / user

    def broker_settings(self, listeners: Iterable[str]) -> dict[str, str]:
        """Return the brokers' TLS, SASL and ACL settings, none of which is secret. SCRAM is for the operator's own users."""
        return {
            "listener.security.protocol.map": ",".join(f"{name}:{PROTOCOL}" for name in listeners),
            "sasl.enabled.mechanisms": f"{MECHANISM},SCRAM-SHA-512",
            "sasl.mechanism.inter.broker.protocol": MECHANISM,
            "sasl.mechanism.controller.protocol": MECHANISM,
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": str(self.key_store),
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": str(self.trust_store),
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": f"User:{NODE};User:{ADMIN}",
        }
