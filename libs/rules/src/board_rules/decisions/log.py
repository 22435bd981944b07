"""Creates and lists the entries of the public moderation log. Each entry is a `Decision` of staff, such as hiding a post."""

from datetime import timedelta

from servicekit.ids import made_at
from servicekit.ids.generator import next_id

from board_rules.decisions.models import Decision
from board_rules.reading.policy import Scope

ARTICLE, COMMENT, USER = "article", "comment", "user"
REPEATED_WITHIN = timedelta(minutes=15)
BATCH, BATCHES_MAX = 100, 10  # One request scans at most BATCHES_MAX batches of BATCH decisions.


def draft(
    action: str, kind: str, subject_id: int, *, staff_id: int | None, reason: str = "", article_id: int | None = None
) -> Decision:
    """Return an unsaved decision, to be saved with the change itself. It allocates an id, so call it before the transaction."""
    decision_id = next_id()
    return Decision(
        id=decision_id,
        action=action,
        kind=kind,
        subject_id=subject_id,
        article_id=article_id,
        staff_id=staff_id,
        reason=reason,
        created_at=made_at(decision_id),  # A snowflake id contains its creation time.
    )


def is_repeated(decision: Decision) -> bool:
    """Whether an equal decision was logged within REPEATED_WITHIN. A removal that takes several requests is logged only once."""
    fields = {name: getattr(decision, name) for name in ("action", "kind", "subject_id", "staff_id", "reason")}
    return Decision.objects.filter(**fields, created_at__gte=decision.created_at - REPEATED_WITHIN).exists()


def newest(*, before_id: int | None, limit: int) -> list[Decision]:
    """Return the decisions with an id below `before_id`, newest first."""
    decisions = Decision.objects.all() if before_id is None else Decision.objects.filter(id__lt=before_id)
    return list(decisions.order_by("-id")[:limit])


def readable_page(scope: Scope, *, before_id: int | None, size: int) -> tuple[list[Decision], int | None]:
    """Return a page without the decisions about unreadable articles, and the `before_id` of the next page, if there is one.

    `scope` says which articles the caller may read. If the scan limit is reached, the page is short but has a next page.
    """
    page: list[Decision] = []
    limit = size + 1 if scope.sees_all else BATCH  # One more than a page tells whether a next page exists.
    for _ in range(BATCHES_MAX):
        batch = newest(before_id=before_id, limit=limit)
        readable_ids = scope.readable(decision.article_id for decision in batch if decision.article_id is not None)
        page += [decision for decision in batch if decision.article_id is None or decision.article_id in readable_ids]
        if len(page) > size:
            return page[:size], page[size - 1].id
        if len(batch) < limit:
            return page, None
        before_id = batch[-1].id
    return page, before_id
