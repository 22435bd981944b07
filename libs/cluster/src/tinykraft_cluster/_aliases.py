"""Maps former import paths to current ones, so that old imports work. Keys are `module`, `module:name` or `module:Class.attr`."""

ALIASES = {
    "tinykraft_cluster.connection:Connection.memory": "cache",
    "tinykraft_cluster.connection:RESPONSES_KEPT": "tinykraft_cluster.connection:RESPONSES_CACHED",
    "tinykraft_cluster.connection:RESPONSE_KEPT_BYTES": "tinykraft_cluster.connection:CACHED_RESPONSE_BYTES_MAX",
    "tinykraft_cluster.conversation:Newest.answer": "result",
    "tinykraft_cluster.conversation:NoAnswer": "tinykraft_cluster.conversation:NoResponse",
    "tinykraft_cluster.conversation:Question": "tinykraft_cluster.conversation:Query",
    "tinykraft_cluster.look": "tinykraft_cluster.snapshots",
    "tinykraft_cluster.look:ANSWER_SECONDS": "tinykraft_cluster.snapshots:RESPONSE_TIMEOUT_SECONDS",
    "tinykraft_cluster.look:NoAnswer": "tinykraft_cluster.conversation:NoResponse",
    "tinykraft_cluster.look:PATIENCE_SECONDS": "tinykraft_cluster.snapshots:SOFT_TIMEOUT_SECONDS",
    "tinykraft_cluster.look:look": "tinykraft_cluster.snapshots:take_snapshot",
    "tinykraft_cluster.memory": "tinykraft_cluster.cache",
    "tinykraft_cluster.memory:KEPT_MAX": "tinykraft_cluster.cache:CACHED_MAX",
    "tinykraft_cluster.memory:Memory": "tinykraft_cluster.cache:IdentityCache",
    "tinykraft_cluster.picture": "tinykraft_cluster.merging",
    "tinykraft_cluster.picture:PARTITIONS_REMEMBERED": "tinykraft_cluster.merging:PARTITIONS_CACHED",
    "tinykraft_cluster.questions": "tinykraft_cluster.queries",
    "tinykraft_cluster.snapshots:Watch.look": "snapshot",
    "tinykraft_cluster.transactions:NOT_TOLD": "tinykraft_cluster.transactions:UNAVAILABLE",
}
