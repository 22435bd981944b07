"""Projections (read models) in Valkey: JSON documents and sorted indexes that a consumer builds from events.

A `DocumentProjection` describes one, with the handlers of a `servicekit.consuming.ConsumerGroup`. Add this package to
INSTALLED_APPS, and `manage.py worker` keeps the projection up to date. Views read it through the `ProjectionStore` that
`live_store` returns.

Three optional features are public modules of their own: `comparing` repairs a projection from the services that own its data,
`report_api` serves the last comparison's report, and `eviction` removes old documents when Valkey fills up.

To follow an event through the code, read `servicekit.consuming` first, and then the modules `projecting` and `writing` here.
"""

from typing import TYPE_CHECKING

from servicekit.exports import lazy_exports

__all__ = [
    "Change",
    "Cutoff",
    "DocumentProjection",
    "Found",
    "Handler",
    "ProjectionStore",
    "Ranking",
    "ReadResult",
    "Reference",
    "configured_projection",
    "is_read",
    "live_store",
    "may_be_evicted",
    "replace_document",
]

if TYPE_CHECKING:
    from servicekit.projections.documents import Change, replace_document
    from servicekit.projections.projecting import DocumentProjection, Handler, configured_projection, live_store
    from servicekit.projections.reads import Cutoff, Found, Ranking, ReadResult, Reference, may_be_evicted
    from servicekit.projections.store import ProjectionStore
    from servicekit.projections.worker import is_read
else:
    __getattr__ = lazy_exports(
        __name__,
        documents="Change replace_document",
        projecting="DocumentProjection Handler configured_projection live_store",
        reads="Cutoff Found Ranking ReadResult Reference may_be_evicted",
        store="ProjectionStore",
        worker="is_read",
    )
