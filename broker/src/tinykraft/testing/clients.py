"""Provides the settings with which one user connects to test brokers, in the format of each client library."""

import hashlib
import tempfile
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from tinykraft_wire.client.jaas import render_module
from tinykraft_wire.client.login import OAUTHBEARER, PLAIN
from tinykraft_wire.client.properties import render_properties
from tinykraft_wire.client.security import ClientSecurity
from tinykraft_wire.client.unsigned_tokens import UnsignedTokens

if TYPE_CHECKING:
    from tinykraft.testing.certificates import Certificate

PLAIN_MODULE = "org.apache.kafka.common.security.plain.PlainLoginModule"
SCRAM_MODULE = "org.apache.kafka.common.security.scram.ScramLoginModule"
OAUTHBEARER_MODULE = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule"


@dataclass(frozen=True)
class ClientSettings:
    """The connection settings of one user, as `client()` of a broker or a cluster returns them.

    Each dict property returns a new dict, which the caller may change. `properties_file` is written to `directory`.
    """

    bootstrap_servers: str
    directory: Path
    protocol: str = "PLAINTEXT"
    mechanism: str | None = None
    user: str | None = None
    password: str | None = field(default=None, repr=False)
    authority_path: Path | None = None  # the PEM file of the certificate authority that signed the brokers' certificates
    certificate: "Certificate | None" = None  # the client's own, for mutual TLS

    @property
    def confluent_kafka(self) -> dict[str, Any]:
        """The configuration for confluent-kafka and other librdkafka clients: `Producer(settings.confluent_kafka)`."""
        login = {"sasl.mechanism": self.mechanism, "sasl.username": self.user, "sasl.password": self.password}
        if self.mechanism == OAUTHBEARER:
            login = {"sasl.mechanism": self.mechanism, **self._tokens().for_librdkafka()}
        return _strings_without_none(
            {"bootstrap.servers": self.bootstrap_servers, "security.protocol": self.protocol}
            | (login if self.mechanism else {})
            | self._tls_files("ssl.ca.location", "ssl.certificate.location", "ssl.key.location")
        )

    @property
    def kafka_python(self) -> dict[str, Any]:
        """The keyword arguments for kafka-python: `KafkaProducer(**settings.kafka_python)`."""
        return self._keywords() | _strings_without_none(self._tls_files("ssl_cafile", "ssl_certfile", "ssl_keyfile"))

    @property
    def aiokafka(self) -> dict[str, Any]:
        """The keyword arguments for aiokafka: `AIOKafkaProducer(**settings.aiokafka)`."""
        context = self.for_tinykraft.tls
        return self._keywords() | ({} if context is None else {"ssl_context": context})

    @property
    def java(self) -> dict[str, str]:
        """The properties of Kafka's Java clients."""
        found = {"bootstrap.servers": self.bootstrap_servers, "security.protocol": self.protocol}
        if self.mechanism is not None:
            login = login_options(self.mechanism, self.user or "", self.password or "")
            found |= {"sasl.mechanism": self.mechanism, "sasl.jaas.config": login_module(self.mechanism, login)}
        if self.authority_path is not None:
            found |= {"ssl.truststore.type": "PEM", "ssl.truststore.location": str(self.authority_path)}
        return found | ({} if self.certificate is None else self.certificate.settings)

    @property
    def properties_file(self) -> Path:
        """The path of a file with the `java` properties, for `--command-config` of Kafka's tools and of `tinykraft`."""
        text = render_properties(self.java).encode()
        # Named by its content: a file with a wrong password must not replace the one with the right password.
        path = self.directory / f"client-{hashlib.sha256(text).hexdigest()[:12]}.properties"
        if not path.exists():
            # Another thread must not find the file while it is empty.
            with tempfile.NamedTemporaryFile(dir=self.directory, delete=False) as draft:
                draft.write(text)
            Path(draft.name).replace(path)
        return path

    @property
    def for_tinykraft(self) -> ClientSecurity:
        """The security settings for the client in `tinykraft_wire`."""
        return ClientSecurity.of(self.java)

    def token(self) -> str:
        """Return an unsigned OAUTHBEARER token that lasts an hour.

        kafka-python and aiokafka make none themselves: pass them a `sasl_oauth_token_provider` that calls this.
        """
        return self._tokens().token()

    def _tokens(self) -> UnsignedTokens:
        # The claims, and then the names of the claims that hold the user and the scope.
        return UnsignedTokens({"sub": self.user}, "sub", "scope", lifetime_s=3600, extensions={})

    def _keywords(self) -> dict[str, Any]:
        login = {"sasl_mechanism": self.mechanism, "sasl_plain_username": self.user, "sasl_plain_password": self.password}
        return {"bootstrap_servers": self.bootstrap_servers, "security_protocol": self.protocol} | (
            login if self.mechanism else {}
        )

    def _tls_files(self, authority: str, certificate: str, key: str) -> dict[str, Path | None]:
        own = self.certificate
        return {authority: self.authority_path} | ({} if own is None else {certificate: own.certificate_path, key: own.key_path})


def login_options(mechanism: str, user: str, password: str) -> dict[str, str]:
    """Return the options of a login module with which a client logs in as this user."""
    return {"unsecuredLoginStringClaim_sub": user} if mechanism == OAUTHBEARER else {"username": user, "password": password}


def login_module(mechanism: str, options: dict[str, str]) -> str:
    """Return the value of `sasl.jaas.config` for a SASL mechanism, with these options of its login module."""
    return render_module({PLAIN: PLAIN_MODULE, OAUTHBEARER: OAUTHBEARER_MODULE}.get(mechanism, SCRAM_MODULE), options)


def _strings_without_none(settings: dict[str, Any]) -> dict[str, Any]:
    return {name: str(value) for name, value in settings.items() if value is not None}
