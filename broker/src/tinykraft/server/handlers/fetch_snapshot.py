"""FetchSnapshot (API key 59), versions 0-1: a lagging node downloads a piece of the metadata snapshot (KIP-630)."""

from tinykraft_wire.protocol.messages.fetch_snapshot import FetchSnapshotRequest

from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: FetchSnapshotRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    broker.quorum.handle_fetch_snapshot(request, context)
    return DEFERRED  # the Raft quorum sends the response through `context`
