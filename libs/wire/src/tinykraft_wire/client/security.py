"""Turns a Kafka client's properties into its TLS context and SASL login. It accepts Java's property names and librdkafka's.

The properties are validated before anything connects. An error names the setting, and never includes a secret. Properties that
are not about security are ignored. `spelling` translates between the two sets of names. `ssl` is imported only for TLS.
A value may refer to one of Kafka's config providers, as in `${env:NAME}`.
"""

import os
import secrets
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from tinykraft_wire.client import config_providers, jaas, spelling
from tinykraft_wire.client.exchange import ConnectionFailed, LoginFailed
from tinykraft_wire.client.login import MECHANISMS, OAUTHBEARER, PLAIN, BearerLogin, PlainLogin, SaslLogin, ScramLogin
from tinykraft_wire.client.properties import decode, parse_properties
from tinykraft_wire.client.unsigned_tokens import UnsignedTokens

if TYPE_CHECKING:
    import ssl

    from tinykraft_wire.client.access_tokens import AccessTokens

PROTOCOLS = ("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")
FILE_BYTES_MAX = 1 << 20
NONCE_BYTES = 18


class SecurityError(ValueError):
    """The properties cannot be read, are incomplete, or ask for something that this client lacks."""


@dataclass(frozen=True)
class ClientSecurity:
    """The TLS context and SASL login of a client, which any number of connections can share.

    Create one with `of` or `from_file`. The default, `PLAINTEXT`, has neither TLS nor a login.
    """

    protocol: str = "PLAINTEXT"
    login: SaslLogin | None = None
    tls: "ssl.SSLContext | None" = None
    access_tokens: "AccessTokens | None" = None

    @classmethod
    def of(cls, properties: Mapping[str, str]) -> "ClientSecurity":
        """Build it from `security.protocol`, `sasl.*` and `ssl.*`. Raises SecurityError if a setting is missing or invalid."""
        properties = _resolved(properties)
        protocol = _protocol(properties)
        try:
            login, tokens = _login(properties) if protocol.startswith("SASL_") else (None, None)
            return cls(protocol, login, _tls_context(properties) if protocol.endswith("SSL") else None, tokens)
        except ValueError as error:
            raise SecurityError(str(error)) from None

    @classmethod
    def from_file(cls, path: str | os.PathLike[str]) -> "ClientSecurity":
        """Build it from a properties file. Raises SecurityError if the file cannot be read or a setting is invalid."""
        return cls.of(read_properties(path))

    @property
    def needs_refresh(self) -> bool:
        """Whether the OAuth access token is due for renewal, in which case `refresh` would block."""
        return self.access_tokens is not None and self.access_tokens.is_due

    def refresh(self) -> None:
        """Renew the OAuth access token if there is one and it is due. Call this before each request.

        Raises ConnectionFailed if no token can be obtained.
        """
        if self.access_tokens is not None:
            self.access_tokens.refresh()

    def failure_of(self, error: OSError) -> ConnectionFailed:
        """Convert a socket error to a ConnectionFailed, or to a LoginFailed if TLS refused and a retry cannot help."""
        if self.tls is not None:
            import ssl  # noqa: PLC0415 - loaded only when needed

            from tinykraft_wire.tls.failures import explain  # noqa: PLC0415

            if isinstance(error, ssl.SSLError):
                is_disconnect = isinstance(error, ssl.SSLEOFError | ssl.SSLZeroReturnError | ssl.SSLSyscallError)
                return (ConnectionFailed if is_disconnect else LoginFailed)(explain(error))
        return ConnectionFailed(str(error.strerror or error))


PLAINTEXT = ClientSecurity()


def is_security_setting(name: str) -> bool:
    """Return whether a property name is about TLS or SASL, or declares the config providers that supply their secrets."""
    return name.startswith(("security.", "sasl.", "ssl.", "enable.ssl.", "enable.sasl.", config_providers.PROVIDERS))


def read_properties(path: str | os.PathLike[str]) -> dict[str, str]:
    """Read a Java properties file, detecting its encoding. Raises SecurityError if it cannot be read."""
    return parse_properties(_read_text(path))


def jaas_file_sections() -> dict[str, list[jaas.LoginModule]]:
    """Return the sections of the JAAS file that `KAFKA_OPTS` names, as Kafka's scripts do, or an empty dict if it names none.

    Raises SecurityError if the file cannot be read or parsed.
    """
    system_properties = jaas.java_system_properties(os.environ.get("KAFKA_OPTS", ""))
    if not (path := system_properties.get(jaas.FILE_PROPERTY)):
        return {}
    try:
        return jaas.parse_file(_read_text(path.removeprefix("file:")), system_properties)
    except ValueError as error:
        raise SecurityError(f"the JAAS file of KAFKA_OPTS, {path}: {error}") from None


def for_librdkafka(properties: Mapping[str, str]) -> dict[str, str]:
    """Translate the security properties to settings for confluent-kafka. Raises SecurityError if they cannot be used."""
    properties = _resolved(properties)
    protocol = _protocol(properties)
    settings = {"security.protocol": protocol}
    try:
        if protocol.startswith("SASL_"):
            settings |= _sasl_settings(properties)
            _check_for_librdkafka(settings)
            if unsigned := _unsigned_tokens(properties, settings):
                settings |= unsigned.for_librdkafka()
        if protocol.endswith("SSL"):
            settings |= spelling.tls_for_librdkafka(properties)
    except ValueError as error:
        raise SecurityError(str(error)) from None
    return settings


def _resolved(properties: Mapping[str, str]) -> dict[str, str]:
    """Fill in the references of the security settings. The others may refer to values that only their application has."""
    settings = {name: value for name, value in properties.items() if is_security_setting(name)}
    try:
        config_providers.check_declared(settings)
        return {**properties, **config_providers.Providers(settings, os.environ, _read_text).resolved()}
    except config_providers.ProviderError as error:
        raise SecurityError(str(error)) from None


def _protocol(properties: Mapping[str, str]) -> str:
    if "security.protocol" not in properties and any(name in properties for name in ("sasl.jaas.config", "sasl.password")):
        raise SecurityError("there is a login but no security.protocol; set it to SASL_SSL or SASL_PLAINTEXT")
    protocol = properties.get("security.protocol", "PLAINTEXT").strip().upper()
    if protocol not in PROTOCOLS:
        raise SecurityError(f"security.protocol={protocol} is not one of {', '.join(PROTOCOLS)}")
    return protocol


def _read_text(path: str | os.PathLike[str]) -> str:
    try:
        with Path(path).open("rb") as file:
            data = file.read(FILE_BYTES_MAX + 1)
    except OSError as error:
        raise SecurityError(f"cannot read {path}: {error.strerror or error}") from None
    if len(data) > FILE_BYTES_MAX:
        raise SecurityError(f"cannot read {path}: it is not a text of at most {FILE_BYTES_MAX} bytes")
    try:
        return decode(data)
    except ValueError as error:
        raise SecurityError(f"cannot read {path}: {error}") from None


def _login_module(properties: Mapping[str, str]) -> jaas.LoginModule | None:
    """Return the JAAS entry in `sasl.jaas.config`. Without it and `sasl.username`, use the JAAS file's section `KafkaClient`."""
    if text := properties.get("sasl.jaas.config", "").strip():
        try:
            return jaas.parse_module(text)
        except jaas.JaasError as error:
            raise SecurityError(f"sasl.jaas.config: {error}") from None
    return None if "sasl.username" in properties else next(iter(jaas_file_sections().get("KafkaClient", ())), None)


def _sasl_settings(properties: Mapping[str, str]) -> dict[str, str]:
    """Return the SASL settings under librdkafka's flat names, including the options of the JAAS entry."""
    settings = spelling.sasl_for_librdkafka(properties, _login_module(properties))
    if "sasl.mechanism" not in settings:
        raise SecurityError(f"sasl.mechanism is missing; set it to one of {', '.join(MECHANISMS)}")
    return settings


def _unsigned_tokens(properties: Mapping[str, str], settings: Mapping[str, str]) -> UnsignedTokens | None:
    """Return a maker of unsigned JWTs, for test brokers, if the properties ask for them and name no token endpoint."""
    if settings["sasl.mechanism"] != OAUTHBEARER or spelling.TOKEN_URL in settings:
        return None
    module = _login_module(properties)
    return UnsignedTokens.from_librdkafka(properties) or UnsignedTokens.from_jaas(module.options if module else {})


def _login(properties: Mapping[str, str]) -> "tuple[SaslLogin, AccessTokens | None]":
    settings = _sasl_settings(properties)
    if unsigned := _unsigned_tokens(properties, settings):
        return unsigned.login(), None
    mechanism = settings["sasl.mechanism"]
    if mechanism not in MECHANISMS:
        raise SecurityError(f"sasl.mechanism={mechanism} is not supported, only {', '.join(MECHANISMS)}")
    if mechanism == OAUTHBEARER:
        from tinykraft_wire.client.access_tokens import AccessTokens  # noqa: PLC0415 - it imports an HTTP client

        tokens = AccessTokens.of(settings)
        return BearerLogin(tokens.current, spelling.extensions_of(settings)), tokens
    username, password = _credentials(settings)
    if mechanism == PLAIN:
        return PlainLogin(username, password), None
    return ScramLogin(mechanism, username, password, lambda: secrets.token_hex(NONCE_BYTES)), None


def _credentials(settings: Mapping[str, str]) -> tuple[str, str]:
    for name in ("username", "password"):
        if not settings.get(f"sasl.{name}"):
            raise SecurityError(f'the {name} is missing; set {name}="…" in sasl.jaas.config, or sasl.{name}')
    return settings["sasl.username"], settings["sasl.password"]


def _check_for_librdkafka(settings: Mapping[str, str]) -> None:
    """Reject settings that librdkafka would notice only when it connects. Mechanisms that only it has are allowed."""
    mechanism = settings["sasl.mechanism"]
    if mechanism in MECHANISMS and mechanism != OAUTHBEARER:
        _credentials(settings)
    if mechanism == OAUTHBEARER and settings.get(spelling.TOKEN_URL, "").startswith("file:"):
        raise SecurityError(f"librdkafka cannot read an access token from a file; set {spelling.TOKEN_URL} to an https URL")


def _tls_context(properties: Mapping[str, str]) -> "ssl.SSLContext":
    import ssl  # noqa: PLC0415 - loaded only when needed

    from tinykraft_wire.tls.contexts import client_context  # noqa: PLC0415

    context = client_context(spelling.tls_for_java(properties, _read_text))
    if properties.get("enable.ssl.certificate.verification", "true").strip().lower() == "false":
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    return context
