"""The types of the JSON documents that read-view keeps in Valkey. After a change, raise `projection.SHAPE`.

A document consists of parts, and each part has a version of its own:

    {"content": {"version": 3, "title": ...}, "text": {"version": 3, ...}, "likes": {"version": 8, "count": 6}, ...}
"""

from typing import Any, Literal, TypedDict

from board_events.fields import PostAttributes


class Part(TypedDict):
    version: int


class Content(Part, PostAttributes, total=False):
    """What lists show of an article. Besides the title, it has any other heading that `board_events.fields` declares.

    A deleted or hidden article has a tombstone here: only `version`, `board_id` and `deleted`.
    """

    board_id: str
    deleted: bool
    title: str
    writer_id: str
    created_at: str
    modified_at: str
    edited_by_staff: bool
    is_emptied: bool
    has_poll: bool
    excerpt: str
    picture: str
    content: str  # Only the oldest format has the whole text here, and no excerpt. It is read until its rebuild ends.


class Text(Part):
    content: str


class Writer(Part):
    writer_id: str


class Counter(Part):
    count: int


class Moderation(Part):
    locked: bool
    pinned: bool


class Account(Part):
    name: str | None  # None if the account is deleted.


class Document(TypedDict, total=False):
    """The document of an article, or that of a user, which has only `account`. A part is missing until its first event."""

    content: Content
    text: Text  # Stored under a key of its own, so that lists need not load it and `tasks.prune` can drop it.
    writer: Writer  # A tombstone has no writer, and the article must still leave its writer's list.
    likes: Counter
    comments: Counter
    last_comment: Part  # Its version is the time of the newest visible comment, in milliseconds.
    moderation: Moderation  # An article that never was locked or pinned has none.
    account: Account
    entries: dict[str, Any]  # Who likes the article (see `likers`). It has no version, and only the needed entries are loaded.


PartName = Literal["content", "text", "writer", "likes", "comments", "last_comment", "moderation", "account"]
