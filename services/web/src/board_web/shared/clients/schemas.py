"""The JSON responses of the other services, as types for mypy. At run time they are plain dicts, and nothing validates them.

The fields of a post and of a comment come from `board_events.fields`. A key is `NotRequired` if only some responses have it.
Views add keys of their own before rendering, which are declared here too. "read-view" is the service that builds lists from
events.
"""

from typing import Any, NotRequired, TypedDict

from board_events import fields


class Board(TypedDict):
    id: str
    slug: str
    name_ko: str
    name_en: str
    description: str
    staff_only: bool  # Only staff may post.
    listed: bool  # Shown in the menu.
    reading: str  # Who may read it: everybody, members or staff.


class AddedByPages(TypedDict, total=False):
    """The keys that views add to any item that has an author."""

    writer: str  # The author's name.
    has_page: bool  # Whether the author has a profile page to link to.
    by_imported_author: bool  # The author has a name, but no account.
    picture_hash: str
    by_staff: bool
    is_emptied: bool  # The author has deleted the post's title and text, or has left.
    is_blocked: bool  # The reader has blocked the author.
    warning: str  # HTML that only the writer sees.
    board: Board | None


class RecordAddress(TypedDict):
    topic: str
    partition: int
    offset: int


class Article(fields.PostSummary, AddedByPages, total=False):  # type: ignore[misc]  # only a post always has `is_emptied`
    """A post from the article service or from read-view. A list has the `excerpt` in place of the `content`."""

    content: str
    excerpt: str
    hidden_reason: str  # Only the article service has this.
    poll: fields.Poll | None  # Likewise.
    # Only read-view has these.
    comment_count: int
    comment_version: int
    last_comment_at: str | None
    picture: str | None
    event: RecordAddress | None  # The Kafka record of the last event that was applied to the post.
    liked: bool | None
    # Views add these. `seen` is a `visits.recording.Seen`, and `on_its_way` means that read-view lacks the post's event.
    view_count: int
    seen: Any
    new_comments: int
    is_unread: bool
    is_on_top: bool  # Shown among the pinned posts.
    is_hidden: bool
    on_its_way: bool


class ArticlePage(TypedDict):
    """`sort` is the order that the items really have. `lag_ms` is how long events have been waiting to reach read-view."""

    items: list[Article]
    pinned: NotRequired[list[Article]]
    next_cursor: str | None
    total: int
    sort: str
    lag_ms: int
    may_be_stale: NotRequired[bool]
    is_fallback: NotRequired[bool]  # The page is from the article service, because read-view is down.


class Likes(TypedDict):
    article_id: str
    like_count: int
    like_version: int
    liked: bool


class Comment(fields.Comment, AddedByPages, total=False):
    # Pages add these.
    is_new: bool
    post: Article


class CommentPage(TypedDict):
    items: list[Comment]
    next_cursor: str | None


class ThreadPage(CommentPage):
    """A page of an article's comments, each followed by its replies."""

    comment_count: int
    comment_version: int


class CommentPlace(TypedDict):
    """Where to open a thread so that a comment is on the page. `cursor` is None for the first page."""

    article_id: str
    cursor: str | None


class FirstComment(CommentPlace):
    comment_id: str | None


class ScoreTerm(TypedDict):
    """The points that one count, such as the likes, adds to a score."""

    name: str
    count: int | None  # None for the points that every post gets.
    weight: float | None  # None if the score is not a weighted sum.
    points: float


class PostTotals(TypedDict):
    like_count: int
    comment_count: int


class PopularArticle(AddedByPages):
    rank: int
    article_id: str
    board_id: str
    title: str
    writer_id: str | None
    score: float
    like_count: int
    comment_count: int
    view_count: int
    explanation: list[ScoreTerm]
    created_at: str | None  # Release 1.4.0 sends None while an upgrade rebuilds the rankings.
    totals: PostTotals  # The post's plain counts, whether or not they earn points.
    article: NotRequired[Article]  # The API adds the post's list item.
    sum: NotRequired[str]  # The view adds the score's terms, such as "6+2+40".
    counts: NotRequired[list[str]]  # It also adds what each term is for, such as "likes 2".


class ScoreWeights(TypedDict):
    like: float
    comment: float
    view: float


class PopularList(TypedDict):
    items: list[PopularArticle]
    may_be_stale: NotRequired[bool]
    weights: ScoreWeights | None  # None if the score is not a weighted sum.


class MarkedText(TypedDict):
    """`marks` are the ranges of code points that match the query. The page adds `pieces`, the text cut at them."""

    text: str
    marks: list[list[int]]
    struck: NotRequired[list[list[int]]]  # The ranges that the writer has struck through.
    pieces: NotRequired[list[tuple[str, bool, bool]]]


class SearchHit(AddedByPages):
    article_id: str
    comment_id: str | None
    board_id: str
    writer_id: str
    article_writer_id: str
    created_at: str
    title: MarkedText
    excerpt: MarkedText


class IndexState(TypedDict):  # The search index: whether it is current, how much of the log it has read, its lag.
    state: str
    percent: int
    age_ms: int | None


class SearchPage(TypedDict):
    items: list[SearchHit]
    next_cursor: str | None
    count: int
    has_more: bool
    index: IndexState
    query: str
    may_be_stale: NotRequired[bool]


class OutboxEvent(TypedDict):
    created_at: str
    sent_at: str | None
    is_forgotten: NotRequired[bool]  # The console sets this on an event that the outbox no longer has.


class Outbox(TypedDict):  # A service's table of events for Kafka.
    unsent: int
    oldest_at: str | None
    events: list[OutboxEvent]
    log: NotRequired[str]  # Whether the Kafka log is consistent with the service's database.


class Decision(TypedDict):  # An entry of the moderation log. `kind` and `subject_id` say what it is about.
    id: str
    action: str
    kind: str
    subject_id: str
    article_id: str | None
    staff_id: str | None
    reason: str
    created_at: str


class Mute(TypedDict):
    """An article as the notification service knows it, and whether the member has muted it."""

    article_id: str | None
    title: str | None
    article_shown: bool
    article_emptied: bool
    muted: bool


class MutePage(TypedDict):
    items: list[Mute]
    next_cursor: str | None


class Notification(Mute):
    """The newest of `count` notifications of one kind about one article."""

    id: str
    kind: str
    cause: str  # The key of what happened, such as "comment:17".
    comment_id: str | None
    first_comment_id: str | None
    actor_id: str | None
    excerpt: str | None
    action: str
    reason: str
    count: int


class NotificationCounts(TypedDict):
    unseen: int  # Not yet shown in a list.
    unread: int  # Not yet opened.
    up_to: str | None  # The highest notification id.


class NotificationPage(NotificationCounts):
    items: list[Notification]
    next_cursor: str | None
    delayed: bool  # Whether the notification service's consumer lags.
