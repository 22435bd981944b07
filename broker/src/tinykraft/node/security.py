"""What secures the listeners of a node, and its connections to other nodes. A node without TLS imports nothing of it."""

from collections.abc import Mapping
from typing import TYPE_CHECKING

from tinykraft.client import LinkSecurity
from tinykraft.clock.slices import Slices
from tinykraft.config import BrokerConfig
from tinykraft.storage.port import Storage

if TYPE_CHECKING:
    from tinykraft.server.tls_listener import TlsListener


def tls_listeners(config: BrokerConfig, slices: Slices, storage: Storage) -> "dict[str, TlsListener]":
    """Those that have TLS, by name. ConfigError when the stores of one cannot be used."""
    if not config.tls_listener_names:
        return {}
    from tinykraft.server.tls_listener import TlsListener  # noqa: PLC0415 - see the module

    return {name: TlsListener(name, config, slices, storage.read) for name in config.tls_listener_names}


def link_security(listener: str, tls: "Mapping[str, TlsListener]") -> LinkSecurity:
    """For connections to this listener of other nodes: as in Kafka, with the settings that it has on this node."""
    return LinkSecurity(tls[listener].connected if listener in tls else None)
