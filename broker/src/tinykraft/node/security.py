"""Sets up a node's security: TLS and SASL for its listeners and its connections to other nodes, and its authorizer.

Each of the three is imported only if the node uses it.
"""

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

from tinykraft.authorizer.port import Authorizer
from tinykraft.client import UNSECURED, LinkSecurity
from tinykraft.clock.port import Clock
from tinykraft.clock.randomness import Randomness
from tinykraft.clock.slices import Slices
from tinykraft.config import BrokerConfig
from tinykraft.config.broker import CLIENT_AUTH
from tinykraft.config.security_changes import stored_value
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
        self._config = config
        self.authorizer = _authorizer(config, slices.clock, metadata)
        self.tls = _tls_listeners(config, slices, storage)
        self.sasl = _sasl_listeners(config, slices.clock, randomness, lambda: metadata.image)
        self._offers = {name: listener.offers for name, listener in self.sasl.items()}  # As the settings of the start have them.
        self.to_brokers = self._link(config.inter_broker_listener_name, config, randomness) if config.is_broker else UNSECURED
        self.to_controllers = self._link(config.quorum_listener_name, config, randomness)

    def check_stores(self, listener: str, changed: BrokerConfig) -> None:
        """Raises ConfigError if the listener could not use the TLS key store or trust store in the `changed` settings."""
        self.tls[listener].check(changed)

    def restrict(self, stored: Mapping[str, str], *, has_other_nodes: bool) -> None:
        """Refuse the clients that stored security settings exclude. Only requests to releases up to 1.4.0 can store such."""
        config = self._config
        between_nodes = (config.inter_broker_listener_name, config.quorum_listener_name) if has_other_nodes else ()
        for name, listener in self.sasl.items():
            from tinykraft.sasl.withdrawn import remaining_offers  # noqa: PLC0415 - loaded only when needed

            listener.offers = remaining_offers(self._offers[name], config, stored, name, serves_nodes=name in between_nodes)
        # The certificates of other nodes may be valid only for servers, so demanding them could stop the cluster.
        for name in self.tls.keys() - between_nodes:
            client_auth = stored_value(config, stored, name, CLIENT_AUTH) or ""
            self.tls[name].require_certificates(required=client_auth.strip().lower() == "required")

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
