"""Detects whether `controller.quorum.bootstrap.servers` names only this node, under a host name that its listeners do not use.

If the setting names another node, this node joins that node's controller quorum (`config.joins_quorum`). If it names only this
node, as Kafka's sample server.properties does, the node is a quorum of one, unless its log directory records other voters.
`BrokerConfig` only compares host names. `start` and `format` call this module to compare IP addresses too, which needs DNS.
"""

import socket

from tinykraft.config import BrokerConfig
from tinykraft.config.sources import ANY_HOST


def check_bootstrap_server(config: BrokerConfig) -> None:
    """Clear `config.joins_quorum` if the only bootstrap server is this node's own controller listener."""
    if config.joins_quorum and len(config.quorum_bootstrap_servers) == 1:
        ((host, port),) = config.quorum_bootstrap_servers
        own_ports = [listener.port for listener in config.listeners if listener.name in config.controller_listener_names]
        config.joins_quorum = not (port in own_ports and _is_this_node(config, host.lower()))


def _is_this_node(config: BrokerConfig, host: str) -> bool:
    """Whether `host` is this node. Its own names skip DNS: in a container they often resolve only later, or only for clients."""
    own_names = {endpoint.host.strip("[]").lower() for endpoint in (*config.listeners, *config.advertised.values())}
    if host in own_names or host in ("localhost", socket.gethostname().lower()):
        return True
    addresses = _resolve(host)
    if not addresses:  # The name does not resolve, so compare the host names without their domains.
        return host.partition(".")[0] == socket.gethostname().lower().partition(".")[0]
    bound = [endpoint.host for endpoint in config.listeners if endpoint.name in config.controller_listener_names]
    if any(bound_host in ANY_HOST for bound_host in bound):  # The controller listens on all interfaces.
        return all(_is_local(address) for address in addresses)
    return any(addresses & _resolve(bound_host.strip("[]")) for bound_host in bound)


def _resolve(host: str) -> set[str]:
    try:
        return {str(found[4][0]) for found in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)}  # The IP addresses.
    except (OSError, UnicodeError):
        return set()


def _is_local(address: str) -> bool:
    """Whether the address belongs to this machine, tested by binding it. Nothing listens on the socket, and nothing is sent."""
    try:
        with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as probe:
            probe.bind((address, 0))
    except OSError:
        return False
    return True
