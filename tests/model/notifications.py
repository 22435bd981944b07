"""The model of who is notified of what, after docs/notifications.md and the notification service's README. It does no I/O.

The board determines the recipients of an event shortly after it happens, and the test's next steps do not wait for that. So a
member must be notified if they were a recipient after every step until the events had arrived, and may be notified if they were a
recipient after any of those steps. The same holds for mail, until all of it has been sent.
"""

from collections.abc import Callable
from dataclasses import dataclass, field

from model.club import STAFF, Board, Club, Comment, Person, Post

TEXT, NOTICE, DECISION = "text", "notice", "decision"
# The kind, and the id of the text or the reason of the decision. A member has at most one notification with each key.
Key = tuple[str, str]


@dataclass(eq=False)
class Notification:
    key: Key
    text: Post | Comment
    # Whether the notification must exist. Otherwise it is only allowed to.
    is_certain: bool = False
    # It came while its post was muted or unfollowed, so it is read from the start and is not mailed.
    is_silent: bool = False
    is_withdrawn: bool = False
    # None if either value is acceptable.
    is_read: bool | None = None
    # It answers or names its recipient.
    is_addressed: bool = False
    may_be_mailed: bool = True
    must_be_mailed: bool = False
    # Its recipient cannot read the post, and has to get the mail if a move changes that.
    is_mail_held: bool = False
    # The markers by which its mail is recognized: each wording that the text has had since, or the reason.
    wordings: set[str] = field(default_factory=set)

    @property
    def actor(self) -> Person | None:
        """Blocking this person hides it. Notices and decisions come from staff as a whole."""
        return self.text.writer if self.key[0] == TEXT else None

    @property
    def is_for_limited(self) -> bool:
        """A limited subscription has only staff notices, replies and mentions."""
        return self.key[0] == NOTICE or (self.key[0] == TEXT and self.is_addressed)


@dataclass
class _Cause:
    """An action that causes notifications, and whose events may still be in flight."""

    key: Key
    text: Post | Comment
    recipients: Callable[[], list[Person]]
    # Those whom it names or answers. Their notification waits while they cannot read the post.
    addressed: list[Person]
    certain: set[Person]
    created: dict[Person, Notification] = field(default_factory=dict)


class Notifications:
    def __init__(self, club: Club) -> None:
        self.club = club
        self._causes: list[_Cause] = []
        # The boards and posts that members could read at some time since the events last arrived.
        self._recently_open: set[Board | Post] = set()
        # The board whose followers have last heard of each post.
        self._arrived_on: dict[Post, Board] = {}
        # Who first announced a post, and who was a member then.
        self._notices: dict[Post, tuple[Person, list[Person]]] = {}

    def is_shown(self, person: Person, notification: Notification) -> bool:
        """A decision stays when its text is gone or private. Everything else goes with its text."""
        if notification.is_withdrawn or (notification.actor and notification.actor.has_left):
            return False
        return notification.key[0] == DECISION or self.club.is_listed_for(person, notification.text)

    def is_on_its_way(self, post: Post) -> bool:
        return any(cause.text.post is post for cause in self._causes)

    def posted(self, post: Post) -> None:
        self._arrived_on[post] = post.board
        self._tell_board(post, [post.mentioned])

    def imported(self, post: Post) -> None:
        """An imported text notifies nobody, not after an edit or a move either."""
        self._arrived_on[post] = post.board

    def handed_over(self, text: Post | Comment, member: Person) -> None:
        """A member becomes the writer of an imported text. Earlier answers and decisions may be listed for them.

        The decisions are read. An answer is unread if it was written after the member joined.
        """
        post = text.post
        answers = [comment for comment in post.comments if text in (post, comment.parent) and not comment.is_imported]
        reasons = [reason for reason, writer in post.reasons.items() if writer is text.writer]
        earlier = {(TEXT, answer.id): answer for answer in answers} | {(DECISION, reason): text for reason in reasons}
        for key, about in earlier.items():
            member.notifications.setdefault(key, Notification(key, about, is_silent=key[0] == DECISION, is_addressed=True))
        text.writer = member
        post.reasons |= dict.fromkeys(reasons, member)

    def commented(self, comment: Comment) -> None:
        post, named = comment.post, [comment.mentioned, comment.parent and comment.parent.writer]
        writers = [post.writer, *(earlier.writer for earlier in post.comments)]

        def hears(person: Person) -> bool:
            return post not in person.muted and (person in named or person.follows.get(post, person in writers))

        self._tell((TEXT, comment.id), comment, comment.writer, hears, [*named, post.writer])

    def mention_changed(self, text: Post | Comment, former: Person | None) -> None:
        """Taking a name out withdraws its notification, and putting it back makes no second one."""
        if text.is_imported:
            return
        key, named = (TEXT, text.id), text.mentioned
        told_anyway = [text.post.writer, text.parent and text.parent.writer] if isinstance(text, Comment) else []
        if former and former not in told_anyway and key in former.notifications:
            former.notifications[key].is_withdrawn = True
        if named and key in named.notifications:
            named.notifications[key].is_withdrawn = False
        self._tell(key, text, text.writer, lambda person: person is named and text.post not in person.muted, [named])

    def moved_or_restored(self, post: Post) -> None:
        """A post that is moved while hidden arrives on its new board when it is shown again."""
        if post.is_hidden or self._arrived_on[post] is post.board:
            return
        self._arrived_on[post] = post.board
        for person in self.club.members:
            for notification in person.notifications.values():
                if notification.text.post is post and notification.key[0] != DECISION:
                    notification.may_be_mailed = True
                    notification.must_be_mailed |= notification.is_mail_held and self.club.may_read(person, post)
        if not post.is_imported:
            self._tell_board(post, [])

    def announced(self, post: Post, by: Person) -> None:
        first, members_then = self._notices.setdefault(post, (by, self.club.members))
        self._tell((NOTICE, post.id), post, first, lambda person: True, [], among=set(members_then) - {by})

    def decided(self, text: Post | Comment, by: Person, reason: str) -> None:
        text.post.reasons[reason] = text.writer
        self._tell((DECISION, reason), text, by, lambda person: person is text.writer, [text.writer])

    def mark_read(self, person: Person, applies: Callable[[Notification], bool], *, is_sure: bool) -> None:
        """Only what has arrived and is in the member's list is certain to be marked."""
        for notification in filter(applies, person.notifications.values()):
            is_listed = notification.is_certain and self.is_shown(person, notification)
            is_marked = is_sure and is_listed and notification.actor not in person.blocked
            notification.is_read = True if is_marked or notification.is_read else None

    def _tell_board(self, post: Post, addressed: list[Person | None]) -> None:
        """A move may overtake the notifications of the former board's followers, so only the present board's are certain."""
        if post.board in self._recently_open:
            self._recently_open.add(post)

        def hears(person: Person) -> bool:
            return post not in person.muted and (person in addressed or post.board in person.follows)

        self._tell((TEXT, post.id), post, post.writer, hears, addressed)

    def _tell(
        self,
        key: Key,
        text: Post | Comment,
        actor: Person,
        hears: Callable[[Person], bool],
        addressed: list[Person | None],
        among: set[Person] | None = None,
    ) -> None:
        """Add the notifications of a cause. The actor gets none, and only the people in `among` are certain to get one."""
        others = [person for person in self.club.members if person is not actor]
        named = [person for person in others if person in addressed]
        cause = _Cause(key, text, lambda: list(filter(hears, others)), named, set(others if among is None else among))
        for person in others:
            if key in person.notifications:
                person.notifications[key].is_addressed |= person in named
                # If it does not exist yet, this cause makes it.
                person.notifications[key].may_be_mailed |= not person.notifications[key].is_certain
                if not person.notifications[key].is_certain and hears(person):
                    person.notifications[key].is_read = None
            elif person in named:
                cause.created[person] = person.notifications[key] = Notification(key, text, is_silent=True, is_addressed=True)
        self._causes.append(cause)
        self._update(cause)
        for person, notification in cause.created.items():
            if person in cause.certain:
                notification.is_read = False
                notification.must_be_mailed = self.is_shown(person, notification)
                notification.is_mail_held = not notification.must_be_mailed

    def _update(self, cause: _Cause) -> None:
        post, recipients = cause.text.post, cause.recipients()
        for person in recipients:
            is_reached = person.is_staff or post.board.readers != STAFF or post in self._recently_open
            if is_reached and cause.key not in person.notifications:
                cause.created[person] = person.notifications[cause.key] = Notification(cause.key, cause.text)
            if person in cause.created:
                cause.created[person].is_silent = False
        cause.certain &= {person for person in recipients if person in cause.addressed or self.club.may_read(person, post)}
        for person, notification in cause.created.items():
            if person not in cause.certain:
                notification.is_read, notification.must_be_mailed, notification.is_mail_held = None, False, False

    def after_step(self) -> None:
        club = self.club
        open_boards = [board for board in club.boards if board.readers != STAFF]
        self._recently_open.update(open_boards, (post for post in club.posts if post.board in self._recently_open))
        for cause in self._causes:
            self._update(cause)
        for person in club.members:
            for notification in person.notifications.values():
                self._update_mail(person, notification)

    def _update_mail(self, person: Person, notification: Notification) -> None:
        """What has been read, deleted or hidden in the meantime is left out. Suspended members get no mail."""
        text, is_decision = notification.text, notification.key[0] == DECISION
        notification.wordings.add(notification.key[1] if is_decision else text.content)
        is_wanted = person.is_active and person.is_subscribed and notification.is_read is False
        is_wanted &= notification.is_for_limited or not person.is_limited
        if not is_decision:
            is_gone = any(part.is_deleted or part.is_hidden for part in (text, text.post)) or not text.content
            is_wanted &= not is_gone and not notification.is_withdrawn and text.writer not in person.blocked
        notification.must_be_mailed &= is_wanted and self.is_shown(person, notification)
        notification.is_mail_held &= is_wanted and not self.is_shown(person, notification)

    def events_have_arrived(self) -> None:
        for cause in self._causes:
            for person in cause.certain:
                notification = person.notifications[cause.key]
                notification.is_certain = True
        self._causes.clear()
        self._recently_open.clear()
        self.after_step()

    def forget(self, post: Post) -> None:
        """Drop all that the model has of a post that is gone for good."""
        self.club.posts.remove(post)
        self._arrived_on.pop(post, None)
        self._notices.pop(post, None)
        for person in self.club.people:
            person.notifications = {key: found for key, found in person.notifications.items() if found.text.post is not post}
            person.follows.pop(post, None)
            person.saved.discard(post)
            person.muted.discard(post)

    def mail_has_arrived(self) -> None:
        """From here on no earlier notification is mailed, unless its post is moved."""
        for person in self.club.people:
            for notification in person.notifications.values():
                notification.may_be_mailed = notification.must_be_mailed = False
