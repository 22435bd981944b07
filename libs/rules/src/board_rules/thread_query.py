"""The query parameters that choose a page of comments. The comment service applies them, and the web service passes them on."""

from rest_framework import serializers
from servicekit.rest.fields import ID, IdField
from servicekit.rest.pagination import CursorField, PageQuery

OLDEST = "oldest"
NEWEST = "newest"
_PATH_CURSOR = "([0-9a-f]{16}){1,10}"  # A comment's materialized path.
_TIME_CURSOR = f"{NEWEST}-[0-9]{{1,17}}-{ID}"  # A comment's time and id.


class ThreadQuery(PageQuery):
    cursor = CursorField(f"{_PATH_CURSOR}|{_TIME_CURSOR}")
    order = serializers.ChoiceField(
        (OLDEST, NEWEST),
        default=OLDEST,
        help_text="`oldest`: each comment is followed by its replies. `newest`: by time alone. A cursor keeps its own order.",
    )
    below = IdField(
        required=False, help_text="Only the replies to this comment, at any depth. 404 unless the post has such a comment."
    )
