"""Builds an `ssl.SSLContext` for a Kafka client or listener, from `ssl.*` settings with Java's names.

As in Java, every certificate of a trust store is trusted, whether it is a root or not. TLS before 1.2 is never used. Python
cannot choose among the cipher suites of TLS 1.3, so naming one allows all three. Follows Kafka's DefaultSslEngineFactory.
"""

import contextlib
import os
import re
import ssl
import tempfile
from collections.abc import Iterator, Mapping

from tinykraft_wire.tls.failures import TlsConfigError
from tinykraft_wire.tls.stores import KEY_PASSWORD, Stores, pem_of

CLIENT_AUTH = "ssl.client.auth"
IDENTIFICATION = "ssl.endpoint.identification.algorithm"
PROTOCOLS, CIPHER_SUITES = "ssl.enabled.protocols", "ssl.cipher.suites"
TLS_1_3_SUITES = frozenset({"TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"})
_VERSIONS = {"TLSv1.2": ssl.TLSVersion.TLSv1_2, "TLSv1.3": ssl.TLSVersion.TLSv1_3}
# Older configurations still list these versions. They are ignored, since Java has disabled them too.
_RETIRED = ("SSLv2Hello", "SSLv3", "TLSv1", "TLSv1.1")
_VERIFY_MODES = {"none": ssl.CERT_NONE, "requested": ssl.CERT_OPTIONAL, "required": ssl.CERT_REQUIRED}


def client_context(settings: Mapping[str, str], stores: Stores | None = None) -> ssl.SSLContext:
    """Build the context for connections to brokers. Raises TlsConfigError if a setting or a store cannot be used.

    Pass `stores` if the settings' key store and trust store have already been read.
    """
    algorithm = settings.get(IDENTIFICATION, "https").strip().strip("\"'")
    if algorithm.lower() not in ("https", ""):
        raise TlsConfigError(f"{IDENTIFICATION}={algorithm} is not allowed: it takes https, or nothing")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = bool(algorithm)  # As in Java, an empty value turns the check off.
    _configure(context, settings, stores or pem_of(settings))
    if settings.get("ssl.protocol") == "TLSv1.2" and context.minimum_version == ssl.TLSVersion.TLSv1_2:
        context.maximum_version = ssl.TLSVersion.TLSv1_2  # In Java, this setting is the highest version that a client offers.
    return context


def server_context(settings: Mapping[str, str], stores: Stores) -> ssl.SSLContext:
    """Build the context for a broker's listener. Raises TlsConfigError if a setting or a store cannot be used."""
    if not stores.key:
        raise TlsConfigError("there is no key store: set ssl.keystore.location to a file with a private key and its certificate")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.verify_mode = _VERIFY_MODES[settings.get(CLIENT_AUTH, "none")]
    # Kafka's clients keep their connections, so session tickets would only make each handshake more expensive.
    context.num_tickets = 0
    _configure(context, settings, stores)
    return context


def _configure(context: ssl.SSLContext, settings: Mapping[str, str], stores: Stores) -> None:
    context.options |= ssl.OP_NO_RENEGOTIATION
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    _choose_algorithms(context, settings)
    if stores.key:
        _load_key(context, stores)
    if context.verify_mode == ssl.CERT_NONE:
        # Load no trust store, because OpenSSL would search it for a longer chain at every handshake.
        return
    if stores.trusted:
        try:
            context.load_verify_locations(cadata=stores.trusted)
        except ssl.SSLError:
            raise TlsConfigError("a certificate in the trust store is damaged") from None
    else:
        context.load_default_certs()


def listed(settings: Mapping[str, str], name: str) -> list[str]:
    """The items of a setting that is a list."""
    return settings.get(name, "").replace(",", " ").split()


def _choose_algorithms(context: ssl.SSLContext, settings: Mapping[str, str]) -> None:
    """Set the cipher suites and the range of TLS versions. A version for which no suite is listed is switched off."""
    names = listed(settings, PROTOCOLS) or list(_VERSIONS)
    versions = {_VERSIONS[name] for name in names if name in _VERSIONS}
    if not versions or set(names).difference(_VERSIONS, _RETIRED):
        raise TlsConfigError(f"{PROTOCOLS}={','.join(names)} is not allowed: it takes TLSv1.2, TLSv1.3 or both")
    if suites := listed(settings, CIPHER_SUITES):
        if TLS_1_3_SUITES.isdisjoint(suites):
            versions.discard(ssl.TLSVersion.TLSv1_3)
        try:
            context.set_ciphers(":".join(_openssl_name(suite) for suite in suites if suite not in TLS_1_3_SUITES))
        except ssl.SSLError:
            versions.discard(ssl.TLSVersion.TLSv1_2)  # None of the listed suites works with TLS 1.2.
        if not versions:
            raise TlsConfigError(
                f"{CIPHER_SUITES}={','.join(suites)} is not allowed: it has no suite for {' or '.join(names)}, "
                "such as TLS_AES_256_GCM_SHA384 (TLSv1.3) or TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384 (TLSv1.2)"
            )
    context.minimum_version, context.maximum_version = min(versions), max(versions)


def _openssl_name(suite: str) -> str:
    """Convert a cipher suite's IANA name to OpenSSL's, such as ECDHE-RSA-AES128-GCM-SHA256."""
    name = re.sub(r"^TLS_(RSA_WITH_)?|WITH_|CBC_|(?<=POLY1305)_SHA256", "", suite)  # The parts that OpenSSL's names omit.
    return name.replace("AES_", "AES").replace("_", "-")


def _load_key(context: ssl.SSLContext, stores: Stores) -> None:
    try:
        with _as_file(stores.key + stores.chain) as path:
            # The password must not be None, or OpenSSL would prompt for it at the terminal.
            context.load_cert_chain(path, password=stores.key_password)
    except (ssl.SSLError, ValueError) as error:
        reason = getattr(error, "reason", None) or ""
        if reason.endswith(("_MISMATCH", "NO_CERTIFICATE_ASSIGNED")):
            problem = "the private key does not belong to the first certificate of the key store"
        elif reason.endswith(("TOO_SMALL", "TOO_WEAK")):
            problem = f"a certificate of the key store is too weak ({reason}); RSA needs 2048 bits, and SHA-256"
        elif "ENCRYPTED" in stores.key:
            problem = f"the private key is encrypted, and {KEY_PASSWORD} is {'wrong' if stores.key_password else 'not set'}"
        else:
            problem = "the private key or a certificate of the key store is damaged"
        raise TlsConfigError(problem) from None
    except OSError as error:
        raise TlsConfigError(f"the key store cannot be handed to OpenSSL: {error.strerror}") from None


@contextlib.contextmanager
def _as_file(text: str) -> Iterator[str]:
    """Yield the path of a private temporary file, in memory on Linux, because Python loads keys only from files."""
    if hasattr(os, "memfd_create") and os.path.isdir("/proc/self/fd"):
        with open(os.memfd_create("key"), "w", encoding="ascii") as file:
            file.write(text)
            file.flush()
            yield f"/proc/self/fd/{file.fileno()}"
        return
    with tempfile.TemporaryDirectory() as directory:
        path = os.path.join(directory, "key.pem")
        with open(path, "w", encoding="ascii") as file:
            file.write(text)
        yield path
