"""Keeps a node that is known only as `localhost` off the network.

Apache Kafka binds a listener without a host to every interface. Clients go on to the advertised address, so if that is a loopback
address, the other interfaces serve only strangers. A container is the exception, because its published ports arrive there.
"""

import os

from tinykraft.config import BrokerConfig, ConfigError
from tinykraft.config.listeners import LOCAL_HOST, is_loopback
from tinykraft.node.registration import advertised_hosts
from tinykraft.raft.endpoints import own_endpoints

ALL_INTERFACES = "TINYKRAFT_ALL_INTERFACES"


def loopback_hosts(config: BrokerConfig) -> dict[str, str]:
    """Return, by its name, the host to bind for each listener that has none and is advertised at a loopback address."""
    if _wants_all_interfaces():
        return {}
    known_as = advertised_hosts(config) | {endpoint.name: endpoint.host for endpoint in own_endpoints(config, {})}
    without_host = [listener.name for listener in config.listeners if not listener.host]
    return {name: known_as[name] for name in without_host if is_loopback(known_as[name])}


def metrics_host(config: BrokerConfig) -> str:
    """Return the host for a metrics address without one: loopback if all listeners are there, or else every interface."""
    is_local = all(is_loopback(config.bound_host(listener)) for listener in config.listeners)
    return LOCAL_HOST if is_local and not _wants_all_interfaces() else ""


def _wants_all_interfaces() -> bool:
    text = os.environ.get(ALL_INTERFACES) or "0"
    if text not in ("0", "1"):
        raise ConfigError(f"{ALL_INTERFACES}={text} is not allowed: it takes 0 or 1")
    return text == "1"
