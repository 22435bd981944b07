"""The steps of the model-based test: each action of a member or operator is applied to both the real board and its model.

A step picks its people and texts with the random generator that it is given.
"""

import io
import re
import time
from collections.abc import Callable, Iterable, Sequence
from random import Random
from typing import TypeVar
from urllib.parse import unquote

from board_cli.services import SERVICES
from model import routes
from model.browser import Response
from model.checks import eventually, expect
from model.club import AUDIENCES, EVERYBODY, MEMBERS, Board, Club, Comment, Person, Post, Report, Upload
from model.notifications import DECISION
from model.run import PASSWORD, Run
from PIL import Image
from urllib3 import encode_multipart_formdata

T = TypeVar("T")
Step = Callable[["Steps", Random], None]
# So few that each list fits on its first page, and that the ten popular posts are all posts.
POSTS_MAX, COMMENTS_MAX, PEOPLE_MAX, BOARDS_MAX, REPORTS_MAX, STAFF_MAX = 10, 8, 7, 4, 6, 2
# The board's limits.
PINS_MAX, REPORTS_PER_MEMBER = 5, 30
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
        try:
            with run.timed(name):
                STEPS[name][0](self, pick)
        except NothingToDo:
            run.steps.pop()
            return
        self._delete_abandoned_posts(pick)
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
        run, board = self.run, choose(pick, self.club.boards)
        if len(self.club.living_posts) >= POSTS_MAX:
            raise NothingToDo
        writer, is_allowed = self._actor(pick, lambda person: self.club.may_post(person, board))
        # Search splits a word at its digits.
        topic = "topic" + str(run.number()).translate(str.maketrans("0123456789", "bcfhjkmpqx"))
        texts = {"title": run.marker("title"), "content": run.marker("post")}
        post = Post(writer=writer, board=board, topic=topic, mentioned=self._mention(pick), day=routes.today(), **texts)
        texts["content"] = self._typed(post.content, topic, post.mentioned, None)
        form = f"/b/{board.slug}/new", texts | {"board": board.slug}
        call = "article", "POST", "articles", texts | {"board_id": board.id}
        if response := run.attempt(writer, form, call, is_allowed=is_allowed, pick=pick):
            post.id, post.day = id_in(response), post.day if post.day == routes.today() else None
            self.club.posts.append(post)
            run.checks.post_ids.add(post.id)
            run.notifications.posted(post)
            run.touch(post)

    @step(weight=10)
    def write_comment(self, pick: Random) -> None:
        self._write_comment(self._post(pick), None, pick)

    @step(weight=8)
    def reply(self, pick: Random) -> None:
        parent = self._comment(pick)
        self._write_comment(parent.post, parent, pick)

    def _write_comment(self, post: Post, parent: Comment | None, pick: Random) -> None:
        if len(post.comments) >= COMMENTS_MAX:
            raise NothingToDo
        run, takes_replies = self.run, not (parent and parent.is_hidden)
        writer, is_allowed = self._actor(pick, lambda person: takes_replies and self.club.may_comment(person, post))
        comment = Comment(writer=writer, post=post, parent=parent, content=run.marker("comment"), mentioned=self._mention(pick))
        fields = {"content": self._typed(comment.content, post.topic, comment.mentioned, None)}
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

    @step(weight=2)
    def attach_file(self, pick: Random) -> None:
        self._attach(pick, is_picture=False)

    @step(weight=0.5)
    def attach_picture(self, pick: Random) -> None:
        self._attach(pick, is_picture=True)

    def _attach(self, pick: Random, *, is_picture: bool) -> None:
        text = choose(pick, [text for text in self.club.texts() if text.content and self.club.may_edit(text.writer, text)])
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
        fields = texts | {"content": self._typed(texts["content"], text.post.topic, mentioned, upload)}
        page, service = (f"/a/{text.id}/edit", "article") if is_post else (f"/c/{text.id}/edit", "comment")
        form, call = None, (service, "PATCH", f"{service}s/{text.id}", fields)
        if not person.is_active or pick.random() < 0.5:
            version = run.browser_of(person).read("web", page).hidden_fields().get("version", "1")
            form, call = (page, fields | {"version": version}), None
        if run.attempt(person, form, call, is_allowed=is_allowed):
            if call and upload and upload is not text.upload:
                self.club.unnoticed_uploads.add(upload.marker)
            former, text.mentioned, text.upload = text.mentioned, mentioned, upload
            vars(text).update(texts)
            if mentioned is not former:
                run.notifications.mention_changed(text, former)
            run.touch(text)

    @step(weight=4)
    def delete_post(self, pick: Random) -> None:
        post = self._post(pick)
        person, is_allowed = self._actor(pick, lambda person: self.club.is_writer_or_staff(person, post))
        on_page = self._delete(post, person, pick, is_allowed=is_allowed)
        if is_allowed and on_page and person is post.writer:
            former = post.mentioned
            post.withdraw()
            self.run.notifications.mention_changed(post, former)
        elif is_allowed:
            post.is_deleted = True

    @step(weight=3)
    def delete_comment(self, pick: Random) -> None:
        comment = self._comment(pick)
        person, is_allowed = self._actor(pick, lambda person: self.club.is_writer_or_staff(person, comment))
        self._delete(comment, person, pick, is_allowed=is_allowed)
        comment.is_deleted = is_allowed

    def _delete(self, text: Post | Comment, person: Person, pick: Random, *, is_allowed: bool) -> bool:
        """Return whether it was done on the page. Writers delete what they cannot read any more through the REST API."""
        page, service = ("a", "article") if isinstance(text, Post) else ("c", "comment")
        on_page = not person.is_active or (self.club.may_read(person, text) and pick.random() < 0.5)
        reason = self.run.marker("reason")
        form = (f"/{page}/{text.id}/delete", {"reason": reason}) if on_page else None
        call = None if on_page else (service, "DELETE", f"{service}s/{text.id}?reason={reason}", None)
        if self.run.attempt(person, form, call, is_allowed=is_allowed) and person is not text.writer:
            self.run.notifications.decided(text, person, reason)
            self._reports_close(text, person)
        self.run.touch(text)
        return on_page

    def _reports_close(self, text: Post | Comment, staff: Person) -> None:
        """After a decision through the REST API, web's worker closes them a moment later."""
        notes = {report.note for report in self.club.reports if report.text is text}

        def check() -> None:
            queue = self.run.browser_of(staff).read("web", "/mod").whole
            expect(not notes & self.run.checks.markers_in(queue), f"the reports {notes} are still open")

        if notes:
            eventually(check)
        self.club.close_reports(text)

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
        self.run.attempt(person, (f"/a/{post.id}/save", {"saved": str(int(post not in person.saved))}))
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
        self.run.attempt(person, (f"/u/{other.name}/block", {"blocked": str(int(not blocked))}))
        person.blocked ^= {other}
        if blocked:
            self.run.notifications.mark_read(person, lambda found: found.actor is other, is_sure=False)
        self.run.touch(*(post for post in self.club.living_posts[-3:] if post.writer is other))

    @step(weight=4)
    def open_post(self, pick: Random) -> None:
        """The page marks what it shows as read, unless it has not heard of the notification yet."""
        post = self._post(pick)
        person = choose(pick, [person for person in self._active() if self.club.may_read(person, post)])
        response = self.run.browser_of(person).request("web", "GET", f"/a/{post.id}")
        person.opened.add(post)
        self.run.log(f"{person.name} opens {post.id} -> {response.status}")
        self.run.notifications.mark_read(
            person, lambda found: found.text.post is post and found.key[0] != DECISION, is_sure=False
        )

    @step(weight=2)
    def mark_all_read(self, pick: Random) -> None:
        run, person = self.run, choose(pick, self._active())
        if pick.random() < 0.3:
            run.wait_for_events()
        run.attempt(person, call=("notification", "POST", "notifications/read", {}))
        run.notifications.mark_read(person, lambda found: True, is_sure=not run.is_changing)
        run.old_reports[person.name] = list(self.club.reports)

    @step(weight=1)
    def choose_mail(self, pick: Random) -> None:
        person = choose(pick, self._active())
        person.is_subscribed = pick.random() < 0.8
        self.run.attempt(
            person, ("/settings/mail", {"frequency": "at_once" if person.is_subscribed else "never", "language": "en"})
        )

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
        body, content_type = encode_multipart_formdata(fields | {"picture": ("me.png", file.getvalue())})
        response = browser.request("web", "POST", "/settings/profile", body, Content_Type=content_type)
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
        if self.run.attempt(person, (f"/report/{kind}/{text.id}", {"reason": "other", "note": note}), is_allowed=is_allowed):
            person.reports_sent += 1
            reports.append(Report(person, text, note, text.content))
            self.club.kept_for_staff |= text.markers

    # What staff decide about texts.

    def _decide(self, text: Post | Comment, action: str, pick: Random, board: Board | None = None) -> bool:
        """Return whether it was done."""
        run, reason, kind = self.run, self.run.marker("reason"), "article" if isinstance(text, Post) else "comment"
        person, is_allowed = self._actor(pick, lambda person: person.is_staff)
        state = DECIDED_STATES[action.removeprefix("un")]
        path, form, call = f"{kind}s/{text.id}/{state}", None, None
        if not person.is_active or pick.random() < 0.5:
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

    @step(weight=4)
    def show_again(self, pick: Random) -> None:
        text = choose(pick, [text for text in self.club.texts() if text.is_hidden and not text.post.is_deleted])
        if self._decide(text, "restore", pick):
            text.is_hidden = False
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
        response = self.run.attempt(self._staff(pick), call=("article", "POST", "boards", body))
        assert response is not None
        self.club.boards.append(Board(response.json()["id"], body["slug"], name, readers))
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
        fields = {"name_en": board.name, "reading": readers, "listed": "on"} | ({"staff_only": "on"} if only_staff_write else {})
        call = "article", "PATCH", f"boards/{board.id}", {"reading": readers, "staff_only": only_staff_write}
        if self.run.attempt(person, (f"/mod/boards/{board.slug}", fields), call, is_allowed=is_allowed, pick=pick):
            board.readers, board.only_staff_write = readers, only_staff_write
            self.run.rights_changed(*(post for post in self.club.living_posts if post.board is board))

    @step(weight=1)
    def change_site(self, pick: Random) -> None:
        self._change_site(MEMBERS if self.club.site == EVERYBODY and pick.random() < 0.6 else EVERYBODY, pick)

    def _change_site(self, readers: str, pick: Random) -> None:
        call = "article", "PUT", "reading", {"site": readers}
        self.run.attempt(self._staff(pick), ("/mod/reading", {"reading": readers}), call, pick=pick)
        self.club.site = readers
        self.run.rights_changed()

    @step(weight=2)
    def invite(self, pick: Random) -> None:
        if len(self.club.members) >= PEOPLE_MAX:
            raise NothingToDo
        note = self.run.marker("invitation")
        response = self.run.attempt(self._staff(pick), ("/mod/sign-up/invitations", {"note": note, "days": "1"}))
        assert response is not None
        self.club.kept_for_staff.add(note)
        self.join(response.text).invitation_note = note

    def join(self, invitation: str, *, is_staff: bool = False) -> Person:
        """Sign up with the link in `invitation`, and ask for mail."""
        run = self.run
        person = Person(f"member{run.number()}", address=run.marker("address"), is_staff=is_staff, is_subscribed=True)
        account = {"name": person.name, "password": PASSWORD, "email": f"{person.address}@example.org"}
        run.attempt(person, ("/signup", account), is_allowed=False)
        run.attempt(person, ("/signup", account | {"invitation": unquote(re.findall(r"invitation=([^\s\"<&]+)", invitation)[0])}))
        run.get_token(person)
        run.attempt(person, ("/settings/mail", {"frequency": "at_once", "language": "en"}))
        run.attempt(person, (run.confirmation_link(person), {}))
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

    def found_club(self, pick: Random) -> None:
        """Begin with one member of staff, a few members and posts, and a board for each audience."""
        self.run.steps.append("    1 found_club")
        founder = self.join(self.run.board.must("invite", "--staff"), is_staff=True)
        self.run.progress.wait_for_staff({founder.id})
        for name in ("create_board",) * BOARDS_MAX + ("invite",) * 4 + ("write_post",) * 5:
            self.take(name, pick)
