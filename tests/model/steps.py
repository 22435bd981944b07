"""The steps of the model-based test: each action of a member or operator is applied to both the real board and its model.

A step picks its people and texts with the random generator that it is given.
"""

import io
import re
import sys
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import closing
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from html import unescape
from random import Random
from typing import Any, TypeVar
from urllib.parse import unquote
from zoneinfo import ZoneInfo

import pyotp
from board_cli.services import SERVICES
from model import corrections, routes
from model.browser import Browser, Connections, Response
from model.checks import eventually, expect
from model.club import AUDIENCES, EVERYBODY, MEMBERS, ZONES, Board, Club, Comment, Person, Poll, Post, Report, Upload
from model.notifications import DECISION
from model.run import PASSWORD, Run
from PIL import Image

T = TypeVar("T")
Step = Callable[["Steps", Random], None]
# So few that each list fits on its first page, and that the ten popular posts are all posts.
POSTS_MAX, COMMENTS_MAX, PEOPLE_MAX, BOARDS_MAX, REPORTS_MAX, STAFF_MAX = 10, 8, 7, 4, 6, 2
# The board's limits.
PINS_MAX, REPORTS_PER_MEMBER = 5, 30
OPTIONS_MAX = 4
# With so few recovery codes left, the second factor is turned off. No step needs more.
CODES_MIN = 4
# Each IPv4 address is a network of its own. macOS has only one loopback address.
GUEST_ADDRESSES = ("127.0.0.1",) if sys.platform == "darwin" else ("127.0.0.1", "127.0.0.2")
# The share of steps in which anybody tries, whether the model allows it or not.
ANYBODY_TRIES = 0.2
DECIDED_STATES = {"hide": "hidden", "restore": "hidden", "lock": "locked", "pin": "pinned", "move": "board"}
# Each step with its weight, which says how often it is taken.
STEPS: dict[str, tuple[Step, float]] = {}


class NothingToDo(Exception):
    """The club has nothing that this step could be done to. Such a step is not counted."""


def step(*, weight: float) -> Callable[[Step], Step]:
    def register(function: Step) -> Step:
        STEPS[function.__name__] = function, weight
        return function

    return register


def choose(pick: Random, candidates: Sequence[T]) -> T:
    if not candidates:
        raise NothingToDo
    return pick.choice(candidates)


def id_in(response: Response) -> str:
    return re.findall(r"/[ac]/(\d+)", response.location)[0] if response.location else response.json()["id"]


def _poll_json(poll: Poll) -> dict[str, Any]:
    fields = {name: getattr(poll, name) for name in ("question", "options", "multiple", "names_shown")}
    return fields | {"closes_at": poll.closes_at and poll.closes_at.isoformat()}


def _invitation_in(text: str) -> str:
    return unquote(re.findall(r"invitation=([^\s\"<&]+)", text)[0])


class Steps:
    def __init__(self, run: Run) -> None:
        self.run = run
        self._turns: dict[str, list[str]] = {}

    @property
    def club(self) -> Club:
        return self.run.club

    def take(self, name: str, pick: Random) -> None:
        run = self.run
        run.steps.append(f"{len(run.steps) + 1:5} {name}")
        run.cache.before_step(name)
        try:
            with run.timed(name):
                STEPS[name][0](self, pick)
        except NothingToDo:
            run.steps.pop()
            return
        self._delete_abandoned_posts(pick)
        for person in self._active():
            if 0 < len(person.recovery_codes) <= CODES_MIN:
                self._turn_off_second_factor(person)
        run.counts[name] += 1
        run.after_step()

    def _delete_abandoned_posts(self, pick: Random) -> None:
        """The empty post of a member who has left goes at some time after its last comment. Staff do not wait for that."""
        for post in self.club.living_posts:
            if post.writer.has_left and not post.living_comments:
                response = self.run.browser_of(self._staff(pick)).call("article", "DELETE", f"articles/{post.id}")
                self.run.log(f"the abandoned {post.id} is deleted -> {response.status}")
                assert response.status in (204, 404), response
                post.is_deleted = True
                self.run.touch(post)

    def _active(self) -> list[Person]:
        return [person for person in self.club.people if person.is_active]

    def _staff(self, pick: Random) -> Person:
        return choose(pick, [person for person in self._active() if person.is_staff])

    def _actor(self, pick: Random, may: Callable[[Person], bool]) -> tuple[Person, bool]:
        """Return somebody who tries, and whether the model allows it."""
        allowed = [person for person in self._active() if may(person)]
        person = choose(pick, self.club.readers if pick.random() < ANYBODY_TRIES else allowed)
        return person, person in allowed

    def _post(self, pick: Random) -> Post:
        return choose(pick, self.club.living_posts)

    def _comment(self, pick: Random) -> Comment:
        return choose(pick, [comment for post in self.club.living_posts for comment in post.living_comments])

    def _text(self, pick: Random) -> Post | Comment:
        return self._post(pick) if pick.random() < 0.6 else self._comment(pick)

    def _mention(self, pick: Random) -> Person | None:
        return pick.choice(self.club.members) if pick.random() < 0.35 else None

    @staticmethod
    def _typed(content: str, topic: str, mentioned: Person | None, upload: Upload | None) -> str:
        return " ".join(filter(None, (content, topic, mentioned and f"@{mentioned.name}", upload and upload.markdown)))

    # Writing.

    @step(weight=10)
    def write_post(self, pick: Random) -> None:
        self._write_post(choose(pick, self.club.boards), pick)

    def _topic(self) -> str:
        """Search splits a word at its digits, and also finds its beginning."""
        return f"topic{self.run.number()}z".translate(str.maketrans("0123456789", "bcfhjkmpqx"))

    def _write_post(self, board: Board, pick: Random, poll: Poll | None = None, by: Person | None = None) -> None:
        if len(self.club.living_posts) >= POSTS_MAX:
            raise NothingToDo
        run, topic = self.run, self._topic()
        writer, is_allowed = (by, True) if by else self._actor(pick, lambda person: self.club.may_post(person, board))
        texts = {"title": run.marker("title"), "content": run.marker("post")}
        post = Post(writer=writer, board=board, topic=topic, mentioned=self._mention(pick), **texts)
        texts["content"] = self._typed(post.content, topic, post.mentioned, None)
        post.poll = poll
        form = f"/b/{board.slug}/new", texts | {"board": board.slug} | (self._poll_fields(poll) if poll else {})
        call = "article", "POST", "articles", texts | {"board_id": board.id} | ({"poll": _poll_json(poll)} if poll else {})
        if response := run.attempt(writer, form, call, is_allowed=is_allowed, pick=pick):
            post.id = id_in(response)
            post.created_at = self._created_at(post)
            self.club.posts.append(post)
            run.checks.post_ids.add(post.id)
            run.notifications.posted(post)
            run.touch(post)

    def _created_at(self, post: Post) -> datetime:
        """Near midnight, only the board's own time says on which day a post was written."""
        listed = self.run.browser_of(post.writer).read("article", f"/v1/writers/{post.writer.id}/articles?page_size=100")
        return next(datetime.fromisoformat(item["created_at"]) for item in listed.json()["items"] if item["id"] == post.id)

    @step(weight=10)
    def write_comment(self, pick: Random) -> None:
        self._write_comment(self._post(pick), None, pick)

    @step(weight=8)
    def reply(self, pick: Random) -> None:
        parent = self._comment(pick)
        self._write_comment(parent.post, parent, pick)

    @step(weight=1.5)
    def quote_post(self, pick: Random) -> None:
        post = choose(pick, [post for post in self.club.living_posts if post.content])
        self._write_comment(post, None, pick, quoted=post)

    @step(weight=1.5)
    def quote_comment(self, pick: Random) -> None:
        parent = self._comment(pick)
        self._write_comment(parent.post, parent, pick, quoted=parent)

    def _quotation(self, person: Person, text: Post | Comment) -> str:
        """Return what the form offers for a selection of the text's first word, which is its marker."""
        address, form = (f"/a/{text.id}", "comments") if isinstance(text, Post) else (f"/c/{text.id}", "reply")
        expected = f"> [{text.writer.name}]({address})\n> {text.content}"

        def check() -> None:
            page = self.run.browser_of(person).read("web", f"{address}/{form}?quote=0-{len(text.content)}")
            offered = [unescape(found).strip() for found in re.findall(r"(?s)<textarea\b[^>]*>(.*?)</textarea>", page.text)]
            expect(expected in offered, f"{person.name} is offered {offered}, not {expected!r}")

        eventually(check)
        self.run.checks.quoted.add(text.content)
        return expected

    def _write_comment(self, post: Post, parent: Comment | None, pick: Random, quoted: Post | Comment | None = None) -> None:
        if len(post.comments) >= COMMENTS_MAX:
            raise NothingToDo
        run, takes_replies = self.run, not (parent and parent.is_hidden)
        writer, is_allowed = self._actor(pick, lambda person: takes_replies and self.club.may_comment(person, post))
        comment = Comment(writer=writer, post=post, parent=parent, content=run.marker("comment"), mentioned=self._mention(pick))
        fields = {"content": self._typed(comment.content, post.topic, comment.mentioned, None)}
        if quoted and is_allowed:
            comment.quoted = quoted.content
            fields["content"] += f"\n\n{self._quotation(writer, quoted)}"
        fields |= {"parent_id": parent.id} if parent else {}
        call = "comment", "POST", "comments", fields | {"article_id": post.id}
        if response := run.attempt(writer, (f"/a/{post.id}/comments", fields), call, is_allowed=is_allowed, pick=pick):
            comment.id = id_in(response)
            run.notifications.commented(comment)
            post.comments.append(comment)
            run.touch(comment)

    @step(weight=7)
    def edit(self, pick: Random) -> None:
        text = self._text(pick)
        self._edit(text, pick, text.mentioned, text.upload if pick.random() < 0.8 else None)

    @step(weight=2)
    def edit_mention(self, pick: Random) -> None:
        text = self._text(pick)
        if text.is_hidden:
            raise NothingToDo
        if self.run.notifications.is_on_its_way(text.post):
            self.run.wait_for_events()
        self._edit(text, pick, self._mention(pick), text.upload)

    @step(weight=1.5)
    def correct_post(self, pick: Random) -> None:
        self._correct(self._post(pick), pick)

    @step(weight=1.5)
    def correct_comment(self, pick: Random) -> None:
        self._correct(self._comment(pick), pick)

    def _correct(self, text: Post | Comment, pick: Random) -> None:
        staff = choose(
            pick, [person for person in self._active() if person is not text.writer and self.club.may_edit(person, text)]
        )
        self._edit(text, pick, text.mentioned, text.upload, by=staff)
        self.run.observe()
        corrections.check_mark(self.run, staff, text)

    @step(weight=2)
    def attach_file(self, pick: Random) -> None:
        self._attach(pick, is_picture=False)

    @step(weight=0.5)
    def attach_picture(self, pick: Random) -> None:
        self._attach(pick, is_picture=True)

    def _attach(self, pick: Random, *, is_picture: bool, to: Post | None = None) -> None:
        text = to or choose(pick, [text for text in self.club.texts() if text.content and self.club.may_edit(text.writer, text)])
        marker, name, browser = self.run.marker("file"), self.run.marker("filename"), self.run.browser_of(text.writer)
        if is_picture:
            Image.new("RGB", (8, 8)).save(file := io.BytesIO(), "PNG")
            response = browser.request("web", "POST", f"/v1/pictures?alt={name}", file.getvalue(), Content_Type="image/png")
        else:
            response = browser.request("web", "POST", f"/v1/files?name={name}.txt", marker.encode(), Content_Type="text/plain")
        assert response.status == 201, response
        upload = Upload(response.json()["url"], response.json()["markdown"], marker, name)
        text.writer.uploaded.add(name)
        self._edit(text, pick, text.mentioned, upload, by=text.writer)

    def _edit(
        self, text: Post | Comment, pick: Random, mentioned: Person | None, upload: Upload | None, by: Person | None = None
    ) -> None:
        if not text.content:
            raise NothingToDo
        run, is_post = self.run, isinstance(text, Post)
        person, is_allowed = (by, True) if by else self._actor(pick, lambda person: self.club.may_edit(person, text))
        texts = {"title": run.marker("title"), "content": run.marker("post")} if is_post else {"content": run.marker("comment")}
        if person is not text.writer and mentioned:
            mentioned = text.mentioned  # Staff keep or remove the writer's mention.
        fields = texts | {"content": self._typed(texts["content"], text.post.topic, mentioned, upload)}
        if person is not text.writer:
            fields["reason"] = run.marker("reason")
            fields["content"] += corrections.silent_mention(self.club, text, pick)
        page, service = (f"/a/{text.id}/edit", "article") if is_post else (f"/c/{text.id}/edit", "comment")
        form, call = None, (service, "PATCH", f"{service}s/{text.id}", fields)
        if not person.is_active or pick.random() < 0.5:
            version = run.browser_of(person).read("web", page).hidden_fields().get("version", "1")
            form, call = (page, fields | {"version": version}), None
        if run.attempt(person, form, call, is_allowed=is_allowed):
            if call and upload and upload is not text.upload:
                self.club.unnoticed_uploads.add(upload.marker)
            former, text.mentioned, text.upload = text.mentioned, mentioned, upload
            vars(text).update(texts, quoted="")
            # A mention that staff have added notifies nobody, but it shows a name like any other.
            text.post.involved.update(member for member in self.club.members if f"@{member.name}" in fields["content"].split())
            if mentioned is not former:
                run.notifications.mention_changed(text, former)
            self._edited(text, person, fields.get("reason", ""))
            run.touch(text)

    def _edited(self, text: Post | Comment, person: Person, reason: str) -> None:
        text.edited_by_staff = person is not text.writer
        if text.edited_by_staff:
            self.run.notifications.decided(text, person, reason)
            corrections.check_log(self.run, person, text, reason)

    @step(weight=4)
    def delete_post(self, pick: Random) -> None:
        post = self._post(pick)
        person, is_allowed = self._actor(pick, lambda person: self.club.is_writer_or_staff(person, post))
        self._delete(post, person, pick, is_allowed=is_allowed)
        if is_allowed and person is post.writer:
            self._withdrawn(post)
        elif is_allowed:
            post.is_deleted = True

    @step(weight=1)
    def withdraw_post(self, pick: Random) -> None:
        """This is the pages' Delete through the REST API. Staff cannot do it for the writer."""
        post = self._post(pick)
        person, is_allowed = self._actor(pick, lambda person: person is post.writer)
        if person.id and not person.is_active:
            raise NothingToDo
        call = "article", "DELETE", f"articles/{post.id}/text?keep=if_commented", None
        if self.run.attempt(person, call=call, is_allowed=is_allowed):
            self._withdrawn(post)
        self.run.touch(post)

    def _withdrawn(self, post: Post) -> None:
        """A post without comments of others goes, unless the comment service does not answer in time."""
        former, browser = post.mentioned, self.run.browser_of(post.writer)

        def is_gone() -> bool:
            listed = browser.read("article", f"/v1/writers/{post.writer.id}/articles?page_size=100")
            return all(item["id"] != post.id for item in listed.json()["items"])

        def repeat() -> None:
            if not is_gone():
                browser.call("article", "DELETE", f"articles/{post.id}/text?keep=if_commented")
                expect(is_gone(), f"{post.id} has no comments of others, and was only emptied")

        if post.has_comments_of_others:
            post.empty()
        else:
            eventually(repeat)
            post.is_deleted = True
        self.run.notifications.mention_changed(post, former)

    @step(weight=3)
    def delete_comment(self, pick: Random) -> None:
        comment = self._comment(pick)
        person, is_allowed = self._actor(pick, lambda person: self.club.is_writer_or_staff(person, comment))
        self._delete(comment, person, pick, is_allowed=is_allowed)
        comment.is_deleted = is_allowed

    def _delete(self, text: Post | Comment, person: Person, pick: Random, *, is_allowed: bool) -> None:
        """Writers delete what they cannot read any more through the REST API."""
        page, service = ("a", "article") if isinstance(text, Post) else ("c", "comment")
        on_page = not person.is_active or (self.club.may_read(person, text) and pick.random() < 0.5)
        reason = self.run.marker("reason")
        form = (f"/{page}/{text.id}/delete", {"reason": reason}) if on_page else None
        call = None if on_page else (service, "DELETE", f"{service}s/{text.id}?reason={reason}", None)
        if self.run.attempt(person, form, call, is_allowed=is_allowed) and person is not text.writer:
            self.run.notifications.decided(text, person, reason)
            self._reports_close(text, person)
            for reported in [report.text for report in self.club.reports if report.text.post is text]:
                self._reports_close(reported, person)
        self.run.touch(text)

    def _reports_close(self, text: Post | Comment, staff: Person) -> None:
        """After a decision through the REST API, web's worker closes them a moment later."""
        notes = {report.note for report in self.club.reports if report.text is text}

        def check() -> None:
            queue = self.run.browser_of(staff).read("web", "/mod").whole
            expect(not notes & self.run.checks.markers_in(queue), f"the reports {notes} are still open")

        if notes:
            eventually(check)
        self.club.close_reports(text)

    # Polls.

    def _new_poll(self, pick: Random, *, names_shown: bool) -> Poll:
        question, options = self.run.marker("question"), [self.run.marker("option") for _ in range(2)]
        return Poll(question=question, options=options, multiple=pick.random() < 0.5, names_shown=names_shown)

    def _poll_fields(self, poll: Poll) -> dict[str, str]:
        """The form takes the closing time in the site's zone."""
        return {
            "question": poll.question,
            "options": "\r\n".join(poll.options),
            "multiple": "1" if poll.multiple else "",
            "names_shown": "" if poll.names_shown else "0",
            "closes_at": f"{poll.closes_at.astimezone(ZoneInfo(self.club.zone)):%Y-%m-%dT%H:%M}" if poll.closes_at else "",
        }

    def _with_poll(self, pick: Random) -> tuple[Post, Poll]:
        return choose(pick, [(post, post.poll) for post in self.club.living_posts if post.poll])

    @step(weight=2)
    def write_poll(self, pick: Random) -> None:
        self._write_post(choose(pick, self.club.boards), pick, self._new_poll(pick, names_shown=pick.random() < 0.5))

    @step(weight=1.5)
    def close_or_reopen_poll(self, pick: Random) -> None:
        post, poll = self._with_poll(pick)
        is_over = not poll.is_over and pick.random() < 0.5
        closes_at = datetime.now(UTC).replace(second=0, microsecond=0) + timedelta(days=-2 if is_over else 30)
        self._edit_poll(post, replace(poll, closes_at=closes_at, is_over=is_over), pick, is_possible=True)

    @step(weight=2)
    def edit_poll(self, pick: Random) -> None:
        """After the first vote a poll can only get further options. Hidden names can never be shown."""
        post, poll = self._with_poll(pick)
        changes: list[tuple[Poll | None, bool]] = [
            (replace(poll, options=[*poll.options, self.run.marker("option")][:OPTIONS_MAX]), True),
            (replace(poll, options=[self.run.marker("option"), *poll.options[1:]]), not poll.voter_count),
            (replace(poll, names_shown=not poll.names_shown), poll.names_shown and not poll.voter_count),
            (None, not poll.voter_count),
        ]
        changed, is_possible = pick.choice(changes)
        self._edit_poll(post, changed, pick, is_possible=is_possible)

    def _edit_poll(self, post: Post, poll: Poll | None, pick: Random, *, is_possible: bool) -> None:
        run, page = self.run, f"/a/{post.id}/edit"
        person, may_edit = self._actor(pick, lambda person: self.club.may_edit(person, post))
        why = {} if person is post.writer else {"reason": run.marker("reason")}
        if poll and post.poll and _poll_json(poll) == _poll_json(post.poll):
            raise NothingToDo  # An edit that changes nothing neither sets nor clears the mark.
        fields = {"title": post.title, "content": self._typed(post.content, post.topic, post.mentioned, post.upload)}
        fields["version"] = run.browser_of(person).read("web", page).hidden_fields().get("version", "1")
        form = page, fields | why | (self._poll_fields(poll) if poll else {"options": ""})
        call = "article", "PATCH", f"articles/{post.id}", {"poll": poll and _poll_json(poll)} | why
        if run.attempt(person, form, call, is_allowed=may_edit and is_possible, pick=pick):
            post.poll = poll
            post.recount_if_reopened()
            self._edited(post, person, why.get("reason", ""))
        run.touch(post)

    @step(weight=7)
    def vote(self, pick: Random) -> None:
        """Cast a vote, or change one."""
        post, poll = self._with_poll(pick)
        person, may_read = self._actor(pick, lambda person: self.club.may_read(person, post))
        choices = sorted(pick.sample(range(len(poll.options)), 2 if pick.random() < (0.5 if poll.multiple else 0.1) else 1))
        shown = self.run.browser_of(self._staff(pick)).read("article", f"/v1/articles/{post.id}/poll")
        version = shown.json()["version"]
        form = f"/a/{post.id}/vote", {f"choice{choice}": str(choice) for choice in choices} | {"version": str(version)}
        call = "article", "PUT", f"articles/{post.id}/votes/me", {"choices": choices, "version": version}
        is_allowed = may_read and post.takes_votes and (poll.multiple or len(choices) == 1)
        options = {poll.options[choice] for choice in choices}
        if self.run.attempt(person, form, call, is_allowed=is_allowed, pick=pick) and poll.votes.get(person) != options:
            # Voters are listed in the order of their votes, and a changed vote is a new one.
            poll.votes.pop(person, None)
            poll.votes[person] = options
        self.run.touch(post)

    @step(weight=1.5)
    def withdraw_vote(self, pick: Random) -> None:
        polls = [(post, post.poll) for post in self.club.living_posts if post.poll]
        post, poll, person = choose(pick, [(post, poll, person) for post, poll in polls for person in poll.votes])
        is_allowed = person.is_active and self.club.may_read(person, post) and post.takes_votes
        form, call = (f"/a/{post.id}/vote", {"withdraw": "1"}), ("article", "DELETE", f"articles/{post.id}/votes/me", None)
        if self.run.attempt(person, form, call, is_allowed=is_allowed, pick=pick):
            del poll.votes[person]
        self.run.touch(post)

    # What members choose for themselves.

    @step(weight=7)
    def like(self, pick: Random) -> None:
        post = self._post(pick)
        person, is_allowed = self._actor(pick, lambda person: self.club.is_listed_for(person, post))
        likes = person not in post.likes
        form = f"/a/{post.id}/like", {"liked": str(int(likes))}
        call = "article", "PUT" if likes else "DELETE", f"articles/{post.id}/likes/me", None
        if self.run.attempt(person, form, call, is_allowed=is_allowed, pick=pick):
            post.likes ^= {person}
            self.run.touch(post)

    @step(weight=2)
    def save(self, pick: Random) -> None:
        post = self._post(pick)
        person = choose(pick, [person for person in self._active() if self.club.is_listed_for(person, post)])
        saves = post not in person.saved
        call = "web", "PUT" if saves else "DELETE", f"saved/{post.id}", None
        self.run.attempt(person, (f"/a/{post.id}/save", {"saved": str(int(saves))}), call, pick=pick)
        person.saved ^= {post}

    @step(weight=5)
    def follow_board(self, pick: Random) -> None:
        board = choose(pick, self.club.boards)
        person = choose(pick, [person for person in self._active() if self.club.may_read_board(person, board)])
        follows = pick.random() < 0.7
        form = f"/b/{board.slug}/follow", {"following": str(int(follows))}
        self.run.attempt(
            person, form, ("notification", "PUT" if follows else "DELETE", f"follows/boards/{board.id}", None), pick=pick
        )
        person.follows.pop(board, None)
        person.follows |= {board: True} if follows else {}

    @step(weight=5)
    def follow_post(self, pick: Random) -> None:
        """Anybody who knows a post's id may follow it, and must hear nothing while they cannot read it."""
        post, person, follows = self._post(pick), choose(pick, self._active()), pick.random() < 0.7
        has_written = person in (post.writer, *(comment.writer for comment in post.comments))
        if not follows and has_written and self.run.notifications.is_on_its_way(post):
            self.run.wait_for_events()
        form = f"/a/{post.id}/follow", {"following": str(int(follows))}
        self.run.attempt(
            person, form, ("notification", "PUT" if follows else "DELETE", f"follows/articles/{post.id}", None), pick=pick
        )
        person.follows.pop(post, None)
        person.follows |= {post: follows} if follows or has_written else {}
        person.muted -= {post} if follows else set()

    @step(weight=3)
    def mute(self, pick: Random) -> None:
        post, person = self._post(pick), choose(pick, self._active())
        mutes = post not in person.muted
        form = f"/a/{post.id}/notifications", {"muted": str(int(mutes))}
        self.run.attempt(person, form, ("notification", "PUT" if mutes else "DELETE", f"mutes/{post.id}", None), pick=pick)
        person.muted ^= {post}

    @step(weight=3)
    def block(self, pick: Random) -> None:
        person = choose(pick, self._active())
        blocked = [other for other in self.club.members if other in person.blocked]
        other = choose(pick, blocked or [other for other in self.club.members if other is not person])
        call = "web", "DELETE" if blocked else "PUT", f"blocks/{other.id}", None
        self.run.attempt(person, (f"/u/{other.name}/block", {"blocked": str(int(not blocked))}), call, pick=pick)
        person.blocked ^= {other}
        if blocked:
            self.run.notifications.mark_read(person, lambda found: found.actor is other, is_sure=False)
        self.run.touch(*(post for post in self.club.living_posts[-3:] if post.writer is other))

    @step(weight=7)
    def open_post(self, pick: Random) -> None:
        post = self._post(pick)
        self._open(post, choose(pick, [person for person in self._active() if self.club.may_read(person, post)]), pick)

    @step(weight=3)
    def open_post_as_guest(self, pick: Random) -> None:
        post = choose(pick, [post for post in self.club.living_posts if self.club.may_read(self.club.guest, post)])
        self._open_as_guest(post, pick.choice(GUEST_ADDRESSES), pick)

    def _open(self, post: Post, person: Person, pick: Random) -> None:
        """The page marks what it shows as read, unless it has not heard of the notification yet."""
        if self._view(post, person, self.run.browser_of(person), pick):
            person.opened.add(post)
            self.run.notifications.mark_read(
                person, lambda found: found.text.post is post and found.key[0] != DECISION, is_sure=False
            )

    def _open_as_guest(self, post: Post, address: str, pick: Random) -> None:
        with closing(Connections(self.run.board.urls, source=address)) as connections:
            self._view(post, address, Browser(connections), pick)

    def _view(self, post: Post, viewer: Person | str, browser: Browser, pick: Random) -> bool:
        """Return whether it was on the page. With each new User-Agent a guest adds a view, but no viewer."""
        run, on_page = self.run, pick.random() < 0.7
        method, path = ("GET", f"/a/{post.id}") if on_page else ("POST", f"/v1/articles/{post.id}/views")
        user_agent = f"Browser/{run.number()}"
        if post.is_hidden:  # Until its event has arrived, the view would count.
            run.wait_for_events()

        def view() -> None:
            response = browser.request("web", method, path, User_Agent=user_agent)
            run.log(f"{getattr(viewer, 'name', viewer)}: {method} {path} -> {response.status}")
            expect(response.status in (200, 202), f"the model allows this, but the response is {response}")

        eventually(view)
        post.view(viewer)
        return on_page

    @step(weight=2)
    def mark_all_read(self, pick: Random) -> None:
        run, person = self.run, choose(pick, self._active())
        if pick.random() < 0.3:
            run.wait_for_events()
        run.attempt(person, call=("notification", "POST", "notifications/read", {}))
        run.notifications.mark_read(person, lambda found: True, is_sure=not run.is_changing)
        run.old_reports[person.key] = list(self.club.reports)

    @step(weight=1)
    def choose_mail(self, pick: Random) -> None:
        person = choose(pick, self._active())
        self._choose_mail(person, is_subscribed=pick.random() < 0.8, is_limited=pick.random() < 0.3)

    def _choose_mail(self, person: Person, *, is_subscribed: bool, is_limited: bool) -> None:
        person.is_subscribed, person.is_limited = is_subscribed, is_limited
        fields = {"frequency": "at_once" if is_subscribed else "never", "is_limited": str(is_limited), "language": "en"}
        self.run.attempt(person, ("/settings/mail", fields))

    @step(weight=0.5)
    def change_second_factor(self, pick: Random) -> None:
        """Only staff can turn it on. From then on a password alone is refused, and so is a code that has been used."""
        run, page = self.run, "/settings/second-factor"
        person = choose(pick, [person for person in self._active() if person.is_staff or person.recovery_codes])
        if person.recovery_codes:
            self._turn_off_second_factor(person)
            return
        (key,) = re.findall(r"secret=(\w+)", run.browser_of(person).read("web", page).text)
        response = run.attempt(person, (page, {"password": PASSWORD, "code": pyotp.TOTP(key).now()}))
        assert response is not None
        person.recovery_codes = re.findall(r"\b[0-9a-f]{4}(?:-[0-9a-f]{4}){4}\b", response.text)
        assert len(person.recovery_codes) == 10, response
        stranger, account = Browser(run.connections), {"name": person.name, "password": PASSWORD}
        stranger.submit("/login", **account)
        assert stranger.read("web", "/settings/profile").is_refusal, "a password alone gives a session"
        assert stranger.call("web", "POST", "tokens", account).status == 401, "a password alone gives a token"
        used = account | {"code": person.recovery_codes[-1]}
        run.get_token(person)
        assert stranger.call("web", "POST", "tokens", used).status == 401, "a recovery code works twice"
        run.rights_changed()

    def _turn_off_second_factor(self, person: Person) -> None:
        # The new token that a browser may be due takes a code too, so it comes first.
        self.run.browser_of(person)
        self.run.attempt(person, ("/settings/second-factor", self.run.credentials(person) | {"off": ""}))
        person.recovery_codes.clear()
        self.run.get_token(person)
        self.run.rights_changed()

    @step(weight=0.3)
    def ask_for_backup(self, pick: Random) -> None:
        """The server's owner has allowed it for nobody, so neither the password nor a valid code helps."""
        person, _ = self._actor(pick, lambda person: person.is_staff)
        response = self.run.browser_of(person).submit("/mod/backup", password=PASSWORD, code="".join(person.recovery_codes[-1:]))
        self.run.log(f"{person.name} -> {response.status}")
        assert "application/zip" not in response.whole and (person.acts_as_staff or response.is_refusal), response

    @step(weight=1)
    def write_profile(self, pick: Random) -> None:
        person = choose(pick, self._active())
        person.profile = self.run.marker("profile")
        self.run.attempt(person, ("/settings/profile", {"about": person.profile}))

    @step(weight=0.5)
    def choose_avatar(self, pick: Random) -> None:
        person = choose(pick, self._active())
        browser = self.run.browser_of(person)
        Image.new("RGB", (8, 8), tuple(pick.randbytes(3))).save(file := io.BytesIO(), "PNG")
        fields = browser.read("web", "/settings/profile").hidden_fields() | {"about": person.profile}
        response = browser.upload("/settings/profile", **fields, picture=("me.png", file.getvalue()))
        assert response.status == 303, response
        (person.avatar,) = set(re.findall(r"/members/\d+/picture/\w+", browser.read("web", "/settings/profile").text))
        self.run.log(f"{person.name} has the avatar {person.avatar}")

    @step(weight=0.7)
    def export(self, pick: Random) -> None:
        """Download one's data at once, or as the file that a task writes."""
        run, person, as_file = self.run, choose(pick, self._active()), pick.random() < 0.5
        browser, began = run.browser_of(person), time.monotonic()
        response = browser.submit("/settings/export" if as_file else "/settings/data")
        run.log(f"{person.name}, {as_file=} -> {response.status}")
        # A member gets ten downloads an hour.
        if response.status == 429:
            return
        if as_file:
            run.progress.wait_for_exports()
            response = browser.read("web", "/settings/export/file")
            person.exported = run.checks.markers_in(response.text)
        run.checks.check_export(person, response, began)

    @step(weight=4)
    def report(self, pick: Random) -> None:
        text, reports = self._text(pick), self.club.reports
        if len(reports) >= REPORTS_MAX or text.is_hidden or not text.content:
            raise NothingToDo
        person, is_allowed = self._actor(pick, lambda person: self.club.may_read(person, text))
        has_reported = any(report.reporter is person and report.text is text for report in reports)
        if person is text.writer or has_reported or person.reports_sent >= REPORTS_PER_MEMBER:
            raise NothingToDo
        note, kind = self.run.marker("note"), "article" if isinstance(text, Post) else "comment"
        fields = {"reason": "other", "note": note}
        call = "web", "POST", "reports", fields | {"kind": kind, "subject_id": text.id}
        if self.run.attempt(person, (f"/report/{kind}/{text.id}", fields), call, is_allowed=is_allowed, pick=pick):
            person.reports_sent += 1
            reports.append(Report(person, text, note, text.content))
            self.club.kept_for_staff |= text.markers

    # What staff decide about texts.

    def _decide(
        self, text: Post | Comment, action: str, pick: Random, board: Board | None = None, *, by_api: bool = False
    ) -> bool:
        """Return whether it was done."""
        run, reason, kind = self.run, self.run.marker("reason"), "article" if isinstance(text, Post) else "comment"
        person, is_allowed = (self._staff(pick), True) if by_api else self._actor(pick, lambda person: person.is_staff)
        state = DECIDED_STATES[action.removeprefix("un")]
        path, form, call = f"{kind}s/{text.id}/{state}", None, None
        if not by_api and (not person.is_active or pick.random() < 0.5):
            form = f"/mod/{kind}/{text.id}", {"action": action, "reason": reason, "board": board.id if board else ""}
        elif action in ("restore", "unlock", "unpin"):
            call = kind, "DELETE", f"{path}?reason={reason}", None
        else:
            call = kind, "PUT", path, {"reason": reason} | ({"board_id": board.id} if board else {})
        if run.attempt(person, form, call, is_allowed=is_allowed):
            run.notifications.decided(text, person, reason)
            self._reports_close(text, person)
            run.touch(text)
        return is_allowed

    @step(weight=4)
    def hide(self, pick: Random) -> None:
        text = self._text(pick)
        if text.is_hidden:
            raise NothingToDo
        text.is_hidden = self._decide(text, "hide", pick)

    @step(weight=0.5)
    def hide_instead_of_deleting(self, pick: Random) -> None:
        text, staff = self._text(pick), self._staff(pick)
        if text.is_hidden or staff is text.writer:
            raise NothingToDo
        reason = self.run.marker("reason")
        self.run.attempt(staff, (corrections.offered_hide_url(self.run, staff, text), {"action": "hide", "reason": reason}))
        self.run.notifications.decided(text, staff, reason)
        self._reports_close(text, staff)
        text.is_hidden = True
        self.run.touch(text)

    @step(weight=0.5)
    def hide_reported_by_api(self, pick: Random) -> None:
        texts = [report.text for report in self.club.reports]
        text = choose(pick, [text for text in texts if not (text.is_hidden or text.is_deleted or text.post.is_deleted)])
        text.is_hidden = self._decide(text, "hide", pick, by_api=True)

    @step(weight=4)
    def show_again(self, pick: Random) -> None:
        text = choose(pick, [text for text in self.club.texts() if text.is_hidden and not text.post.is_deleted])
        if self._decide(text, "restore", pick):
            text.is_hidden = False
            text.post.recount_if_reopened()
            self.run.notifications.moved_or_restored(text.post)

    @step(weight=7)
    def move(self, pick: Random) -> None:
        post = self._post(pick)
        board = choose(pick, [board for board in self.club.boards if board is not post.board and self._has_room(board)])
        if self._decide(post, "move", pick, board):
            post.board = board
            self.run.notifications.moved_or_restored(post)
            self.run.rights_changed(post, *post.living_comments[-1:])

    def _has_room(self, board: Board) -> bool:
        return sum(post.is_pinned and post.board is board for post in self.club.living_posts) < PINS_MAX

    @step(weight=2)
    def lock(self, pick: Random) -> None:
        post = choose(pick, [post for post in self.club.living_posts if post.is_locked] or self.club.living_posts)
        post.is_locked ^= self._decide(post, "unlock" if post.is_locked else "lock", pick)
        post.recount_if_reopened()

    @step(weight=2)
    def pin(self, pick: Random) -> None:
        post = choose(pick, [post for post in self.club.living_posts if post.is_pinned or self._has_room(post.board)])
        post.is_pinned ^= self._decide(post, "unpin" if post.is_pinned else "pin", pick)

    @step(weight=2)
    def dismiss(self, pick: Random) -> None:
        text = choose(pick, self.club.reports).text
        person, is_allowed = self._actor(pick, lambda person: person.is_staff)
        kind = "article" if isinstance(text, Post) else "comment"
        if self.run.attempt(person, (f"/mod/{kind}/{text.id}/dismiss", {}), is_allowed=is_allowed):
            self.club.close_reports(text)

    @step(weight=1.5)
    def announce(self, pick: Random) -> None:
        """A post that was just moved is the likeliest, as when staff have prepared it on their own board."""
        posts = [post for post in self.club.living_posts if not post.is_hidden]
        post = choose(pick, [post for post in posts if self.run.notifications.is_on_its_way(post)] or posts)
        person, is_allowed = self._actor(pick, lambda person: person.is_staff)
        self.run.wait_for_events()
        call = "notification", "PUT", f"notices/{post.id}", None
        if self.run.attempt(person, (f"/a/{post.id}/announce", {}), call, is_allowed=is_allowed, pick=pick):
            self.run.notifications.announced(post, person)

    # What staff decide about the site and its accounts.

    @step(weight=1)
    def create_board(self, pick: Random) -> None:
        if len(self.club.boards) >= BOARDS_MAX:
            raise NothingToDo
        name, readers = self.run.marker("board"), AUDIENCES[len(self.club.boards) % len(AUDIENCES)]
        body = {"slug": f"club-{self.run.number()}", "name_ko": name, "name_en": name, "reading": readers}
        body["description"] = self.run.marker("description")
        response = self.run.attempt(self._staff(pick), call=("article", "POST", "boards", body))
        assert response is not None
        self.club.boards.append(Board(response.json()["id"], body["slug"], name, readers, body["description"]))
        self.run.rights_changed()

    @step(weight=3)
    def change_board(self, pick: Random) -> None:
        self._change_board(choose(pick, self.club.boards), pick.choice(AUDIENCES), pick)

    @step(weight=0.15)
    def open_everything(self, pick: Random) -> None:
        """While nothing is private, the services skip their checks and everybody reads the console."""
        self._change_site(EVERYBODY, pick)
        for board in self.club.boards:
            self.run.observe()
            self._change_board(board, EVERYBODY, pick, by=self._staff(pick))
        self.run.sweep()
        self._change_board(choose(pick, self.club.boards), pick.choice(AUDIENCES[1:]), pick, by=self._staff(pick))

    def _change_board(self, board: Board, readers: str, pick: Random, by: Person | None = None) -> None:
        person, is_allowed = (by, True) if by else self._actor(pick, lambda person: person.is_staff)
        only_staff_write = pick.random() < 0.15
        changes = {"reading": readers, "description": self.run.marker("description")}
        fields = changes | {"name_en": board.name, "listed": "on"} | ({"staff_only": "on"} if only_staff_write else {})
        call = "article", "PATCH", f"boards/{board.id}", changes | {"staff_only": only_staff_write}
        if self.run.attempt(person, (f"/mod/boards/{board.slug}", fields), call, is_allowed=is_allowed, pick=pick):
            board.readers, board.only_staff_write, board.description = readers, only_staff_write, changes["description"]
            self.run.rights_changed(*(post for post in self.club.living_posts if post.board is board))

    @step(weight=1)
    def change_site(self, pick: Random) -> None:
        self._change_site(MEMBERS if self.club.site == EVERYBODY and pick.random() < 0.6 else EVERYBODY, pick)

    def _change_site(self, readers: str, pick: Random) -> None:
        call = "article", "PUT", "reading", {"site": readers}
        self.run.attempt(self._staff(pick), ("/mod/reading", {"reading": readers}), call, pick=pick)
        self.club.site = readers
        self.run.rights_changed()

    @step(weight=0.5)
    def change_name_and_zone(self, pick: Random) -> None:
        name, zone = f"Club {self.run.number()}", pick.choice([zone for zone in ZONES if zone != self.club.zone])
        person, is_allowed = self._actor(pick, lambda person: person.is_staff)
        if self.run.attempt(person, ("/mod/site", {"site_name": name, "zone": zone}), is_allowed=is_allowed):
            self.club.name, self.club.zone = name, zone

    @step(weight=1)
    def invite_from_list(self, pick: Random) -> None:
        """The list has a member, a wrong address, and two new people, of whom one joins."""
        run, staff = self.run, self._staff(pick)
        if len(self.club.members) >= PEOPLE_MAX:
            raise NothingToDo
        joining, waiting = new = [(run.marker("invitation"), run.marker("address")) for _ in range(2)]
        rows = [f"{name};{address}@example.org" for name, address in (*new, (staff.name, staff.address))]
        file = "members.csv", "\r\n".join(["회원 명단", "", "이름;이메일", *rows, "Nobody;nobody@"]).encode("cp949")
        other = pick.choice([person for person in self.club.readers if not person.acts_as_staff])
        fields = {"person-1": "somebody@example.org Somebody"}
        run.attempt(other, ("/mod/list", fields), is_allowed=False)
        preview = run.browser_of(staff).upload("/mod/list", file=file)
        fields = dict(re.findall(r'name="(person-\d+)" value="([^"]*)"\s*checked', preview.text))
        assert sorted(fields.values()) == sorted(f"{address}@example.org {name}" for name, address in new), preview
        assert joining[1] not in run.browser_of(staff).read("web", "/mod/sign-up").text, "the preview has invited somebody"
        run.attempt(staff, ("/mod/list", fields))
        self.club.kept_for_staff.update(joining[:1], waiting)
        run.mailed_link(waiting[1], "/signup")
        link = run.mailed_link(joining[1], "/signup")
        self.join(link, pick, address=joining[1], is_confirmed=True).invitation_note = joining[0]
        account = {"name": f"late{run.number()}", "password": PASSWORD, "invitation": _invitation_in(link)}
        run.attempt(self.club.guest, ("/signup", account), is_allowed=False)

    @step(weight=1.5)
    def invite(self, pick: Random) -> None:
        if len(self.club.members) >= PEOPLE_MAX:
            raise NothingToDo
        self._invite(pick)

    def _invite(self, pick: Random, address: str = "") -> Person:
        note = self.run.marker("invitation")
        response = self.run.attempt(self._staff(pick), ("/mod/sign-up/invitations", {"note": note, "days": "1"}))
        assert response is not None
        self.club.kept_for_staff.add(note)
        person = self.join(response.text, pick, address=address)
        person.invitation_note = note
        return person

    def join(
        self, invitation: str, pick: Random, address: str = "", *, is_staff: bool = False, is_confirmed: bool = False
    ) -> Person:
        """Sign up with the link in `invitation`. One that came by mail confirms the address. The form's mail is limited."""
        run = self.run
        person = Person(f"member{run.number()}", address=address or run.marker("address"), is_staff=is_staff, is_limited=True)
        person.is_subscribed = not is_confirmed or pick.random() < 0.7
        account = {"name": person.name, "password": PASSWORD, "email": f"{person.address}@example.org"}
        account["frequency"] = "at_once" if person.is_subscribed else "never"
        run.attempt(person, ("/signup", account), is_allowed=False)
        run.attempt(person, ("/signup", account | {"invitation": _invitation_in(invitation)}))
        run.get_token(person)
        if not is_confirmed:
            run.attempt(person, (run.mailed_link(person.address, "/mail/confirm"), {}))
            if pick.random() < 0.7:
                self._choose_mail(person, is_subscribed=True, is_limited=False)
        # A notice that is still on its way may reach them or not.
        self.club.people.append(person)
        run.wait_for_events()
        return person

    @step(weight=1)
    def suspend(self, pick: Random) -> None:
        run, removes = self.run, pick.random() < 0.3
        person = choose(pick, [person for person in self._active() if not person.is_staff])
        staff, is_allowed = self._actor(pick, lambda person: person.is_staff)
        fields = {"action": "suspend", "reason": "spam", "days": "7"} | ({"remove": "on"} if removes else {})
        if run.attempt(staff, (f"/mod/u/{person.name}", fields), is_allowed=is_allowed):
            person.is_suspended = True
            run.rights_changed(*[text for text in self.club.texts() if text.writer is person][-3:])
            if removes:
                run.progress.wait_for_removals()
                self.club.remove_all_of(person)

    @step(weight=3)
    def lift_suspension(self, pick: Random) -> None:
        person = choose(pick, [person for person in self.club.members if person.is_suspended])
        self.run.attempt(self._staff(pick), (f"/mod/u/{person.name}", {"action": "unsuspend"}))
        person.is_suspended = False
        self.run.log_in(person)
        self.run.rights_changed()

    @step(weight=0.7)
    def change_name(self, pick: Random) -> None:
        """No run lasts the month after which a member may change it again."""
        person, is_allowed = self._actor(pick, lambda person: not person.is_renamed)
        self._rename(person, person, "/settings/name", pick, is_allowed=is_allowed)

    @step(weight=0.5)
    def change_name_as_staff(self, pick: Random) -> None:
        person = choose(pick, self.club.members)
        staff, is_allowed = self._actor(pick, lambda person: person.is_staff)
        self._rename(person, staff, f"/mod/name/{person.id}", pick, is_allowed=is_allowed)

    def _rename(self, person: Person, by: Person, page: str, pick: Random, *, is_allowed: bool) -> None:
        run, old_name, new_name = self.run, person.name, f"member{self.run.number()}"
        if not run.attempt(by, (page, {"name": new_name, "password": PASSWORD}), is_allowed=is_allowed):
            return
        person.name, person.is_renamed = new_name, True
        if others := [member for member in self.club.members if member is not person]:
            run.attempt(self._staff(pick), (f"/mod/name/{pick.choice(others).id}", {"name": old_name}), is_allowed=False)
        run.touch(*[text for text in self.club.texts() if text.writer is person][-3:])

    @step(weight=0.5)
    def change_staff(self, pick: Random) -> None:
        run, staff = self.run, self._staff(pick)
        others = [person for person in self._active() if person is not staff]
        colleagues = [person for person in others if person.is_staff]
        person = choose(pick, colleagues if len(colleagues) + 1 >= STAFF_MAX else others)
        run.wait_for_events()
        run.attempt(staff, (f"/mod/u/{person.name}", {"action": "revoke_staff" if person.is_staff else "grant_staff"}))
        person.is_staff = not person.is_staff
        run.get_token(person)
        run.rights_changed()
        run.progress.wait_for_staff(self.club.staff_ids)

    @step(weight=0.6)
    def delete_account(self, pick: Random) -> None:
        """The last member of staff cannot leave."""
        run = self.run
        person = choose(pick, [person for person in self.club.members if self.club.staff_ids != {person.id}])
        if person.is_active:
            run.attempt(person, ("/settings/delete", {"password": PASSWORD}))
        else:
            run.attempt(self._staff(pick), (f"/mod/delete/{person.name}", {"password": PASSWORD, "reason": "asked for it"}))
        run.rights_changed(*[text for text in self.club.texts() if text.writer is person][-6:])
        run.progress.wait_for_removals()
        self.club.delete_account(person)
        run.progress.wait_for_staff(self.club.staff_ids)

    # What operators do, and what happens to them. Events may be on their way meanwhile.

    def _in_turn(self, pick: Random, action: str, names: Iterable[str]) -> str:
        """Go through the names in a random order, because these steps are too rare to reach all of them by chance."""
        if not self._turns.get(action):
            self._turns[action] = sorted(names)
            pick.shuffle(self._turns[action])
        return self._turns[action].pop()

    @step(weight=0.25)
    def kill(self, pick: Random) -> None:
        name = self._in_turn(pick, "kill", self.run.board.processes())
        self.run.log(name)
        self.run.kill(name)

    @step(weight=0.15)
    def rebuild(self, pick: Random) -> None:
        name = self._in_turn(pick, "rebuild", [service.name for service in SERVICES.values() if service.group])
        self.run.log(name)
        self.run.rebuild(name)
        self.run.rights_changed()

    @step(weight=0.2)
    def import_thread(self, pick: Random) -> None:
        """Import a post and a reply twice. Both have an address, which nobody may see, and a mention, which notifies nobody."""
        run, board, topic = self.run, choose(pick, self.club.boards), self._topic()
        if len(self.club.living_posts) >= POSTS_MAX:
            raise NothingToDo
        author, other = (Person(f"Author{run.number()}", address=run.marker("address"), is_imported=True) for _ in range(2))
        claimants = [person for person in self._active() if not person.is_renamed]
        member = choose(pick, claimants) if pick.random() < 0.3 else None
        if member:
            author.name = member.name
            author.address = member.address
        post = Post(writer=author, board=board, topic=topic, title=run.marker("title"), content=run.marker("post"))
        post.comments.append(comment := Comment(writer=other, post=post, content=run.marker("comment")))
        messages = [
            {
                "id": text.content,
                "date": (datetime(2019, 1, 1, tzinfo=UTC) + timedelta(minutes=run.number())).isoformat(),
                "author": text.writer.name,
                "email": f"{text.writer.address}@example.org",
                "text": f"{text.content} {topic} {other.address}@example.org @{pick.choice(self.club.members).name}",
            }
            | more
            for text, more in ((post, {"title": post.title}), (comment, {"parent": post.content}))
        ]
        for count in (1, 0):
            output = run.import_lines(board.slug, messages)
            assert f"{count} new posts and {count} new comments" in output, output
        browser = run.browser_of(self._staff(pick))
        posts = browser.read("article", f"/v1/articles?board_id={board.id}&page_size=100").json()["items"]
        ((post.id, author.id),) = [(item["id"], item["writer_id"]) for item in posts if item["title"] == post.title]
        comments = browser.read("comment", f"/v1/comments?article_id={post.id}").json()["items"]
        ((comment.id, other.id),) = [(item["id"], item["writer_id"]) for item in comments]
        post.is_imported = comment.is_imported = True
        self.club.posts.append(post)
        run.checks.post_ids.add(post.id)
        run.notifications.imported(post)
        run.touch(post, comment)
        run.log(f"{post.id} on {board.slug}")
        if member:
            self._hand_over(post, member)

    @step(weight=2)
    def claim_import(self, pick: Random) -> None:
        """Somebody joins with the address of an imported author, and confirms it."""
        text = self._imported_text(pick, "claim_import")
        # A run ends only when it has taken this step, and a club is full for most of the time.
        if len(self.club.members) >= PEOPLE_MAX and "claim_import" in self.run.counts:
            raise NothingToDo
        self.run.wait_for_events()
        self._hand_over(text, self._invite(pick, text.writer.address))

    @step(weight=2)
    def give_import(self, pick: Random) -> None:
        """Staff give an imported author's text to a member with another address."""
        text = self._imported_text(pick, "give_import")
        member = choose(pick, self._active())
        staff, is_allowed = self._actor(pick, lambda person: person.is_staff)
        self.run.wait_for_events()
        if self.run.attempt(staff, (f"/mod/authors/{text.writer.id}", {"member": member.id}), is_allowed=is_allowed):
            self._hand_over(text, member)

    def _imported_text(self, pick: Random, kind: str) -> Post | Comment:
        """Choose a text of an imported author. If there is none for the first step of this `kind`, import a thread.

        A run ends only when it has taken each kind of step, and the next random import may be thousands of steps away. That
        import also needs room for a post, so in a full club the step has nothing to do until a post is deleted.
        """

        def imported_texts() -> list[Post | Comment]:
            return [text for text in self.club.texts() if text.writer.is_imported and not text.post.is_deleted]

        if kind not in self.run.counts and not imported_texts():
            self.import_thread(pick)
        return choose(pick, imported_texts())

    def _hand_over(self, text: Post | Comment, member: Person) -> None:
        self.run.log(f"{member.name} gets {text.id}")
        self.run.progress.wait_for_hand_overs()
        self.run.notifications.handed_over(text, member)
        self.run.touch(text)
        self.run.wait_for_events()

    @step(weight=0.1)
    def purge(self, pick: Random) -> None:
        self.run.purge()
        self.run.sweep()

    @step(weight=0.06)
    def back_up(self, pick: Random) -> None:
        self.run.back_up()

    @step(weight=0.1)
    def restore(self, pick: Random) -> None:
        if not self.run.has_backup:
            raise NothingToDo
        self.run.restore()

    def require_cache_hits(self, pick: Random) -> None:
        """Fail unless a hit was compared on each cached route. If the steps have had none, let guests read a post for that."""
        run = self.run
        if not run.cache.routes_without_hit:
            return
        run.steps.append(f"{len(run.steps) + 1:5} require_cache_hits")
        run.cache.before_step("require_cache_hits")
        if not self.club.living_posts:
            self._write_post(self.club.boards[0], pick, by=self._staff(pick))
        post = min(self.club.living_posts, key=lambda post: post.is_hidden)
        if post.is_hidden:
            post.is_hidden = not self._decide(post, "restore", pick, by_api=True)
        if self.club.site != EVERYBODY:
            self._change_site(EVERYBODY, pick)
        if post.board.readers != EVERYBODY:
            self._change_board(post.board, EVERYBODY, pick, by=self._staff(pick))
        run.cache.require_hits(routes.Visit(self.club, self._staff(pick), post))

    def found_club(self, pick: Random) -> None:
        """Begin with one member of staff, a few members, two polls, and for each audience a board with a viewed picture."""
        self.run.steps.append("    1 found_club")
        founder = self.join(self.run.board.must("invite", "--staff"), pick, is_staff=True)
        self.run.progress.wait_for_staff({founder.id})
        for name in ("create_board",) * BOARDS_MAX + ("invite",) * 3 + ("invite_from_list",):
            self.take(name, pick)
        self.run.steps.append(f"{len(self.run.steps) + 1:5} first posts")
        for board in self.club.boards[: len(AUDIENCES)]:
            self._write_post(board, pick, by=founder)
            self.run.observe()
            self._attach(pick, is_picture=True, to=self.club.posts[-1])
        for board, names_shown in zip(self.club.boards, (False, True), strict=False):
            self._write_post(board, pick, self._new_poll(pick, names_shown=names_shown), by=pick.choice(self._active()))
            self.run.observe()
        public, for_members = self.club.posts[:2]
        for address in GUEST_ADDRESSES * 2:
            self._open_as_guest(public, address, pick)
        for person in self._active()[:2] * 2:  # The first is their author.
            self._open(public, person, pick)
            self._open(for_members, person, pick)
        self.run.check_touched()
