"""One run of the model-based test: a real board, its model, the people's browsers, and the schedule of the checks."""

import copy
import email
import email.policy
import json
import re
import shutil
import subprocess
import time
from collections import Counter, defaultdict
from collections.abc import Iterator, Set
from contextlib import contextmanager, nullcontext, suppress
from itertools import count
from pathlib import Path
from random import Random
from typing import Any

from board_cli.services import SERVICES
from board_routes import list_routes
from mail_server import MailServer, text_of
from model import facts, routes
from model.browser import Browser, Connections, Response
from model.cache import CacheChecks
from model.checks import GRACE_SECONDS, RETRY_SECONDS, Checks, Difference
from model.club import Club, Comment, Person, Post, Report
from model.notifications import Notifications
from model.progress import Progress
from model.routes import Visit
from model.streams import Streams
from running_board import EmbeddedBoard
from waiting import wait_until

PASSWORD = "outbox before broker"
# After at most so many steps the run waits for the events and checks what was touched.
STEPS_PER_CHECK_MAX = 40
# The shares of these checks that also wait for the mail, and that read every route.
CHECKS_WITH_MAIL, CHECKS_WITH_SWEEP = 0.1, 0.04
STEPS_PER_PROGRESS_LINE = 100
READS_PER_TEXT = 4
DELETED_POSTS_KEPT = 8
# A token lasts an hour.
TOKEN_SECONDS = 1800
SAMPLED = sorted({*routes.LISTS, *routes.SHOWING, *facts.COMPARED} - routes.UPLOADS)
# A request to a page is its path and its fields. One to the REST API is its service, method, path and body.
Form, Call = tuple[str, dict[str, str]], tuple[str, str, str, dict[str, Any] | None]


class Run:
    def __init__(
        self, board: EmbeddedBoard, mail: MailServer, directory: Path, seed: int, *, races: bool, cache_once_in: Set[str] | None
    ) -> None:
        """Without `races`, each step waits for its events. `cache_once_in` limits the checks of the cache (`CacheChecks`)."""
        self.board, self._mail, self._backup_file = board, mail, directory / "backup.zip"
        self.connections, self.progress = Connections(board.urls), Progress(board)
        self.checks = Checks(Notifications(Club()), self.browser_of)
        self.cache = CacheChecks(board, self.connections, self.browser_of, seed, cache_once_in)
        self.streams = Streams(board.urls["web"], self.checks, self.browser_of)
        self.served_routes = {routes.pattern_of(*route) for route in list_routes(board.layout) if route[1] not in routes.NOT_READ}
        self.steps: list[str] = []
        self.counts = Counter[str]()
        self.compared_viewer_counts = Counter[int]()
        self._seconds: dict[str, float] = defaultdict(float)
        self._seed, self._races, self._began, self._next_check = seed, races, time.monotonic(), 0
        # Whether texts or rights have changed since the events last arrived.
        self.is_changing = False
        self._rights_changed_at = 0.0
        # By name, the open reports that a member of staff may have marked as read.
        self.old_reports: dict[str, list[Report]] = {}
        self._browsers: dict[str, Browser] = {}
        self._touched: dict[Post | Comment, None] = {}
        self._sample, self._numbers = Random(f"checks {seed}"), count(1)
        self._backup: Notifications | None = None

    @property
    def notifications(self) -> Notifications:
        return self.checks.notifications

    @property
    def club(self) -> Club:
        return self.notifications.club

    def number(self) -> int:
        return next(self._numbers)

    def marker(self, kind: str) -> str:
        marker = f"zq{kind}{self.number()}qz"
        self.checks.markers.add(marker)
        return marker

    def browser_of(self, person: Person) -> Browser:
        browser = self._browsers.setdefault(person.key, Browser(self.connections))
        if person.is_active and time.monotonic() - browser.token_made_at > TOKEN_SECONDS and browser.token:
            self.get_token(person)
        return browser

    @staticmethod
    def credentials(person: Person) -> dict[str, str]:
        """With a second factor, this uses up a recovery code. The app would give only one code in 30 seconds."""
        code = {"code": person.recovery_codes.pop()} if person.recovery_codes else {}
        return {"name": person.name, "password": PASSWORD, **code}

    def get_token(self, person: Person) -> None:
        browser = self._browsers[person.key]
        self.cache.former_token = browser.token or self.cache.former_token
        browser.token, browser.token_made_at = "", time.monotonic()
        made = browser.call("web", "POST", "tokens", self.credentials(person))
        assert made.status == 201, made
        browser.token, person.id = made.json()["token"], made.json()["id"]

    def log_in(self, person: Person) -> None:
        if person.key in self._browsers:
            self.cache.former_token = self._browsers[person.key].token
        browser = self._browsers[person.key] = Browser(self.connections)
        response = browser.submit("/login", **self.credentials(person))
        assert response.status == 303, response
        self.get_token(person)

    def mailed_link(self, address: str, path: str) -> str:
        """Wait for the mail with a link to `path`, and take it out of the mailbox."""
        links: list[str] = []

        def has_arrived() -> bool:
            for raw in list(self._mail.received):
                message = email.message_from_bytes(raw, policy=email.policy.default)
                if address in message["To"] and (found := re.findall(rf"{path}\S+", text_of(message))):
                    self._mail.received.remove(raw)
                    links.extend(found)
                    return True
            return False

        wait_until(has_arrived, f"a link to {path} for {address}")
        return links[0]

    def log(self, line: str) -> None:
        self.steps[-1] += f"\n      {line}"

    def attempt(
        self,
        person: Person,
        form: Form | None = None,
        call: Call | None = None,
        *,
        is_allowed: bool = True,
        pick: Random | None = None,
    ) -> Response | None:
        """Do something on a page or through the REST API, and return the response. Return None if it is rightly refused."""
        # A session ends at once, but a token only within seconds.
        has_token = person.is_active or not person.id
        if form is not None and (call is None or not has_token or pick is None or pick.random() < 0.5):
            call = None
        key, browser = f"00000000-0000-4000-8000-{self.number():012}", self.browser_of(person)
        with self.cache.around_write(self.club, person, str(call or form)) if is_allowed else nullcontext():
            while True:
                began = time.monotonic()
                if call is not None:
                    response = browser.call(*call, Idempotency_Key=key)
                else:
                    assert form is not None
                    response = browser.submit(form[0], **form[1], key=key)
                # A service may not have heard yet of a right that was just given.
                if not (is_allowed and response.is_refusal and began < self._rights_changed_at + GRACE_SECONDS):
                    break
                time.sleep(RETRY_SECONDS)
            self.log(f"{person.name}: {call or form} -> {response.status} {response.location}")
        is_done = not response.is_refusal or (is_allowed and response.is_repeat and response.status in (404, 410))
        assert is_done == is_allowed, f"the model {'allows' if is_allowed else 'forbids'} this, but the response is {response}"
        if is_allowed:
            return response
        # A refused form comes back with what was typed into it.
        found = self.checks.markers_in(response.whole) - self.checks.markers_in(str(call or form))
        with suppress(Difference):
            self.checks.require_no_leak(person, found, "the refusal", began)
        return None

    def touch(self, *texts: Post | Comment) -> None:
        self.is_changing = True
        self._touched |= dict.fromkeys(texts)

    def rights_changed(self, *texts: Post | Comment) -> None:
        """Without texts, the change concerns any of them."""
        self._rights_changed_at = time.monotonic()
        living = [text for text in self.club.texts() if not text.post.is_deleted]
        self.touch(*(texts or self._sample.sample(living, min(3, len(living)))))

    def after_step(self) -> None:
        self.observe()
        if len(self.steps) % STEPS_PER_PROGRESS_LINE == 0:
            print(self.progress_line(), flush=True)
        if not self._races:
            self.wait_for_events()
        self.cache.after_step()
        if len(self.steps) >= self._next_check:
            self._next_check, draw = len(self.steps) + self._sample.randint(1, STEPS_PER_CHECK_MAX), self._sample.random()
            with self.timed("checks"):
                if draw < CHECKS_WITH_SWEEP:
                    self.sweep()
                    return
                self.check_touched()
                if draw < CHECKS_WITH_SWEEP + CHECKS_WITH_MAIL:
                    self.wait_for_mail()

    @contextmanager
    def timed(self, name: str) -> Iterator[None]:
        began = time.monotonic()
        yield
        self._seconds[name] += time.monotonic() - began

    def progress_line(self) -> str:
        traffic = f"{self.connections.requests} requests ({self.connections.unavailable} repeated after a 503)"
        seconds = time.monotonic() - self._began
        return f"seed {self._seed}: {len(self.steps)} steps, {traffic} and {self.checks.mails} mails in {seconds:.0f} s"

    def summary(self) -> str:
        kinds = [f"{name} {count} ({self._seconds[name]:.0f} s)" for name, count in self.counts.most_common()]
        lines = [f"{self.progress_line()}, {self._seconds['checks']:.0f} s of them in checks", ", ".join(kinds)]
        viewers = f"How often each number of viewers was compared: {dict(sorted(self.compared_viewer_counts.items()))}"
        return "\n".join([*lines, self.cache.summary(), self.streams.summary(), viewers])

    def observe(self) -> None:
        """Call it after each change of the model."""
        self.notifications.after_step()
        self.checks.after_step()
        self.streams.after_step()

    def wait_for_events(self) -> None:
        self.observe()
        self.progress.wait_for_events()
        self.notifications.events_have_arrived()
        self.streams.after_step()  # A stream may have ended during the wait.
        self.streams.events_have_arrived()
        self.checks.events_have_arrived()
        self.cache.events_have_arrived()
        self.is_changing = False

    def wait_for_mail(self) -> None:
        self.wait_for_events()
        self.progress.wait_for_mail()
        while self._mail.received:
            self.checks.check_mail(self._mail.received.pop(0))
        self.checks.check_nothing_is_unmailed()
        self.notifications.mail_has_arrived()
        self.checks.mail_has_arrived()
        self._mail.texts.clear()

    def check_touched(self) -> None:
        """Read each touched text in a few ways, as readers who may and who may not read it."""
        self.wait_for_events()
        self._check_ranking()
        club, sample = self.club, self._sample
        for text in self._touched:
            groups = [[person for person in club.readers if club.may_read(person, text) == may] for may in (True, False)]
            for route in sample.sample(SAMPLED, READS_PER_TEXT):
                self.checks.check_route(route, Visit(club, sample.choice(sample.choice([*filter(None, groups)])), text))
            for route in sorted(routes.UPLOADS):
                if text.upload and Visit(club, club.guest, text).address(route).startswith(text.upload.url):
                    for reader in club.readers:
                        self.checks.check_route(route, Visit(club, reader, text))
        for post in dict.fromkeys(text.post for text in self._touched):
            self._check_post(post)
        self._touched.clear()
        self.streams.check_changes()
        active = [person for person in club.people if person.is_active]
        for person in sample.sample(active, min(2, len(active))):
            self.checks.check_notifications(person)

    def _check_ranking(self) -> None:
        """Staff see the counts of every ranked post."""
        if posts := self.club.living_posts:
            visit = Visit(self.club, next(person for person in self.club.people if person.acts_as_staff), posts[0])
            self.checks.check_route(facts.RANKING, visit)
            self.compared_viewer_counts.update(post.viewer_count for post in routes.LISTS[facts.RANKING].allowed(visit))

    def _check_post(self, post: Post) -> None:
        """Read what a sample would seldom meet: the search as somebody who is shut out, the counts, and the poll."""
        club, sample = self.club, self._sample
        # The others are refused before a service looks at the post.
        admitted = [person for person in club.readers if person.belongs_to(club.site) and (person.is_active or not person.id)]
        inside = [person for person in admitted if club.is_listed_for(person, post)] or admitted
        outside = [person for person in admitted if not club.is_listed_for(person, post)] or admitted
        reads = [(route, sample.choice(outside)) for route in ("search /v1/search", sample.choice(sorted(facts.OF_COMMENTS)))]
        reads += [(route, sample.choice(inside)) for route in facts.OF_COMMENTS if post.comments]
        reads += [(route, sample.choice(inside)) for route in facts.OF_LIKES if post.likes]
        if post.poll:
            staff = [person for person in admitted if person.is_staff]
            reads += [(facts.POLL, sample.choice(inside)), (facts.POLL, sample.choice(outside))]
            reads += [("web /a/{article_id}", sample.choice(inside)), (routes.ATTENDANCE, sample.choice([post.writer, *staff]))]
            if post.poll.votes and not post.poll.names_shown:
                reads += [(route, sample.choice(staff)) for route in sorted(routes.ABOUT_ONE_POST)]
        for route, reader in reads:
            self.checks.check_route(route, Visit(club, reader, post))

    def sweep(self) -> None:
        """Read every route, the lists as every reader, and everybody's notifications and mail."""
        self.check_touched()
        club, sample = self.club, self._sample
        # Deleted posts pile up until a purge, and must not crowd out the others.
        deleted = [post for post in club.posts if post.is_deleted]
        posts = club.living_posts + sample.sample(deleted, min(2, len(deleted)))
        if texts := [text for post in posts for text in (post, *post.comments)]:
            for route in sorted({*routes.CHECKED, *self.served_routes}):
                for reader in club.readers if route in routes.LISTS else [sample.choice(club.readers)]:
                    self.checks.check_route(route, Visit(club, reader, sample.choice(texts)))
        self.wait_for_mail()
        for person in (person for person in club.people if person.is_active):
            self.checks.check_notifications(person)
            if person.is_staff:
                new = [report for report in club.reports if report not in self.old_reports.get(person.key, [])]
                self.checks.check_report_notifications(person, len(new))
        self._drop_history()

    def _drop_history(self) -> None:
        """Keep the model small. The markers of dropped texts stay known, so they are leaks wherever they appear."""
        club = self.club
        for post in [post for post in club.posts if post.is_deleted and not post.living_comments][:-DELETED_POSTS_KEPT]:
            self.notifications.forget(post)
            self.checks.markers -= post.reasons.keys()
        gone = [person for person in club.people if person.has_left][:-1]
        club.people = [person for person in club.people if person not in gone]

    def _wait_for_viewers(self) -> None:
        self.progress.wait_for_viewers({int(post.id): post.viewer_count for post in self.club.living_posts})

    def kill(self, name: str) -> None:
        if name in ("web", "valkey"):
            self._wait_for_viewers()
        if name == "web worker":
            # A mail that it is sending would be tried again after two minutes, and might arrive twice.
            self.wait_for_mail()
        pid = self.board.pid(name)
        self.board.kill(name)
        wait_until(lambda: self.board.processes()[name]["pid"] not in (None, pid), f"a new process {name}")
        self.board.wait_ready()
        self.connections.close()

    def rebuild(self, name: str) -> None:
        layout, service = self.board.layout, SERVICES[name]
        done = subprocess.run(
            layout.manage("rebuild"), cwd=service.directory, env=layout.service_env(service), capture_output=True, check=False
        )
        assert done.returncode == 0, done.stderr.decode()

    def import_lines(self, slug: str, messages: list[dict[str, str]]) -> str:
        """Import the messages as JSON Lines, and return the command's output."""
        file = self._backup_file.with_name("archive.jsonl")
        file.write_text("\n".join(map(json.dumps, messages)))
        return self.board.must("import", "--board", slug, str(file))

    def purge(self) -> None:
        self.board.must("purge")
        self.club.purge()
        self.checks.check_erased(self.board.layout.data)

    @property
    def has_backup(self) -> bool:
        return self._backup is not None

    def back_up(self) -> None:
        self._wait_for_viewers()
        self.wait_for_mail()
        self._backup_file.unlink(missing_ok=True)
        self.board.must("backup", str(self._backup_file))
        self._backup = copy.deepcopy(self.notifications)
        self._mailed_before_backup = self.checks.times_mailed.copy()

    def restore(self) -> None:
        """The board and its model go back to the backup, so whatever was written since then is a leak."""
        assert self._backup is not None
        self.wait_for_mail()
        self.streams.close()
        self.board.down()
        self.connections.close()
        shutil.rmtree(self.board.layout.data)
        self.board.must("restore", str(self._backup_file))
        self.board.up()
        self.checks.notifications, self._backup, self.progress = self._backup, None, Progress(self.board)
        # The restored board cannot know of later mails, so it may send one again that was still held at the backup.
        self.checks.times_mailed = self._mailed_before_backup
        self.checks.markers.update(*(post.reasons for post in self.club.posts))
        self._browsers.clear()
        self._touched.clear()
        for post in self.club.posts:
            post.known_viewers.clear()
        for person in self.club.people:
            self.old_reports[person.key] = list(self.club.reports)
            person.exported.clear()
            for notification in person.notifications.values():
                notification.is_mail_held = False
            if person.is_active:
                self.log_in(person)
        self.sweep()
