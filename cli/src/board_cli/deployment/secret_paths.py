"""Where the secrets of a board are, and the brokers' settings that name them. Under Docker Compose each directory is a volume."""

from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

DIRECTORY = "secrets"
# The super users: the brokers among each other, and the commands of the operator.
NODE, ADMIN = "board-node", "board-admin"
# In the directory of each client.
CLIENT_FILE, VALKEY_PASSWORD_FILE = "client.properties", "valkey-password"
PROTOCOL = "SASL_SSL"
MECHANISM = "PLAIN"


@dataclass(frozen=True)
class Secrets:
    """One directory for each holder."""

    root: Path

    @property
    def authority(self) -> Path:
        """The key of the CA and all passwords, from which the other directories are made."""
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
        """For a JVM, and for KAFKA_OPTS."""
        return f"-Djava.security.auth.login.config={self.jaas_file}"

    def of(self, user: str) -> Path:
        """The directory of a service, or of ADMIN."""
        return self.root / "admin" if user == ADMIN else self.root / "services" / user

    def broker_settings(self, listeners: Iterable[str]) -> dict[str, str]:
        """None of them is a secret. SCRAM is for the operator's own users."""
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
