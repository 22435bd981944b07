"""Polls the consumer groups of the board's own cluster, whose credentials and commit intervals are known."""

from tinykraft_cluster.monitor import polling
from tinykraft_cluster.monitor.selection import ALL_GROUPS, GroupFilter
from tinykraft_wire.client.security import ClientSecurity

from board_cli.deployment import kafka_clients
from board_cli.running.clients.groups import REQUEST_TIMEOUT_SECONDS
from board_cli.services import GROUPS

OWN_COMMIT_SECONDS = 2.0  # How often the board's own consumers commit by default.


def poll_groups(
    bootstrap_servers: str, security: ClientSecurity | None = None, group_filter: GroupFilter = ALL_GROUPS
) -> polling.Polls:
    """Yield the groups, sorted by id, until the caller stops. An outage of the brokers does not end it.

    Without `security`, the cluster is that of the board.
    """
    commit_seconds = dict.fromkeys(GROUPS, OWN_COMMIT_SECONDS) if security is None else {}
    security = security or kafka_clients.security(bootstrap_servers)
    return polling.poll_groups(
        bootstrap_servers, security, group_filter, commit_seconds=commit_seconds, timeout_seconds=REQUEST_TIMEOUT_SECONDS
    )
