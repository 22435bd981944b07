"""Checks that `controller.quorum.bootstrap.servers` names this node when there are no voters.

Apache Kafka's shipped file names the node itself there, and that works: the node is a quorum of one. The address of another node
asks to join a dynamic quorum (KIP-853), which is not supported. The node would found a second cluster with the same id.
`BrokerConfig` has compared the port; comparing the host needs the resolver and the interfaces of this machine.
"""

import logging
import os
import socket

from tinykraft.config import BrokerConfig, ConfigError
from tinykraft.config.sources import ANY_HOST, BOOTSTRAP_SERVERS
from tinykraft.node import last_location

log = logging.getLogger("tinykraft.config")


def check_bootstrap_server(config: BrokerConfig) -> None:
    """Raises ConfigError for another host. A directory that has already run as a quorum of one goes on, with a warning."""
    for server in () if config.voters else config.value(BOOTSTRAP_SERVERS):
        if _is_this_node(config, server.rpartition(":")[0].strip("[]").lower()):
            continue
        problem = (
            f"{BOOTSTRAP_SERVERS}={server} is not an address of this node, and joining a dynamic quorum is not supported yet: "
            "name all nodes in controller.quorum.voters, or remove the setting to run this node as a cluster of its own"
        )
        if not os.path.exists(os.path.join(config.log_directory, last_location.FILE)):
            raise ConfigError(problem)
        log.warning("%s. It goes on as a cluster of its own, as which it has run before", problem)


def _is_this_node(config: BrokerConfig, host: str) -> bool:
    """Its own names need no look-up: in a container they often resolve only later, or only for clients."""
    own_names = {endpoint.host.strip("[]").lower() for endpoint in (*config.listeners, *config.advertised.values())}
    if host in own_names or host in ("localhost", socket.gethostname().lower()):
        return True
    addresses = _resolve(host)
    if not addresses:
        return host.partition(".")[0] == socket.gethostname().lower().partition(".")[0]
    bound = [endpoint.host for endpoint in config.listeners if endpoint.name in config.controller_listener_names]
    if any(one in ANY_HOST for one in bound):
        return all(_is_local(address) for address in addresses)
    return any(addresses & _resolve(one.strip("[]")) for one in bound)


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
