"""The scenario of the long-run test: a club uses its board for 400 days, on a simulated wall clock that jumps ahead."""

import os
import signal
import subprocess
import time
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from functools import partial
from pathlib import Path

from board_cli.deployment.purge_record import History, Record
from board_cli.deployment.state import require_running
from board_cli.running.clients.groups import wait_for_groups
from board_cli.services import GROUPS
from running_board import EmbeddedBoard
from waiting import TIMEOUT_SECONDS, wait_until
from year import lifetimes
from year.agenda import TURN_SECONDS, Agenda, now
from year.clock import ShiftedClock
from year.club import DELETED_TEXT, Post
from year.curves import database
from year.lifetimes import DAY, HOUR, MINUTE, Expiring
from year.operating import NIGHTLY_KEPT, ZONE, Operator, operated_board

FIRST_DAY, DAYS = date(2027, 1, 4), 400
POWER_CUT = date(2027, 1, 7)
TURNED_OFF, TURNED_ON = date(2027, 2, 12), date(2027, 3, 15)
CLOCK_CHANGES = date(2027, 3, 28), date(2027, 10, 31)
SET_BACK = {date(2027, 5, 12): HOUR, date(2027, 6, 16): 5 * DAY}
# What is created on these days expires while the board is off, and across a change of the clocks.
LIFETIMES_BEGIN = TURNED_OFF - DAY, date(2027, 3, 27)
SPECIAL_DAYS = {FIRST_DAY, POWER_CUT, TURNED_ON, *SET_BACK, *LIFETIMES_BEGIN}
SPECIAL_DAYS |= {day - before * DAY for day in CLOCK_CHANGES for before in (0, 1)}
# A backup takes several seconds, so it is nightly only until the oldest ones are being deleted.
NIGHTLY_UNTIL = FIRST_DAY + (NIGHTLY_KEPT + 1) * DAY
DIGEST_HOUR = 8
POPULAR_DAYS = 7
# A purge takes twenty seconds, so it is daily, as by default, only until the power cut.
LATER_PURGES = 45 * DAY
PURGE_TIMEOUT_SECONDS = 400


def local(day: date, hour: int, minute: int = 0) -> datetime:
    return datetime(day.year, day.month, day.day, hour, minute, tzinfo=ZONE).astimezone(UTC)


def today() -> date:
    return datetime.now(ZONE).date()


@dataclass(frozen=True)
class Stretch:
    """The days of a run. The club meets on each day on which the board is on."""

    first_day: date = FIRST_DAY
    days: int = DAYS
    # After NIGHTLY_UNTIL, a backup follows every so many meetings, and those on special days.
    backup_meetings: int = 14

    def meetings(self) -> list[date]:
        days = [self.first_day + number * DAY for number in range(self.days)]
        return [day for day in days if not TURNED_OFF <= day < TURNED_ON]


def run(directory: Path, csv: Path, clock: ShiftedClock, stretch: Stretch) -> list[str]:
    """Return what did not happen as the manual says."""
    clock.set(local(stretch.first_day, 6))
    agenda = Agenda(clock)
    settings = _purging_every(LATER_PURGES) if stretch.first_day > POWER_CUT else {}
    settings |= {"BOARD_MODE": "club", "BOARD_SIGN_UP": "open", "BOARD_BACKUPS": str(directory / "backups")}
    with operated_board(directory, csv, agenda.wait, settings) as operator:
        Year(operator, agenda).plan(stretch)
        # The last meeting's digest comes on the next morning, before that day's meeting.
        agenda.run(local(stretch.first_day + stretch.days * DAY, DIGEST_HOUR))
        with agenda.noting_deviations():
            operator.check_health()
        for member in (operator.club.mailed_at_once, operator.club.mailed_daily):
            with agenda.noting_deviations():
                operator.club.check_each_post_was_mailed_once(member)
        backup = operator.back_up()
    if stretch.days == DAYS:
        with agenda.noting_deviations():
            _check_restore(directory / "restored", backup, len(operator.club.posts))
    return agenda.deviations


def _check_restore(data: Path, backup: Path, posts: int) -> None:
    board = EmbeddedBoard(data, brokers=1, environment={"BOARD_ZONE": ZONE.key})
    board.must("restore", str(backup))
    try:
        board.up()
        assert board.must("verify").endswith("no difference\n")
        with database(board, "article") as connection:
            assert connection.execute("SELECT count(*) FROM article").fetchone() == (posts,)
    finally:
        board.down()


class Year:
    """What happens on which day, and what the board must do then."""

    def __init__(self, operator: Operator, agenda: Agenda) -> None:
        self._operator, self._agenda, self._club, self._board = operator, agenda, operator.club, operator.board
        self._posts_by_day: dict[date, list[Post]] = defaultdict(list)
        self._purges = Record(self._board.layout.data)
        self._purge_interval = timedelta(seconds=self._purges.schedule().seconds)
        # Tells the Kafka clients of this process how to log in.
        require_running(self._board.layout.data)

    def plan(self, stretch: Stretch) -> None:
        def at(moment: datetime, action: Callable[[], object]) -> None:
            if moment > now():
                self._agenda.at(moment, action)

        for number, day in enumerate(stretch.meetings(), start=1):
            # A second after the digest, which therefore has yesterday's post and not today's.
            at(local(day, DIGEST_HOUR) + timedelta(seconds=1), self._meet)
            if day <= NIGHTLY_UNTIL or day in SPECIAL_DAYS or number % stretch.backup_meetings == 0:
                at(local(day + DAY, 4, 17), self._operator.expect_nightly_backup)
        for day in CLOCK_CHANGES:
            # The first and the last minutes of a day of 23 or 25 hours, and those beside them.
            for midnight in (local(day, 0), local(day + DAY, 0)):
                at(midnight - 15 * MINUTE, self._write)
                at(midnight, self._write)
        for day, amount in SET_BACK.items():
            at(local(day, DIGEST_HOUR, 30), partial(self._set_clock_back, amount))
        at(local(FIRST_DAY, 20), self._delete_a_text)
        at(local(POWER_CUT, 20), self._cut_power)
        at(local(TURNED_OFF, 12), self._turn_off_for_a_month)
        self._plan_purge(datetime.fromtimestamp(self._purges.schedule().first_start, UTC) + self._purge_interval)

    def _meet(self) -> None:
        began = now()
        post = self._write()
        self._operator.measure()
        if today() in LIFETIMES_BEGIN:
            for thing in lifetimes.create_all(self._club, post):
                with self._agenda.noting_deviations():
                    self._plan_expiry(thing, began, now())
        for day in (today() - DAY, today() - (POPULAR_DAYS - 1) * DAY):
            assert self._popular(day) == self._expected_popular(day), f"the popular list of {day}"
        too_old = self._board.ask("popular", "GET", "popular", date=str(today() - POPULAR_DAYS * DAY))
        assert too_old.status_code == 404, too_old.text

    def _write(self) -> Post:
        self._club.renew_sessions()
        post, day = self._club.use(), today()
        self._posts_by_day[day].append(post)
        self._plan_digest(post, local(day if now() < local(day, DIGEST_HOUR) else day + DAY, DIGEST_HOUR))
        self._club.wait_for_mail_about(post)
        self._agenda.wait(lambda: self._popular(day) == self._expected_popular(day), f"{post} in the popular list of {day}")
        assert not self._club.was_mailed(self._club.mailed_daily, post), f"too early: the digest with {post.title}"
        return post

    def _popular(self, day: date) -> set[tuple[str, int, int]]:
        items = self._board.made("popular", "GET", "popular", date=str(day))["items"]
        return {(item["article_id"], item["comment_count"], item["like_count"]) for item in items}

    def _expected_popular(self, day: date) -> set[tuple[str, int, int]]:
        return {(post.id, post.comments, post.likes) for post in self._posts_by_day[day]}

    def _plan_digest(self, post: Post, due: datetime) -> None:
        has_come = partial(self._club.was_mailed, self._club.mailed_daily, post)
        what = f"the digest with {post.title}"
        if today() in SPECIAL_DAYS:
            self._agenda.not_before(due, has_come, what)
        self._agenda.at(due, partial(self._agenda.wait, has_come, what))

    def _plan_expiry(self, thing: Expiring, earliest: datetime, latest: datetime) -> None:
        """The thing was created between these two times."""
        assert thing.exists(), f"{thing.name} was not created"
        what = f"the end of {thing.name}"
        self._agenda.not_before(earliest + thing.lifetime, lambda: not thing.exists(), what)
        self._agenda.at(
            latest + thing.lifetime + thing.delay + MINUTE, partial(self._agenda.wait, lambda: not thing.exists(), what)
        )

    def _plan_purge(self, due: datetime) -> None:
        """Expect the next purge at this time, instead of the one that was expected so far."""
        self._purge_due, last = due, self._purges.history().erased_until

        def has_begun() -> bool:
            return self._purge_due == due and self._purges.history() != History(erased_until=last)

        def expect() -> None:
            if self._purge_due == due:
                self._wait_for_purge(last)

        self._agenda.not_before(due, has_begun, "the purge")
        self._agenda.at(due, expect)

    def _wait_for_purge(self, last: float) -> None:
        def has_ended() -> bool:
            history = self._purges.history()
            assert self._purges.is_running() or history != self._purges.history() or not history.failures, history.problem
            return history.erased_until not in (0, last)

        self._agenda.wait(has_ended, "the purge", PURGE_TIMEOUT_SECONDS)
        self._plan_purge(datetime.fromtimestamp(self._purges.history().erased_until, UTC) + self._purge_interval)
        assert not (left := self._files_with_deleted_texts()), f"a deleted text is still in {left}"

    def _delete_a_text(self) -> None:
        writer = self._club.writers[0]
        writer.send(f"/c/{writer.comment(self._club.posts[-1].id, DELETED_TEXT)}/delete")
        assert self._files_with_deleted_texts()

    def _files_with_deleted_texts(self) -> str:
        command = ["grep", "-rlaF", DELETED_TEXT, self._board.layout.data]
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout

    def _cut_power(self) -> None:
        """All processes die, and the machine comes back with a clock that is three hours behind."""
        self._write()
        pids = [self._board.supervisor_pid(), *(process["pid"] for process in self._board.processes().values())]
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        wait_until(lambda: not any(map(_is_alive, pids)), "the end of the board's processes")
        self._agenda.clock.set(now() - 3 * HOUR)
        self._purge_interval = LATER_PURGES
        self._board.environment |= _purging_every(LATER_PURGES)
        self._board.up()
        self._plan_purge(datetime.fromtimestamp(self._purges.history().erased_until, UTC) + LATER_PURGES)
        self._write()

    def _turn_off_for_a_month(self) -> None:
        self._delete_a_text()
        self._board.down()
        self._agenda.clock.set(local(TURNED_ON, 6))
        self._board.up()
        # A purge that was missed runs a minute after the start, and the hourly sweeps come to what has expired.
        last = self._purges.history().erased_until
        self._agenda.clock.set(now() + HOUR)
        self._wait_for_purge(last)
        self._operator.check_health()

    def _set_clock_back(self, amount: timedelta) -> None:
        """People can read, edit and delete, and are told to post later. Once the clock has caught up, all is as before."""
        post, noting = self._write(), self._agenda.noting_deviations
        self._delete_a_text()
        right, last_purge = now(), self._purges.history().erased_until
        self._agenda.clock.set(right - amount)
        if last_purge > now().timestamp():
            # The last purge seems to lie in the future, so the next one is due at once.
            with noting():
                self._wait_for_purge(last_purge)
        with noting():
            assert post.title in post.author.get(f"/a/{post.id}")
            draft = {"board_id": "1", "title": "Too early", "content": "The id would be out of order."}
            refusal = self._board.ask("article", "POST", "articles", draft, headers=post.author.token())
            assert refusal.status_code == 503, refusal.text
            log = self._board.layout.paths.log_directory / "article.log"
            wait_until(lambda: "the clock went back" in log.read_text(), "the cause in the log")
        # Longer than a consumer's session, which ends if its client sleeps until a time of the wall clock.
        time.sleep(3 * TURN_SECONDS)
        with noting():
            # An edit needs no new id, so its event must flow.
            token, path = post.author.token(), f"articles/{post.id}"
            edit = self._board.ask("article", "PATCH", path, {"content": "Set back"}, headers=token)
            assert edit.ok, edit.text
            self._agenda.wait(lambda: "Set back" in self._board.ask("read-view", "GET", path).text, "the edit")
            assert wait_for_groups(self._board.bootstrap_servers, GROUPS, TIMEOUT_SECONDS) == []
            self._board.must("status")
        self._agenda.clock.set(right + 10 * MINUTE)
        self._write()
        # Before that, `verify` would rightly miss the popular lists and notifications that expired at the later time.
        self._operator.check_health()


def _purging_every(interval: timedelta) -> dict[str, str]:
    return {"BOARD_PURGE_SECONDS": str(int(interval.total_seconds()))}


def _is_alive(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False
