"""`./board verify`: compare the projections with the owning services, the event log and the load's ledger.

A projection is a read model built from Kafka events, such as read-view's; an owning service has the original data. The ledger is
the file of acknowledged writes ("promises") that `./board load` keeps. The checks use none of the projections' own code:
1. the owning services have every acknowledged write of the ledger
2. read-view shows the owning services' data from the projection, article by article and list by list
3. the log is complete, and the counts in its newest events equal those of the owning services
4. the popular lists equal those computed from the log, read again from its beginning; only `popular.scoring` is shared
5. the search index has the owning services' articles and comments, and finds them
6. each member has one notification for every cause (an event that should notify them) in the log, and no others
7. the storage of uploads has the files of every picture

A service that reports a delay is waited for. If it still does at the timeout, the command fails and names the delay.
"""

import argparse
import json
import time
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass
from http import HTTPStatus

from rich.progress import Progress

from board_cli.deployment.current import deployment
from board_cli.deployment.layout import Layout
from board_cli.deployment.membership import BROKERS
from board_cli.deployment.state import require_running
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.clients.api import Board, NoResponse, Refused
from board_cli.running.clients.people import tokens_of, who_has_left
from board_cli.sample.ledger import read_ledgers
from board_cli.terminal import Terminal, working
from board_cli.upkeep import republishing, uploads
from board_cli.verify import (
    Differences,
    LogView,
    OwnerData,
    compare_ledger,
    compare_popular,
    compare_search,
    compare_views,
    read_log,
)
from board_cli.verify.catching_up import WRITING_CONTINUES, has_grown, known_positions, wait_until_caught_up
from board_cli.verify.delays import Delayed, is_read_view_complete, notifications_of, wait_for_notifications, wait_for_projections
from board_cli.verify.log_view import UnreadableLog
from board_cli.verify.notifications import compare_notifications, people_in

# Events that still wait in an outbox look like differences. So differences count only once the log has not grown for this long,
# which is longer than an outbox relay waits to take over from a killed one (8 s).
QUIET_SECONDS = 12.0
POLL_SECONDS = 0.5
DIFFERENCES_SHOWN_MAX = 50
TOKENS_AT_ONCE = 5000  # User ids are passed as the arguments of one command, which limits their number.


@dataclass
class Findings:
    """The result of one comparison pass. `complete` is whether read-view's projection was still complete at its end."""

    differences: Differences
    owners: OwnerData
    log: LogView
    promises: int
    complete: bool = True
    is_log_growing: bool = False  # The differences may then be only events in flight.


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    terminal = Terminal()
    action = "forget" if arguments.forget_lost_files else "missing"  # Both list the missing files; "forget" drops their pictures.
    try:
        with uploads.started(layout, deployment().bucket(layout), action) as file_checker:
            with working("comparing"):
                findings = _compare_when_quiet(layout, terminal, arguments.timeout)
            with working("checking the uploads"):
                missing = json.loads(file_checker.line())
    except Delayed as delay:
        advice = f"see {PROGRAM} status, or give a longer --timeout"
        raise CliError(f"verification could not be completed within {arguments.timeout:g} s: {delay}; {advice}") from delay
    except (Refused, NoResponse) as error:
        raise CliError(f"verification could not be completed: {error}") from error
    if arguments.forget_lost_files:
        terminal.say(f"removed the pictures of {len(missing)} missing files")
    elif missing:
        findings.differences.texts += [f"uploads, the file {name} is missing" for name in missing]
        terminal.say(f"files are missing; {uploads.LOSS_REMEDY}")
    if layout.services_off:
        terminal.say(f"not compared, because they are off: {', '.join(layout.services_off)}")
    _print(terminal, findings)
    return 1 if findings.differences.texts else 0


def _compare_when_quiet(layout: Layout, terminal: Terminal, timeout_seconds: float) -> Findings:
    """Compare until nothing differs, or the log has stopped growing. Raises Delayed if a delay lasts for the timeout.

    The first pass with differences is kept until the log grows, and is reported even if later passes find none. The reason is
    that read-view repairs missing data when it is requested, so the comparison itself can hide a real difference.
    """
    deadline = time.monotonic() + timeout_seconds  # It limits the repetitions only, and never cuts a pass short.
    event_count, grew_at = -1, 0.0
    first_mismatch: Findings | None = None
    while True:
        try:
            findings = _compare_unless_delayed(layout, terminal, timeout_seconds)
        except Delayed:
            if time.monotonic() <= deadline:
                time.sleep(POLL_SECONDS)
                continue
            if first_mismatch is None:
                raise
            return first_mismatch
        now = time.monotonic()
        if findings.log.events != event_count:
            event_count, grew_at, first_mismatch = findings.log.events, now, None
        if findings.differences.texts:
            first_mismatch = first_mismatch or findings
        if first_mismatch is None:
            return findings
        if now - grew_at > QUIET_SECONDS or now > deadline:
            return first_mismatch
        time.sleep(POLL_SECONDS)


def _compare_unless_delayed(layout: Layout, terminal: Terminal, timeout_seconds: float) -> Findings:
    """Make one pass. Raises Delayed if a service could not give its final answers, so that the pass has to be repeated."""
    try:
        findings = _compare(layout, terminal, timeout_seconds)
    except Refused as refusal:
        if refusal.status == HTTPStatus.SERVICE_UNAVAILABLE:
            raise Delayed(f"a service is not ready: {refusal}") from refusal
        raise
    if findings.differences.texts and not findings.complete:
        raise Delayed("read-view began to build its projection again")
    return findings


def _compare(layout: Layout, terminal: Terminal, timeout_seconds: float) -> Findings:
    """Make one pass. Each wait has the whole timeout, because the steps before it take long on a large board."""
    ledger = list(read_ledgers(layout.paths.ledger_directory))
    people = frozenset(filter(None, (entry.user_id or entry.writer_id for entry in ledger)))
    # Whether a user likes an article can be read only with that user's token.
    board = Board.of(layout, tokens_of(layout, people))
    # The posts, comments and likes of a deleted account are deleted too, so its promises are skipped.
    deleted_users = who_has_left(layout, people)
    promises = [entry for entry in ledger if (entry.user_id or entry.writer_id) not in deleted_users]
    differences = Differences()
    with closing(board), terminal.progress() as progress:
        task = progress.add_task("reading the log", total=None)
        positions = known_positions(layout)
        log = _read_intact_log(layout, lambda count: progress.update(task, completed=count))
        differences.texts += log.lacks()  # The partitions that have lost events.
        # Wait for the consumer groups only now, so that the projections have applied every event that was just read.
        progress.reset(task, description="waiting for the groups")
        wait_until_caught_up(layout, positions, timeout_seconds, lambda text: progress.update(task, description=text))
        progress.update(task, description="waiting for read-view and search")
        wait_for_projections(board, time.monotonic() + timeout_seconds, layout.services_off)
        progress.remove_task(task)
        owners = OwnerData.read(board, log, ledger, progress)
        compare_ledger(board, promises, owners, differences, progress)
        compare_views(board, owners, log, differences, progress)
        compare_popular(board, log, differences)
        if "search" not in layout.services_off:
            compare_search(board, owners, differences, progress)
        if "notification" not in layout.services_off:
            _compare_notifications(layout, log, differences, progress, timeout_seconds)
        is_log_growing = has_grown(positions, known_positions(layout))
        return Findings(differences, owners, log, len(ledger), is_read_view_complete(board), is_log_growing)


def _read_intact_log(layout: Layout, show: Callable[[int], object]) -> LogView:
    """Read the log. Raises Delayed while the workers repair it, and CliError with the remedy if a person has to."""
    try:
        log = read_log(layout.bootstrap_servers, show)
    except UnreadableLog as error:
        raise CliError(f"{error}. A broker's file may be damaged: {_damage_remedy(layout)}") from error
    if log.lacks():  # That is also the case during a republish, so the services have to confirm it.
        no_bar = Progress(disable=True)  # The caller shows one.
        faults = [fault for service in republishing.publishers() if (fault := republishing.fault(layout, service, no_bar))]
        if not all(fault.endswith(republishing.REPAIRING) for fault in faults):
            raise CliError("\n    ".join(["nothing was compared, because the log needs repair", *faults]))
        if faults:
            raise Delayed("; ".join(faults))
    return log


def _damage_remedy(layout: Layout) -> str:
    if layout.external_broker or len(layout.broker_ids) >= BROKERS:
        return (
            f"if `{PROGRAM} status` shows no other fault, stop that partition's leader, move its directory of the partition "
            "away, and start it again, so that it copies another replica"
        )
    return f"run `{PROGRAM} down`, then `{PROGRAM} up --low-memory`, which cuts it at the damage and repairs it"


def _compare_notifications(
    layout: Layout, log: LogView, differences: Differences, progress: Progress, timeout_seconds: float
) -> None:
    """Compare each member's notifications with the log. This needs their tokens, because notifications are private."""
    people, tokens = people_in(log.causes), dict[str, str]()
    for start in range(0, len(people), TOKENS_AT_ONCE):
        batch = frozenset(people[start : start + TOKENS_AT_ONCE])
        deleted_users = who_has_left(layout, batch)
        tokens |= {person: token for person, token in tokens_of(layout, batch).items() if person not in deleted_users}
    with closing(Board.of(layout, tokens)) as board:
        if any_member := next(iter(tokens), None):
            wait_for_notifications(board, time.monotonic() + timeout_seconds, any_member)
        members = progress.track(tokens, description="comparing the notifications")
        compare_notifications(
            log.causes, members, lambda member: notifications_of(board, time.monotonic() + timeout_seconds, member), differences
        )


def _print(terminal: Terminal, findings: Findings) -> None:
    owners, texts = findings.owners, findings.differences.texts
    terminal.say(
        f"compared {len(owners.articles)} articles ({len(owners.deleted)} deleted ones), {findings.differences.checks} facts, "
        f"{findings.promises} promises of the ledger, {findings.log.events} events of the log"
    )
    if findings.log.unreadable:
        terminal.say(f"{findings.log.unreadable} of the events cannot be read and count as dead letters")
    for text in texts[:DIFFERENCES_SHOWN_MAX]:
        terminal.say(f"  differs: {text}")
    if len(texts) > DIFFERENCES_SHOWN_MAX:
        terminal.say(f"  … and {len(texts) - DIFFERENCES_SHOWN_MAX} more")
    if texts and findings.is_log_growing:
        terminal.say(WRITING_CONTINUES)
    elif any(text.startswith("popular,") for text in texts):
        terminal.say(f"if you have changed the score, let popular run the new code, and run `{PROGRAM} manage popular rebuild`")
    terminal.say(f"{len(texts)} differences" if texts else "no difference")
