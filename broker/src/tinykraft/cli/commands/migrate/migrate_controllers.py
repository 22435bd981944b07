"""The part of `tinykraft migrate check` about controller-only nodes: whether each runs, has caught up, and which features it has.

That command checks whether nodes can be switched, one by one, between tinykraft and Apache Kafka. Controller-only nodes appear in
no Metadata response and no ISR, so they are asked at the addresses that DescribeQuorum gives.
"""

from collections.abc import Collection, Iterator
from contextlib import closing

from tinykraft_wire.client.security import ClientSecurity
from tinykraft_wire.protocol.messages.api_versions import ApiVersionsResponse
from tinykraft_wire.protocol.messages.describe_quorum import Listener, ResponsePartitionData

from tinykraft.cli.client.wire import Connection
from tinykraft.cli.commands.quorum.features import api_versions
from tinykraft.cli.failures import Failure, Unavailable

TIMEOUT_S = 10.0
# A voter that has not caught up for this long is behind. It allows for several fetches, which take half a second when idle.
LAG_MS_MAX = 3000


def controller_api_versions(listeners: list[Listener], security: ClientSecurity) -> ApiVersionsResponse:
    """Return the ApiVersions response of the first listener that answers. Raises Unavailable, with the reasons, if none does."""
    reasons = []
    for listener in listeners:
        try:
            with closing(Connection(listener.host, listener.port, "tinykraft-migrate", TIMEOUT_S, security)) as connection:
                return api_versions(connection)
        except Failure as error:
            reasons.append(str(error))
    raise Unavailable("; ".join(reasons) or "the quorum knows no address for it")


def lagging_controllers(quorum: ResponsePartitionData, node_ids: Collection[int]) -> Iterator[str]:
    """Yield a problem for each of these voters that is behind, since stopping another one could then cost the majority."""
    # The leader's clock gives all timestamps, and the leader is always caught up, so the newest timestamp is the present.
    now_ms = max(voter.last_caught_up_timestamp for voter in quorum.current_voters)
    for voter in quorum.current_voters:
        if voter.replica_id in node_ids and now_ms - voter.last_caught_up_timestamp > LAG_MS_MAX:
            yield f"controller {voter.replica_id} is behind the metadata log: wait until it has caught up"
