"""Detects whether `controller.quorum.bootstrap.servers` names only this node, under a host name that its listeners do not use.

Apache Kafka's shipped file names the node itself there. Unless its directory records voters, such a node is a quorum of one,
whereas the address of another node asks to join that node's quorum. `BrokerConfig` compares the names; comparing the addresses
needs the resolver and the interfaces of this machine.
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
    """Own names are compared without DNS, because in a container they often resolve only later, or only for clients."""
    own_names = {endpoint.host.strip("[]").lower() for endpoint in (*config.listeners, *config.advertised.values())}
    if host in own_names or host in ("localhost", socket.gethostname().lower()):
        return True
    addresses = _resolve(host)
    if not addresses:
        return host.partition(".")[0] == socket.gethostname().lower().partition(".")[0]
    bound = [endpoint.host for endpoint in config.listeners if endpoint.name in config.controller_listener_names]
    if any(bound_host in ANY_HOST for bound_host in bound):
        return all(_is_local(address) for address in addresses)
    return any(addresses & _resolve(bound_host.strip("[]")) for bound_host in bound)


def _resolve(host: str) -> set[str]:
    try:
        return {str(found[4][0]) for found in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)}
    except (OSError, UnicodeError):
        return set()


def _is_local(address: str) -> bool:
    """Only an address of this machine can be bound. Nothing listens on the socket, and nothing is sent."""
    try:
        with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as probe:
            probe.bind((address, 0))
    except OSError:
        return False
    return True
