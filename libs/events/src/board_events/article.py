"""The events about articles (posts), on article-topic. The article service publishes all but `article.viewed`.

An article consists of several aggregates (parts that are versioned separately). An event carries the whole new state of one
aggregate and its version, so a consumer keeps the highest version and can ignore duplicates and late events.

- `article` is the text and the board: `article.created`, `article.updated`, `article.hidden` and `article.deleted`. Only the
  author and staff may read a hidden article, so `article.hidden` has no text. When it is shown again, `article.updated` has all
  of it. A move to another board is an `article.updated` or `article.hidden` with another `board_id`.
- `article-likes` is the number of likes: `article.liked`, `article.unliked` and `article.likes-counted`.
- `article-moderation` is whether the article is locked and pinned: `article.moderated`.
- `article-votes` is the number of people who have voted in its poll: `article.voted`, which names no voter and no option.
- `article-views` is the number of views, and of the people who made them: `article.viewed`.

`article.created` and `article.updated` have the field `reading` if only members or staff could read the article at that time.
Making a board private sends no events, so a consumer that shows articles must also ask `board_rules.reading`.

`article.decided` is an entry of the moderation log: who decided what, and why. Its subject is the decision, not the article.

The handlers are in the `consumers.py` of popular, read-view, search and notification.
"""

from typing import Annotated, NotRequired, TypedDict

from servicekit.envelope import EventType

from board_events.decision import Decided
from board_events.fields import PostAttributes, PostTexts
from board_events.topics import ARTICLE_TOPIC
from board_events.values import Count, Id, Rules, Time, Version

SOURCE = "board/article"  # The publisher's name in each event.
# The names of the aggregates.
ARTICLE, LIKES, VIEWS = "article", "article-likes", "article-views"
MODERATION, VOTES, DECISION = "article-moderation", "article-votes", "decision"

PollText = Annotated[str, Rules(description="The poll's question and options, one on each line. Older events lack it.")]
Audience = Annotated[
    str,
    Rules(
        description="Who could read it when the event was written; everybody if absent. GET /v1/reading/articles is current.",
        pattern="^(members|staff)$",
    ),
]
IsEmptied = Annotated[
    bool, Rules(description="True if its author has deleted its texts or has left, while its comments stay. False if absent.")
]
ViewerCount = Annotated[
    int,
    Rules(
        description="How many different people other than the author have opened it. Absent if they were not counted from the "
        "first view on, as for an imported article or one that an earlier release has counted.",
        minimum=0,
    ),
]


class Written(PostTexts, PostAttributes):
    """The whole article, after it was created, edited, moved or shown again."""

    article_id: Id
    board_id: Id
    writer_id: Id
    created_at: Time
    modified_at: Time
    version: Version
    edited_by_staff: NotRequired[bool]  # True if the last edit was not by its author.
    has_poll: NotRequired[bool]
    poll_text: NotRequired[PollText]
    reading: NotRequired[Audience]
    is_emptied: NotRequired[IsEmptied]


class Removed(TypedDict):
    """An article that readers no longer see."""

    article_id: Id
    board_id: Id
    created_at: Time
    version: Version


class Hidden(Removed):
    """An article that staff have hidden, and may show again."""

    reason: Annotated[str, Rules(min_length=1, max_length=200)]
    writer_id: NotRequired[Id]  # Only for an imported article, because an account may take it over while it is hidden.


class Likes(TypedDict):
    """The number of an article's likes."""

    article_id: Id
    like_count: Count
    like_version: Version


class LikeChanged(Likes):
    """The number of an article's likes, after a user has given or taken back one."""

    user_id: Id


class LikesCounted(Likes):
    """The number of an article's likes, and whether its author is among them. Older events do not say that."""

    writer_id: NotRequired[Id]
    liked_by_writer: NotRequired[bool]


class Views(TypedDict):
    """The number of an article's views, and of its viewers."""

    article_id: Id
    view_count: Count
    view_version: Version
    viewer_count: NotRequired[ViewerCount]


class Moderated(TypedDict):
    """Whether an article is locked and pinned."""

    article_id: Id
    locked: bool
    pinned: bool
    moderation_version: Version


class Votes(TypedDict):
    """The number of people who have voted in an article's poll."""

    article_id: Id
    voter_count: Count
    vote_version: Version


CREATED = EventType("article.created", Written, topic=ARTICLE_TOPIC, key="article_id")
UPDATED = EventType("article.updated", Written, topic=ARTICLE_TOPIC, key="article_id")
DELETED = EventType("article.deleted", Removed, topic=ARTICLE_TOPIC, key="article_id")
HIDDEN = EventType("article.hidden", Hidden, topic=ARTICLE_TOPIC, key="article_id")
LIKED = EventType("article.liked", LikeChanged, topic=ARTICLE_TOPIC, key="article_id")
UNLIKED = EventType("article.unliked", LikeChanged, topic=ARTICLE_TOPIC, key="article_id")
# The web service publishes this one, because it counts the views.
VIEWED = EventType("article.viewed", Views, topic=ARTICLE_TOPIC, key="article_id")
MODERATED = EventType("article.moderated", Moderated, topic=ARTICLE_TOPIC, key="article_id")
# Only a republish (which writes the database's current state to Kafka again) and an upgrade send this.
LIKES_COUNTED = EventType("article.likes-counted", LikesCounted, topic=ARTICLE_TOPIC, key="article_id")
VOTED = EventType("article.voted", Votes, topic=ARTICLE_TOPIC, key="article_id")
DECIDED = EventType("article.decided", Decided, topic=ARTICLE_TOPIC, key="decision_id")
