"""The model of who may see and do what, after private.md, club.md, members.md and pictures.md in docs. It does no I/O.

Everything that somebody types is a marker: a word that occurs nowhere else. So the rights of a reader are a set of markers.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import date, datetime
from typing import Any
from zoneinfo import ZoneInfo

EVERYBODY, MEMBERS, STAFF = AUDIENCES = ("everybody", "members", "staff")
# The site is in the first zone until staff choose another. None has summer time, in which a typed time can be ambiguous.
ZONES = ("Asia/Seoul", "Asia/Kolkata", "Pacific/Honolulu", "UTC")
MARKER = re.compile(r"zq[a-z]+\d+qz")


def kind_of(marker: str) -> str:
    return marker[2:-2].rstrip("0123456789")


# People and texts have no repr. They refer to each other, so pytest would take hours to print the arguments of a failure.
@dataclass(eq=False, repr=False)
class Person:
    """Somebody with an account, or the author of imported texts. The guest has no id."""

    name: str
    id: str = ""
    is_staff: bool = False
    is_suspended: bool = False
    has_left: bool = False
    is_renamed: bool = False
    # The first name that they had. The test files its records under it, because a guest or a newcomer has no id.
    key: str = field(init=False)
    is_imported: bool = False
    is_subscribed: bool = False
    # Whether they get only staff notices, replies and mentions by mail.
    is_limited: bool = False
    # The unused ones. Nobody without a second factor has any.
    recovery_codes: list[str] = field(default_factory=list)
    address: str = ""
    profile: str = ""
    # The address of their profile picture.
    avatar: str = ""
    invitation_note: str = ""
    reports_sent: int = 0
    blocked: set["Person"] = field(default_factory=set)
    saved: set["Post"] = field(default_factory=set)
    # The visit may not have been stored, if the process was killed or a backup was taken just then.
    opened: set["Post"] = field(default_factory=set)
    muted: set["Post"] = field(default_factory=set)
    # Their own choices. Without one, members follow the posts that they wrote or commented on.
    follows: dict["Post | Board", bool] = field(default_factory=dict)
    notifications: dict[tuple[str, ...], Any] = field(default_factory=dict)
    mailed: set[str] = field(default_factory=set)
    # The markers in the file with their data, which stays as it was written until a purge.
    exported: set[str] = field(default_factory=set)
    # The names of their uploads. Those that they have now are added to that file whenever it is downloaded.
    uploaded: set[str] = field(default_factory=set)

    def __post_init__(self) -> None:
        self.key = self.name

    @property
    def is_active(self) -> bool:
        return bool(self.id) and not (self.is_suspended or self.has_left or self.is_imported)

    @property
    def acts_as_staff(self) -> bool:
        return self.is_active and self.is_staff

    def belongs_to(self, audience: str) -> bool:
        """A suspended member counts as a guest."""
        return {EVERYBODY: True, MEMBERS: self.is_active, STAFF: self.acts_as_staff}[audience]


@dataclass(eq=False)
class Board:
    id: str
    slug: str
    name: str
    readers: str
    description: str
    only_staff_write: bool = False


@dataclass(eq=False)
class Upload:
    """A picture or an attachment. `marker` stands for its bytes, and `name` is in the text that links it."""

    url: str
    markdown: str
    marker: str
    name: str


@dataclass(eq=False, repr=False, kw_only=True)
class Poll:
    question: str
    options: list[str]
    multiple: bool
    names_shown: bool
    # It is days away, so that no poll closes by itself during a run.
    closes_at: datetime | None = None
    is_over: bool = False
    votes: dict[Person, set[str]] = field(default_factory=dict)
    anonymized_votes: list[set[str]] = field(default_factory=list)  # Of accounts that were deleted while it was closed.

    @property
    def voter_count(self) -> int:
        return len(self.votes) + len(self.anonymized_votes)

    def anonymized_count(self, option: str) -> int:
        return sum(option in options for options in self.anonymized_votes)

    @property
    def markers(self) -> set[str]:
        return {self.question, *self.options}

    def voters_of(self, option: str) -> list[Person]:
        return [person for person, options in self.votes.items() if option in options]


@dataclass(eq=False, repr=False, kw_only=True)
class Text:
    """A post or a comment."""

    id: str = ""
    writer: Person
    content: str
    mentioned: Person | None = None
    upload: Upload | None = None
    # The marker in its quotation, which stays when the original is edited, hidden or deleted.
    quoted: str = ""
    edited_by_staff: bool = False
    is_hidden: bool = False
    is_deleted: bool = False
    is_imported: bool = False

    @property
    def markers(self) -> set[str]:
        return {self.content, self.quoted, *((self.upload.marker, self.upload.name) if self.upload else ())} - {""}


@dataclass(eq=False, repr=False, kw_only=True)
class Post(Text):
    board: Board
    title: str
    # A word that is in the post and all its comments. Responses repeat a query, so no search is for a marker.
    topic: str
    # None for an imported post, which is in no ranking.
    created_at: datetime | None = None
    is_locked: bool = False
    is_pinned: bool = False
    poll: Poll | None = None
    likes: set[Person] = field(default_factory=set)
    viewer_count: int = 0
    # The members and the guests' IP addresses that the board would recognize. A restore forgets them, and keeps their number.
    known_viewers: set[Person | str] = field(default_factory=set)
    # Those whose name or id may be in its events for another reason than a vote.
    involved: set[Person] = field(default_factory=set)
    comments: list["Comment"] = field(default_factory=list)
    # The reasons of the decisions about it and its comments, each with the writer whom it concerns.
    reasons: dict[str, Person] = field(default_factory=dict)

    @property
    def post(self) -> "Post":
        return self

    @property
    def markers(self) -> set[str]:
        return (super().markers | {self.title} | (self.poll.markers if self.poll else set())) - {""}

    @property
    def living_comments(self) -> list["Comment"]:
        return [comment for comment in self.comments if not comment.is_deleted]

    @property
    def shown_comments(self) -> list["Comment"]:
        return [comment for comment in self.living_comments if not comment.is_hidden]

    @property
    def has_comments_of_others(self) -> bool:
        return any(comment.writer is not self.writer for comment in self.living_comments)

    @property
    def takes_votes(self) -> bool:
        return bool(self.poll and not (self.poll.is_over or self.is_locked or self.is_hidden))

    @property
    def active_at(self) -> int:
        """Ids grow with time."""
        return max(int(text.id) for text in (self, *self.shown_comments))

    @property
    def ranked_counts(self) -> dict[str, int]:
        """The different people other than the author, and their points."""
        likers = len(self.likes - {self.writer})
        commenters = len({comment.writer for comment in self.shown_comments} - {self.writer})
        score = 3 * likers + 2 * commenters + self.viewer_count
        return {"like_count": likers, "comment_count": commenters, "viewer_count": self.viewer_count, "score": score}

    def view(self, viewer: Person | str) -> None:
        # Viewers are counted only in a post's first 30 days, and every imported post is older.
        if not (self.is_hidden or self.is_imported or viewer is self.writer or viewer in self.known_viewers):
            self.known_viewers.add(viewer)
            self.viewer_count += 1

    def empty(self) -> None:
        self.is_pinned &= not self.content
        self.edited_by_staff = False
        self.title, self.content, self.mentioned, self.upload, self.poll = "", "", None, None, None

    def withdraw(self) -> None:
        """Its writer deletes it, but cannot take the comments of others along."""
        if self.has_comments_of_others:
            self.empty()
        else:
            self.is_deleted = True

    def recount_if_reopened(self) -> None:
        if self.poll and self.takes_votes:
            self.poll.anonymized_votes = []

    def remove_like_and_vote(self, person: Person) -> None:
        self.likes.discard(person)
        if self.poll:
            self.poll.votes.pop(person, None)


@dataclass(eq=False, repr=False, kw_only=True)
class Comment(Text):
    post: Post
    parent: "Comment | None" = None


@dataclass(eq=False)
class Report:
    """An open report."""

    reporter: Person
    text: Post | Comment
    note: str
    wording: str


@dataclass
class Club:
    """The state of the whole site."""

    site: str = EVERYBODY
    # Whether a writer's deletion through the REST API keeps the comments of others, as the pages do.
    # Empty until staff choose one.
    name: str = ""
    zone: str = ZONES[0]
    guest: Person = field(default_factory=lambda: Person("guest"))
    people: list[Person] = field(default_factory=list)
    boards: list[Board] = field(default_factory=list)
    # Deleted ones stay for a while, because the decisions about them do.
    posts: list[Post] = field(default_factory=list)
    reports: list[Report] = field(default_factory=list)
    # The copies of reported texts, the notes of invitations, and the addresses of unused ones.
    kept_for_staff: set[str] = field(default_factory=set)
    # The files that were attached through the REST API. Unless somebody opens them, they go after two days and not with a purge.
    unnoticed_uploads: set[str] = field(default_factory=set)

    @property
    def members(self) -> list[Person]:
        return [person for person in self.people if not person.has_left]

    @property
    def staff_ids(self) -> set[str]:
        return {person.id for person in self.members if person.is_staff}

    @property
    def readers(self) -> list[Person]:
        return [self.guest, *self.people]

    @property
    def today(self) -> date:
        return datetime.now(ZoneInfo(self.zone)).date()

    def day_of(self, post: Post) -> date | None:
        return post.created_at and post.created_at.astimezone(ZoneInfo(self.zone)).date()

    @property
    def has_anything_private(self) -> bool:
        return {self.site, *(board.readers for board in self.boards)} != {EVERYBODY}

    @property
    def living_posts(self) -> list[Post]:
        return [post for post in self.posts if not post.is_deleted]

    def texts(self) -> Iterator[Post | Comment]:
        """All that is stored, which includes the comments below deleted posts until a purge."""
        for post in self.posts:
            yield from (text for text in (post, *post.comments) if not text.is_deleted)

    def may_read_board(self, person: Person, board: Board) -> bool:
        return person.belongs_to(self.site) and person.belongs_to(board.readers)

    def may_read(self, person: Person, text: Post | Comment) -> bool:
        """A text has the readers of the board that its post is on now. Only its writer and staff read a hidden one."""
        if text.is_deleted or (text.is_hidden and not self.is_writer_or_staff(person, text)):
            return False
        return self.may_read_board(person, text.board) if isinstance(text, Post) else self.may_read(person, text.post)

    def is_listed_for(self, person: Person, text: Post | Comment) -> bool:
        """Lists, search and notifications leave out what is hidden, also for its writer and for staff."""
        return self.may_read(person, text) and not text.is_hidden and not text.post.is_hidden

    @staticmethod
    def is_writer_or_staff(person: Person, text: Text) -> bool:
        return person.is_active and (person is text.writer or person.is_staff)

    def may_post(self, person: Person, board: Board) -> bool:
        return person.is_active and self.may_read_board(person, board) and (person.is_staff or not board.only_staff_write)

    def may_comment(self, person: Person, post: Post) -> bool:
        return person.is_active and self.is_listed_for(person, post) and (person.is_staff or not post.is_locked)

    def may_edit(self, person: Person, text: Post | Comment) -> bool:
        if not self.is_writer_or_staff(person, text) or not self.may_read(person, text):
            return False
        return self.may_comment(person, text.post) if isinstance(text, Comment) else person.is_staff or not text.is_locked

    def visible_to(self, person: Person) -> set[str]:
        """Return the markers that any response may have for this person, and the ids of the posts that a stream may name."""
        boards = {board for board in self.boards if self.may_read_board(person, board)}
        markers = {marker for board in boards for marker in (board.name, board.description)}
        for post in self.posts:
            if self.may_read(person, post):
                markers.update(*(text.markers for text in (post, *post.comments) if self.may_read(person, text)))
            if post.board in boards:
                markers.update(post.reasons, [post.id])
            elif person.is_active:
                markers.update(reason for reason, writer in post.reasons.items() if person is writer)
        if person.belongs_to(self.site):
            markers.update(member.profile for member in self.members)
        if person.is_active:
            markers.update((person.address, person.invitation_note))
            markers.update(report.note for report in self.reports if person.is_staff or person is report.reporter)
        if person.acts_as_staff:
            markers |= self.kept_for_staff
        return markers - {""}

    def written_by(self, person: Person) -> set[str]:
        """Return the markers of their own texts, which they keep also after a move to a board that they cannot read."""
        return set().union(*(text.markers for text in self.texts() if text.writer is person))

    def votes_of(self, person: Person) -> dict[str, set[str]]:
        """Return the chosen options by the id of their post. Like their texts, voters keep these after a move."""
        return {post.id: post.poll.votes[person] for post in self.living_posts if post.poll and person in post.poll.votes}

    def close_reports(self, *texts: Post | Comment) -> None:
        self.reports = [report for report in self.reports if report.text not in texts]

    def remove_all_of(self, person: Person) -> None:
        """Staff remove what a spammer wrote, and the comments of others go with his posts."""
        for text in self.texts():
            text.is_deleted |= text.writer is person
        for post in self.posts:
            post.remove_like_and_vote(person)
        self.reports = [report for report in self.reports if person not in (report.text.writer, report.text.post.writer)]

    def delete_account(self, person: Person) -> None:
        person.has_left = True
        for post in self.posts:
            if post.poll and person in post.poll.votes and not post.takes_votes:
                post.poll.anonymized_votes.append(post.poll.votes[person])
            post.remove_like_and_vote(person)
            for comment in post.comments:
                comment.is_deleted |= comment.writer is person
            if post.writer is person and not post.is_deleted:
                post.withdraw()
        for other in self.people:
            other.blocked.discard(person)
        self.reports = [report for report in self.reports if report.reporter is not person]

    def purge(self) -> None:
        for person in self.people:
            person.exported.clear()
        for post in self.posts:
            for comment in post.comments:
                comment.is_deleted |= post.is_deleted
