"""Projections (read models) in Valkey: JSON documents and sorted indexes that a consumer builds from events.

A `DocumentProjection` describes one, with the handlers of a `servicekit.consuming.ConsumerGroup`. Add this package to
INSTALLED_APPS, and `manage.py worker` keeps the projection up to date. Views read it through the `ProjectionStore` that
`live_store` returns.

To follow an event through the code, read `servicekit.consuming` first, and then the module `projecting` here.
"""

from typing import TYPE_CHECKING

from servicekit._exports import lazy_exports

__all__ = ["Change", "DocumentProjection", "Found", "ProjectionStore", "Ranking", "ReadResult", "Reference", "live_store"]

if TYPE_CHECKING:
    from servicekit.projections.projecting import DocumentProjection, live_store
    from servicekit.projections.reads import Found, Ranking, ReadResult, Reference
    from servicekit.projections.store import Change, ProjectionStore
else:
    __getattr__ = lazy_exports(
        __name__,
        projecting="DocumentProjection live_store",
        reads="Found Ranking ReadResult Reference",
        store="Change ProjectionStore",
    )
