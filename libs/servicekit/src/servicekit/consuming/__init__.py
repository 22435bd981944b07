"""Consuming events into a projection (a read model), whose store also holds the consumer's positions.

An event's effect and the position (the next offset to read) are written in one transaction. So the store, and not Kafka's
committed offset, says where reading continues. A `ConsumerGroup` collects the handlers. For JSON documents in Valkey, give them
to `servicekit.projections`. For a store of your own, implement `Projection` and `Positions`, and run a `GroupConsumer`.
For rows of Django models, use `servicekit.inbox`. The module `replay_api`, which serves `POST /v1/replays`, is public too.

To follow an event through the code, read `runner`, which polls, and `applying`, which calls the projection. That is
`servicekit.inbox.handling` or `servicekit.projections.projecting`. The module `positions` has the interfaces between them.
"""

from typing import TYPE_CHECKING

from servicekit.consuming import app_check  # noqa: F401 - it registers a system check
from servicekit.exports import lazy_exports

__all__ = [
    "ConsumerGroup",
    "DependencyDown",
    "GroupConsumer",
    "Partition",
    "PositionMoved",
    "Positions",
    "Projection",
    "Rebuild",
    "RebuildFailed",
    "Rebuilt",
    "RetryLater",
    "RetryPolicy",
    "Step",
    "StoreBroken",
]

if TYPE_CHECKING:
    from servicekit.consuming.groups import ConsumerGroup
    from servicekit.consuming.positions import DependencyDown, Partition, PositionMoved, Positions, Projection, Step, StoreBroken
    from servicekit.consuming.rebuild import Rebuild, RebuildFailed, Rebuilt
    from servicekit.consuming.retries import RetryLater, RetryPolicy
    from servicekit.consuming.runner import GroupConsumer
else:
    __getattr__ = lazy_exports(
        __name__,
        groups="ConsumerGroup",
        positions="DependencyDown Partition PositionMoved Positions Projection Step StoreBroken",
        rebuild="Rebuild RebuildFailed Rebuilt",
        retries="RetryLater RetryPolicy",
        runner="GroupConsumer",
    )
