"""What secures the listeners of a node, and its connections to other nodes. A node without TLS or SASL imports neither."""

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

from tinykraft.client import LinkSecurity
from tinykraft.clock.port import Clock
from tinykraft.clock.randomness import Randomness
from tinykraft.clock.slices import Slices
from tinykraft.config import BrokerConfig
from tinykraft.metadata.image import MetadataImage
from tinykraft.storage.port import Storage

if TYPE_CHECKING:
    from tinykraft.server.authentication import SaslListener
    from tinykraft.server.tls_listener import TlsListener


def tls_listeners(config: BrokerConfig, slices: Slices, storage: Storage) -> "dict[str, TlsListener]":
    """Those that have TLS, by name. ConfigError when the stores of one cannot be used."""
    if not config.tls_listener_names:
        return {}
    from tinykraft.server.tls_listener import TlsListener  # noqa: PLC0415 - see the module

    return {name: TlsListener(name, config, slices, storage) for name in config.tls_listener_names}


def sasl_listeners(
    config: BrokerConfig, clock: Clock, randomness: Randomness, image: Callable[[], MetadataImage]
) -> "dict[str, SaslListener]":
    """Those that have SASL, by name. ConfigError when the mechanisms or users of one cannot be used."""
    if not config.sasl_listener_names:
        return {}
    from tinykraft.sasl.listeners import offers_of  # noqa: PLC0415 - see the module
    from tinykraft.server.authentication import SaslListener  # noqa: PLC0415

    return {name: SaslListener(name, offers_of(config, name, clock, randomness, image)) for name in config.sasl_listener_names}


def link_security(listener: str, tls: "Mapping[str, TlsListener]", config: BrokerConfig, randomness: Randomness) -> LinkSecurity:
    """For connections to this listener of other nodes: as in Kafka, with the settings that it has on this node."""
    login = None
    if listener in config.sasl_listener_names:
        from tinykraft.sasl.listeners import login_of  # noqa: PLC0415 - see the module

        login = login_of(config, listener, randomness)
    return LinkSecurity(tls[listener].connected if listener in tls else None, login)
