"""Sets up a node's security: TLS and SASL for its listeners and its connections to other nodes, and its authorizer.

Each of the three is imported only if the node uses it.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING

from tinykraft.authorizer.port import Authorizer
from tinykraft.client import UNSECURED, LinkSecurity
from tinykraft.clock.port import Clock
from tinykraft.clock.randomness import Randomness
from tinykraft.clock.slices import Slices
from tinykraft.config import BrokerConfig
from tinykraft.metadata.image import MetadataImage
from tinykraft.metadata.publisher import MetadataPublisher
from tinykraft.storage.port import Storage

if TYPE_CHECKING:
    from tinykraft.server.connections.authentication import SaslListener
    from tinykraft.server.connections.tls_listener import TlsListener


class NodeSecurity:
    """`tls` and `sasl` are keyed by listener name. Creating this raises ConfigError for unusable TLS stores or SASL users."""

    def __init__(
        self, config: BrokerConfig, slices: Slices, storage: Storage, randomness: Randomness, metadata: MetadataPublisher
    ) -> None:
        self.authorizer = _authorizer(config, slices.clock, metadata)
        self.tls = _tls_listeners(config, slices, storage)
        self.sasl = _sasl_listeners(config, slices.clock, randomness, lambda: metadata.image)
        self.to_brokers = self._link(config.inter_broker_listener_name, config, randomness) if config.is_broker else UNSECURED
        self.to_controllers = self._link(config.quorum_listener_name, config, randomness)

    def check_stores(self, listener: str, changed: BrokerConfig) -> None:
        """Raises ConfigError if the listener could not use the TLS key store or trust store in the `changed` settings."""
        self.tls[listener].check(changed)

    def _link(self, listener: str, config: BrokerConfig, randomness: Randomness) -> LinkSecurity:
        """Return the TLS and login for connections to other nodes' `listener`, from this node's own settings, as in Kafka."""
        login = None
        if listener in config.sasl_listener_names:
            from tinykraft.sasl.listeners import login_of  # noqa: PLC0415 - loaded only when needed

            login = login_of(config, listener, randomness)
        return LinkSecurity(self.tls[listener].connected if listener in self.tls else None, login)


def _authorizer(config: BrokerConfig, clock: Clock, metadata: MetadataPublisher) -> Authorizer:
    if not config.value("authorizer.class.name"):
        return Authorizer()  # The base class allows everything.
    from tinykraft.authorizer.standard import StandardAuthorizer  # noqa: PLC0415 - loaded only when needed

    authorizer = StandardAuthorizer(config, clock)
    metadata.subscribe(authorizer.follow)
    return authorizer


def _tls_listeners(config: BrokerConfig, slices: Slices, storage: Storage) -> "dict[str, TlsListener]":
    if not config.tls_listener_names:
        return {}
    from tinykraft.server.connections.tls_listener import TlsListener  # noqa: PLC0415 - loaded only when needed

    return {name: TlsListener(name, config, slices, storage) for name in config.tls_listener_names}


def _sasl_listeners(
    config: BrokerConfig, clock: Clock, randomness: Randomness, image: Callable[[], MetadataImage]
) -> "dict[str, SaslListener]":
    if not config.sasl_listener_names:
        return {}
    from tinykraft.sasl.listeners import offers_of  # noqa: PLC0415 - loaded only when needed
    from tinykraft.server.connections.authentication import SaslListener  # noqa: PLC0415

    names = filter(config.listens_on, config.sasl_listener_names)
    return {name: SaslListener(name, offers_of(config, name, clock, randomness, image)) for name in names}
