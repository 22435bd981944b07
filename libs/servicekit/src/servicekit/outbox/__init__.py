"""The transactional outbox: an event or a Celery task is sent if, and only if, the transaction that wrote it commits.

`publish` and `enqueue` only insert a row into the table `outbox_event`, in the caller's transaction. The relay, which runs in
`manage.py worker`, sends the rows afterwards and marks them as sent. Delivery is at least once, so consumers must be idempotent.

Three optional features are public modules of their own: `idempotency` for the header `Idempotency-Key`, `changes` for
invalidating caches, and `report_api` for `GET /v1/outbox`.

To follow an event through the code, read the modules `publishing`, `sending.relay` and `sending.delivery` in this order.
"""

from typing import TYPE_CHECKING

from servicekit.exports import lazy_exports

__all__ = ["NewEvent", "enqueue", "now", "publish", "publish_all", "unit_of_work"]

if TYPE_CHECKING:
    from servicekit.outbox.publishing import NewEvent, now, publish, publish_all, unit_of_work
    from servicekit.outbox.tasks import enqueue
else:
    __getattr__ = lazy_exports(__name__, publishing="NewEvent now publish publish_all unit_of_work", tasks="enqueue")
