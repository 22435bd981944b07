"""The query parameters that choose a page of comments. The comment service applies them, and the web service passes them on."""

from drf_spectacular.drainage import set_override
from rest_framework import serializers
from servicekit.rest.fields import ID, IdField
from servicekit.rest.pagination import CursorField, PageQuery

OLDEST = "oldest"
NEWEST = "newest"
_PATH_CURSOR = "([0-9a-f]{16}){1,10}"  # A comment's materialized path.
_TIME_CURSOR = f"{NEWEST}-[0-9]{{1,17}}-{ID}"  # A comment's time and id.


class _ThreadCursorField(CursorField):
    def __init__(self) -> None:
        super().__init__(f"{_PATH_CURSOR}|{_TIME_CURSOR}")
        # With one alternative for each order, a comparison of OpenAPI documents can see that released cursors stay valid.
        set_override(self, "field", {"type": "string", "pattern": f"^({_PATH_CURSOR})?$|^{_TIME_CURSOR}$"})


class ThreadQuery(PageQuery):
    cursor = _ThreadCursorField()
    order = serializers.ChoiceField(
        (OLDEST, NEWEST),
        default=OLDEST,
        help_text="`oldest`: each comment is followed by its replies. `newest`: by time alone. A cursor keeps its own order.",
    )
    below = IdField(
        required=False, help_text="Only the replies to this comment, at any depth. 404 unless the post has such a comment."
    )
