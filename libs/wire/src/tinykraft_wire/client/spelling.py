"""Translates a Kafka client's security settings between Java's property names and librdkafka's.

A file may mix both; then librdkafka's names take precedence. The module `security` validates the values and opens files.
"""

from collections.abc import Callable, Mapping
from pathlib import Path

from tinykraft_wire.client.jaas import LoginModule

TOKEN_URL = "sasl.oauthbearer.token.endpoint.url"  # noqa: S105 - a name
HOST_CHECK = "ssl.endpoint.identification.algorithm"
# librdkafka's name -> (other property names for it, its names among the options of Java's JAAS login module).
_SASL = {
    "sasl.mechanism": (("sasl.mechanisms",), ()),
    "sasl.username": ((), ("username",)),
    "sasl.password": ((), ("password",)),
    TOKEN_URL: ((), ()),
    "sasl.oauthbearer.client.id": (("sasl.oauthbearer.client.credentials.client.id",), ("clientId",)),
    "sasl.oauthbearer.client.secret": (("sasl.oauthbearer.client.credentials.client.secret",), ("clientSecret",)),
    "sasl.oauthbearer.scope": ((), ("scope",)),
    "sasl.oauthbearer.extensions": ((), ()),
}
_MECHANISM_OF_MODULE = {"PlainLoginModule": "PLAIN", "OAuthBearerLoginModule": "OAUTHBEARER"}
# Prefixes of the names that only librdkafka has.
_ONLY_LIBRDKAFKA_SASL = ("sasl.kerberos.principal", "sasl.kerberos.keytab", "sasl.oauthbearer.method", "sasl.oauthbearer.config")
_ONLY_LIBRDKAFKA_TLS = (
    *("ssl.ca.", "ssl.certificate.", "ssl.key.location", "ssl.key.pem", "ssl.crl.", "ssl.curves.", "ssl.sigalgs."),
    "enable.ssl.",
)


def sasl_for_librdkafka(properties: Mapping[str, str], module: LoginModule | None) -> dict[str, str]:
    """Return the SASL settings under librdkafka's names. `module` is the client's JAAS entry, if it has one."""
    options = module.options if module is not None else {}
    settings = {name: value for name, value in properties.items() if name.startswith(_ONLY_LIBRDKAFKA_SASL)}
    if module is not None and (mechanism := _MECHANISM_OF_MODULE.get(module.name.rpartition(".")[2])):
        settings["sasl.mechanism"] = mechanism
    extensions = [f"{key.removeprefix('extension_')}={value}" for key, value in options.items() if key.startswith("extension_")]
    if extensions:
        settings["sasl.oauthbearer.extensions"] = ",".join(extensions)
    for name, (aliases, option_names) in _SASL.items():
        # The first value that is set wins: under librdkafka's name, under an alias, or in the JAAS entry.
        candidates = [*(properties.get(alias) for alias in (name, *aliases)), *(options.get(option) for option in option_names)]
        if value := next(filter(None, candidates), None):
            settings[name] = value.strip().upper() if name == "sasl.mechanism" else value
    if TOKEN_URL in settings:
        settings["sasl.oauthbearer.method"] = "oidc"  # librdkafka uses the token endpoint only with this method
    return settings


def extensions_of(sasl_settings: Mapping[str, str]) -> dict[str, str]:
    """Return the SASL extensions that an OAUTHBEARER client sends with its token (KIP-342)."""
    pairs = (pair.partition("=") for pair in sasl_settings.get("sasl.oauthbearer.extensions", "").split(",") if pair.strip())
    return {name.strip(): value.strip() for name, _, value in pairs}


def tls_for_java(properties: Mapping[str, str], read_text: Callable[[str], str]) -> dict[str, str]:
    """Return the `ssl.*` settings under Java's names, for building an SSL context. Raises ValueError if that is impossible."""
    settings = {name: value for name, value in properties.items() if name.startswith("ssl.") and not _is_librdkafka_only(name)}
    if "ssl.crl.location" in properties:
        raise ValueError("ssl.crl.location is not supported")

    def pem(part: str) -> str:  # the PEM text of librdkafka's "ca", "certificate" or "key", from its file or inline
        location = properties.get(f"ssl.{part}.location", "probe")
        # With "probe", librdkafka uses the system's certificate authorities.
        if location in ("", "probe"):
            return properties.get(f"ssl.{part}.pem", "")
        files = sorted(filter(Path.is_file, Path(location).iterdir())) if Path(location).is_dir() else [Path(location)]
        return "\n".join(read_text(str(file)) for file in files)

    if trusted := pem("ca"):
        settings = _without(settings, "ssl.truststore.") | {"ssl.truststore.type": "PEM", "ssl.truststore.certificates": trusted}
    chain, key = pem("certificate"), pem("key")
    if chain or key:  # without a separate key, the certificate's PEM text must contain the key too
        settings = _without(settings, "ssl.keystore.")
        settings |= {"ssl.keystore.type": "PEM", "ssl.keystore.certificate.chain": chain, "ssl.keystore.key": key or chain}
    if settings.get(HOST_CHECK, "").strip().lower() == "none":  # no host name check: "none" in librdkafka, and empty in Java
        settings[HOST_CHECK] = ""
    return settings


def tls_for_librdkafka(properties: Mapping[str, str]) -> dict[str, str]:
    """Return the TLS settings under librdkafka's names, with Java's stores as PEM text. Raises ValueError if that fails."""
    from tinykraft_wire.tls.stores import pem_of  # noqa: PLC0415 - only a client with TLS needs it

    settings = {name: value for name, value in properties.items() if _is_librdkafka_only(name)}
    java_settings = dict(properties)  # a Java store is dropped if librdkafka's settings for the same purpose are present
    if any(name.startswith("ssl.ca.") for name in settings):
        java_settings = _without(java_settings, "ssl.truststore.")
    if any(name.startswith("ssl.certificate.") for name in settings):
        java_settings = _without(java_settings, "ssl.keystore.")
    stores = pem_of(java_settings)  # reads the truststore and the keystore
    texts = {"ssl.ca.pem": stores.trusted, "ssl.certificate.pem": stores.chain, "ssl.key.pem": stores.key}
    texts["ssl.key.password"] = stores.key_password or properties.get("ssl.key.password", "")
    settings |= {name: text for name, text in texts.items() if text}
    if HOST_CHECK in properties:
        settings[HOST_CHECK] = properties[HOST_CHECK].strip().lower() or "none"
    return settings


def _is_librdkafka_only(name: str) -> bool:
    return name.startswith(_ONLY_LIBRDKAFKA_TLS)


def _without(settings: Mapping[str, str], prefix: str) -> dict[str, str]:
    return {name: value for name, value in settings.items() if not name.startswith(prefix)}
