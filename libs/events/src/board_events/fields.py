"""The fields of a post and of a comment, declared once for all services. The APIs and the events call a post an article.

Code that handles everything a person wrote loops over the tuples at the end of this module: publishing, republishing, importing,
erasing, exporting, indexing and listing. The events inherit the texts. Models, serializers, forms and templates name each field
themselves, and the `test_fields.py` of each package fails when one of them lacks a field. docs/add-a-field.md has the steps.

A "text" is a field that the author writes. An "attribute" is any other value that the author of a post chooses, such as a list or
a flag (docs/add-tags.md). Attributes are optional, and a new text must be `NotRequired`, because older events, and the responses
of a service that is not upgraded yet, lack them. A missing one means the same as an empty one.
"""

from collections.abc import Mapping
from typing import Annotated, Any, TypedDict, cast

from board_events.optional import optional_fields
from board_events.values import Rules

Poll = dict[str, Any]  # Has `question`, `options`, `multiple`, `names_shown` and `closes_at`, and no votes.


class PostHeadings(TypedDict):
    """The one-line texts above the content of a post. Lists have them too."""

    title: Annotated[str, Rules(min_length=1, max_length=200)]


class PostTexts(PostHeadings):
    """Everything that the author of a post writes."""

    content: Annotated[str, Rules(max_length=65_536)]


class PostAttributes(TypedDict, total=False):
    """What the author of a post chooses besides the texts and the poll."""


class PostSummary(PostHeadings, PostAttributes):
    """What every response about a post has, also in a list. Ids are decimal strings, and times are RFC 3339 in UTC."""

    id: str
    board_id: str
    writer_id: str
    created_at: str
    modified_at: str
    edited_by_staff: bool
    is_emptied: bool
    version: int
    like_count: int
    like_version: int
    locked: bool
    pinned: bool
    moderation_version: int
    has_poll: bool


class Post(PostSummary, PostTexts):
    """A whole post, as the article service returns it."""

    hidden_reason: str
    poll: Poll | None
    vote_version: int


class CommentTexts(TypedDict):
    """Everything that the author of a comment writes."""

    content: Annotated[str, Rules(min_length=1, max_length=4096)]


class Comment(CommentTexts):
    """A comment, as the comment service returns it."""

    id: str
    article_id: str
    parent_id: str | None
    writer_id: str
    created_at: str
    modified_at: str | None
    edited_by_staff: bool
    version: int
    depth: int
    deleted: bool
    hidden_reason: str


POST_HEADINGS = tuple(PostHeadings.__annotations__)
POST_TEXTS = tuple(PostTexts.__annotations__)
POST_ATTRIBUTES = tuple(PostAttributes.__annotations__)
COMMENT_TEXTS = tuple(CommentTexts.__annotations__)
# The `NotRequired` texts, if any. Each read model adds the length of these tuples to its format version (`SHAPE`), so a new text
# makes it rebuild from Kafka. That version only grows, because a field is never removed.
OPTIONAL_POST_TEXTS = optional_fields(PostTexts)
OPTIONAL_COMMENT_TEXTS = optional_fields(CommentTexts)


def post_texts(values: Mapping[str, Any]) -> PostTexts:
    """Pick the texts of a post from `values`, in the form that events have.

    An optional text that is missing or empty is left out. So a post without it has the same event as before the field existed.
    """
    texts = {name: values[name] for name in POST_TEXTS if name not in OPTIONAL_POST_TEXTS or values.get(name)}
    return cast("PostTexts", texts)


def post_attributes(values: Mapping[str, Any]) -> PostAttributes:
    """Pick the attributes of a post from `values`, in the form that events have.

    One that is missing or empty (None, False, 0, "" or []) is left out. An id, whose name ends with `_id`, becomes a string.
    """
    attributes = {}
    for name in POST_ATTRIBUTES:
        if value := values.get(name):
            attributes[name] = str(value) if name.endswith("_id") else value
    return cast("PostAttributes", attributes)


def poll_text(poll: Poll | None) -> str:
    """Return a poll's question and options, one on each line, as events have them. It is empty without a poll."""
    if poll is None:
        return ""
    return "\n".join([poll["question"], *poll["options"]])


def comment_texts(values: Mapping[str, Any]) -> CommentTexts:
    """Pick the texts of a comment from `values`. An optional text that is missing or empty is left out."""
    texts = {name: values[name] for name in COMMENT_TEXTS if name not in OPTIONAL_COMMENT_TEXTS or values.get(name)}
    return cast("CommentTexts", texts)
