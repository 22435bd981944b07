"""Loads the TLS key store and trust store of one listener, and reloads them when they are renewed.

The stores are read again when their settings change, and when a connection opens, at most once in `CHECK_MS`; an idle node does
not poll. Open connections keep their certificates. A renewal that cannot work is rejected, and the previous stores stay in use.
Source: ``SslFactory``, which reloads only on request.
"""

import errno
import logging
import ssl
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property

from tinykraft_wire.client.properties import QUOTES, advice_to_unquote
from tinykraft_wire.tls import contexts
from tinykraft_wire.tls.contexts import CIPHER_SUITES, CLIENT_AUTH, IDENTIFICATION, TLS_1_3_SUITES
from tinykraft_wire.tls.failures import TlsConfigError, explain
from tinykraft_wire.tls.session import try_handshake
from tinykraft_wire.tls.stores import FILE_BYTES_MAX, KEY_STORE, TRUST_STORE, Stores, pem_of
from tinykraft_wire.tls.subjects import alternative_names_of, subject_of

from tinykraft.clock.port import Clock
from tinykraft.config import BrokerConfig, ConfigError
from tinykraft.config.listeners import override_name
from tinykraft.config.security import TLS_SETTINGS
from tinykraft.config.setting import Password
from tinykraft.storage.port import Storage

log = logging.getLogger("tinykraft.tls")
CHECK_MS = 1_000
# Rejected files are tried again after this time: a certificate from an issuer whose clock is ahead becomes valid later.
RETRY_MS = 60_000


def tls_settings(config: BrokerConfig, listener: str) -> dict[str, str]:
    """Return the `ssl.*` settings of a listener as strings, including passwords."""
    found = {}
    for setting in TLS_SETTINGS:
        value = config.listener_value(listener, setting.name)
        found[setting.name] = value.value if isinstance(value, Password) else setting.render(value)
    # As in Kafka (KIP-684), a SASL listener asks for client certificates only if `ssl.client.auth` is set with its own prefix.
    if config.security_protocol(listener).uses_sasl and override_name(listener, CLIENT_AUTH) not in config.given:
        found[CLIENT_AUTH] = "none"
    return found


@dataclass(frozen=True)
class _Loaded:
    """A key store and trust store with their lazily created SSL contexts."""

    settings: Mapping[str, str]
    stores: Stores

    @cached_property
    def server(self) -> ssl.SSLContext:
        return contexts.server_context(self.settings, self.stores)

    @cached_property
    def client(self) -> ssl.SSLContext:
        return contexts.client_context(self.settings, self.stores)

    @cached_property
    def certificate(self) -> bytes:
        return ssl.PEM_cert_to_DER_cert(self.stores.chain.partition(ssl.PEM_FOOTER)[0] + ssl.PEM_FOOTER)

    def problem_for_clients(self) -> str | None:
        """Return why even a client that trusts this certificate would reject it (usually its dates), or None."""
        settings = {**self.settings, IDENTIFICATION: "", CLIENT_AUTH: "none"}  # check neither host names nor the client
        client = contexts.client_context(settings, Stores(trusted=ssl.DER_cert_to_PEM_cert(self.certificate)))
        return _handshake_problem(client, contexts.server_context(settings, self.stores))

    def problem_for_nodes(self) -> str | None:
        """Return why a node with the same stores could not connect, or None."""
        return _handshake_problem(contexts.client_context({**self.settings, IDENTIFICATION: ""}, self.stores), self.server)


def _handshake_problem(client: ssl.SSLContext, server: ssl.SSLContext) -> str | None:
    try:
        try_handshake(client, server)
    except ssl.SSLCertVerificationError as error:
        return error.verify_message
    except ssl.SSLError as error:
        return explain(error)
    return None


class ListenerCertificates:
    """Loads and renews the stores of one listener. Raises ConfigError if the listener cannot start with them."""

    def __init__(self, listener: str, config: BrokerConfig, clock: Clock, storage: Storage) -> None:
        self._listener = listener
        # A broker-only node is only a client of the controller listener, and may do without a key store.
        self._listens = config.listens_on(listener)
        self._config = config
        self.requires_certificates = False  # Whether a stored `ssl.client.auth` demands them, whatever `config` says.
        self._clock = clock
        self._storage = storage
        self._checked_ms = clock.monotonic_ms()
        # Settings and files as they were last tried, when that was, and why they were refused.
        self._tried = self._sources()
        self._tried_ms = self._checked_ms
        self._refusal: str | None = None
        try:
            self._loaded = self._load(config)
            if self._listens:
                self._warn()
            self._nodes_must_accept = self._listens and self._check_between_nodes()
        except TlsConfigError as error:
            # A password in quotes passes `check_quotes`, since it may be meant.
            quoted = [name for name, text in self._settings(config).items() if text.startswith(tuple(QUOTES))]
            advice = f"; {advice_to_unquote(quoted)}" if quoted else ""
            raise ConfigError(f"the listener {listener} cannot use TLS: {error}{advice}") from None

    def server_context(self) -> ssl.SSLContext:
        return self._current().server

    def client_context(self) -> ssl.SSLContext:
        """Return the context for connecting to the same listener of other nodes."""
        return self._current().client

    def reconfigure(self, config: BrokerConfig) -> None:
        """Apply settings that have changed at run time."""
        self._config = config
        self._check_files()

    def check(self, config: BrokerConfig) -> None:
        """Raises ConfigError if `reconfigure` would refuse these settings."""
        try:
            self._renewed(config)
        except TlsConfigError as error:
            raise ConfigError(f"the listener {self._listener} cannot use these stores: {error}") from None
        # Operators make Kafka reload a store by setting the same path again, which changes no setting.
        self._check_files()

    def _current(self) -> _Loaded:
        if self._clock.monotonic_ms() - self._checked_ms >= CHECK_MS:
            self._check_files()
        return self._loaded

    def _check_files(self) -> None:
        now = self._checked_ms = self._clock.monotonic_ms()
        sources = self._sources()
        if sources == self._tried and (self._refusal is None or now - self._tried_ms < RETRY_MS):
            return
        self._tried, self._tried_ms = sources, now
        try:
            self._loaded, self._refusal = self._renewed(self._config), None
        except TlsConfigError as error:
            if str(error) != self._refusal:
                log.error("the listener %s keeps its certificates, as the new ones cannot be used: %s", self._listener, error)
            self._refusal = str(error)
        else:
            log.info("the listener %s has renewed its certificates", self._listener)

    def _settings(self, config: BrokerConfig) -> dict[str, str]:
        return tls_settings(config, self._listener) | ({CLIENT_AUTH: "required"} if self.requires_certificates else {})

    def _sources(self) -> list[object]:
        """Return the settings and the files' content. Modification times may miss a copy or a Kubernetes symlink swap."""
        settings = self._settings(self._config)
        found: list[object] = [settings]
        for path in filter(None, (settings[KEY_STORE], settings[TRUST_STORE])):
            try:
                found.append(self._read(path))
            except (OSError, ValueError):
                found.append(None)
        return found

    def _read(self, path: str) -> bytes:
        """Check the size first, because a path that is set at run time may name a huge file or an endless device."""
        size = self._storage.size(path)
        if size > FILE_BYTES_MAX:
            raise OSError(errno.EFBIG, f"it has more than {FILE_BYTES_MAX} bytes")
        return self._storage.read(path) if size else b""

    def _load(self, config: BrokerConfig) -> _Loaded:
        settings = self._settings(config)
        loaded = _Loaded(settings, pem_of(settings, self._read))
        if self._listens and settings[CLIENT_AUTH] != "none" and not loaded.stores.trusted:
            raise TlsConfigError(
                f"{CLIENT_AUTH}={settings[CLIENT_AUTH]} needs {TRUST_STORE} with the authority of the clients; "
                "without a trust store, anybody could log in with a certificate of a public authority"
            )
        # Create the context now, so that a mistake in the stores does not wait for the first connection.
        _ = loaded.server if self._listens else loaded.client
        return loaded

    def _renewed(self, config: BrokerConfig) -> _Loaded:
        """Load the new stores. Raises TlsConfigError if they would lock out clients or nodes, or trust every public CA."""
        old, new = self._loaded, self._load(config)
        if old.stores.trusted and not new.stores.trusted:
            raise TlsConfigError("the trust store cannot be removed at run time")
        if old.stores.chain and not new.stores.chain:
            raise TlsConfigError("the key store cannot be removed at run time")
        if old.stores.chain and new.certificate != old.certificate:
            _check_names(old.certificate, new.certificate, config)
            if self._listens and (problem := new.problem_for_clients()):
                raise TlsConfigError(f"clients would refuse the certificate: {problem}")
        if self._nodes_must_accept and (problem := new.problem_for_nodes()):
            raise TlsConfigError(f"nodes with this trust store would refuse the certificate: {problem}")
        return new

    def _check_between_nodes(self) -> bool:
        """Return whether renewals must be acceptable to other nodes. Raises TlsConfigError if brokers would reject this node."""
        config = self._config
        is_between_brokers = self._listener == config.inter_broker_listener_name
        if config.is_alone or not (is_between_brokers or self._listener == config.quorum_listener_name):
            return False
        self._loaded.client  # noqa: B018 - a mistake in its settings shows now, not at the first connection
        problem = self._loaded.problem_for_nodes()
        # An expired certificate is only warned of, since a dynamic setting in the metadata, not yet read, may name a newer one.
        if problem and is_between_brokers and not self._loaded.problem_for_clients():
            raise TlsConfigError(f"brokers use it, and with its trust store (ssl.truststore.location) would refuse it: {problem}")
        return is_between_brokers or problem is None

    def _warn(self) -> None:
        loaded, listener = self._loaded, self._listener
        if problem := loaded.problem_for_clients():
            log.warning("clients will refuse the certificate of the listener %s: %s", listener, problem)
        if loaded.settings[CLIENT_AUTH] != self._config.listener_value(listener, CLIENT_AUTH):
            log.warning("%s does not apply to a listener with SASL; %s does", CLIENT_AUTH, override_name(listener, CLIENT_AUTH))
        # Python's `ssl` cannot restrict the cipher suites of TLS 1.3, so listing only some of them has no effect.
        if 0 < len(TLS_1_3_SUITES.intersection(contexts.listed(loaded.settings, CIPHER_SUITES))) < len(TLS_1_3_SUITES):
            log.warning("the listener %s allows all suites of TLS 1.3: %s cannot choose among them", listener, CIPHER_SUITES)


def _check_names(old: bytes, new: bytes, config: BrokerConfig) -> None:
    """Reject a renewal that changes the subject, which is this node's principal, or drops a host name that clients check."""
    try:
        before, after = subject_of(old), subject_of(new)
        keeps_hosts = alternative_names_of(old) <= alternative_names_of(new)
    except ValueError as error:
        raise TlsConfigError(str(error)) from None
    if before.lower() != after.lower() and not config.value("ssl.allow.dn.changes"):
        raise TlsConfigError(f"the subject {after} is not that from before, {before}, and ssl.allow.dn.changes=false")
    if not keeps_hosts and not config.value("ssl.allow.san.changes"):
        raise TlsConfigError("the certificate lacks a host that the one from before names, and ssl.allow.san.changes=false")
