"""Finds, for `tinykraft migrate check`, the TLS key stores and trust stores that would fail after a switch of brokers.

The switch is from tinykraft to Apache Kafka, or back. Unreadable stores are skipped, since the check may run on another machine.
"""

from collections.abc import Iterator, Mapping

from tinykraft_wire.tls.contexts import server_context
from tinykraft_wire.tls.failures import TlsConfigError
from tinykraft_wire.tls.stores import KEY, KEY_STORE, TRUST_STORE, TRUSTED, pem_of, read_file

from tinykraft.config import BrokerConfig
from tinykraft.server.security.certificates import tls_settings


class _Unreadable(Exception):
    """The file is not on this machine, or this user may not read it."""


def _read(path: str) -> bytes:
    try:
        return read_file(path)
    except (OSError, ValueError) as error:
        raise _Unreadable from error


def store_problems_on_tinykraft(config: BrokerConfig) -> Iterator[str]:
    """Yield a message for each TLS listener that tinykraft could not start, usually because a store is in JKS format."""
    for listener in config.tls_listener_names:
        settings = tls_settings(config, listener)
        try:
            server_context(settings, pem_of(settings, _read))  # Loads the stores as a starting broker does.
        except TlsConfigError as error:
            yield str(error)
        except _Unreadable:
            continue


def store_problems_on_kafka(config: BrokerConfig) -> Iterator[str]:
    """Yield a message for each store that Apache Kafka would reject. Kafka obeys `ssl.*.type`, and needs PKCS #8 keys."""
    for listener in config.tls_listener_names:
        settings = tls_settings(config, listener)
        for store, location, inline in (("keystore", KEY_STORE, KEY), ("truststore", TRUST_STORE, TRUSTED)):
            text = _text(settings, location, inline)
            is_pem, kind = "-----BEGIN" in text, f"ssl.{store}.type"
            if text and is_pem != (settings[kind] == "PEM"):
                yield f"Apache Kafka requires {kind}={'PEM' if is_pem else 'PKCS12'} for this store"
            if is_pem and settings[f"ssl.{store}.password"]:
                yield f"Apache Kafka takes no ssl.{store}.password with PEM; that of a key is ssl.key.password"
            if "BEGIN RSA PRIVATE KEY" in text or "BEGIN EC PRIVATE KEY" in text:
                yield "Apache Kafka takes keys in PKCS #8 only: openssl pkcs8 -topk8 -nocrypt -in KEY"


def _text(settings: Mapping[str, str], location: str, inline: str) -> str:
    """Return a store's content, from the file that the setting `location` names or else from the setting `inline`."""
    try:
        return _read(settings[location]).decode("latin-1") if settings[location] else settings[inline]
    except _Unreadable:
        return ""
