"""Part of `./board bench work`: compares the cost of a purge, of `verify` and of the periodic comparison with an earlier commit.

One data directory serves both sides. The earlier commit fills it and is measured, and then the board is upgraded and measured.
CPU time is that of the command and of all the board's processes, minus what the idle board uses meanwhile.
"""

import json
import subprocess
import sys
import time
import uuid
from datetime import UTC, datetime

from board_cli.services import SERVICES
from board_cli.terminal import Terminal

from bench.board import upkeep
from bench.board.two_commits import EARLIER, Board, earlier_checkout, running
from bench.report import document
from bench.report.table import Figures

POSTS, PURGES = 40_000, 3
COMPARISON_INTERVAL_SECONDS = 600
# The services that compare their projections, with their packages.
COMPARING = {"read-view": "read_view", "popular": "popular"}
PURGE, COMPARISON = "CPU of a purge of a nearly empty board, s", "CPU of the periodic comparison, % of a core"
VERIFY = "duration of verify, s"
BOUNDS = {PURGE: 4.0, f"{VERIFY.removesuffix(', s')}, x {EARLIER}": 0.25, COMPARISON: 1.0}
# The earlier commit's own code must import the posts, because its tables differ.
IMPORT = """
import json, pathlib, sys
from board_cli.commands.seed import import_records
from board_cli.deployment.layout import Layout
import_records(Layout(pathlib.Path(sys.argv[1]), int(sys.argv[2])), json.load(sys.stdin))
"""


def command_cost(board: Board, command: str) -> tuple[float, float]:
    """Run a command, and return its duration and the CPU time that it costs, both in seconds."""
    before, began = board.cpu_ms(), time.monotonic()
    command_line = [sys.executable, "-S", "-c", upkeep.MEASURED, *board.command(command)]
    own_seconds = float(subprocess.check_output(command_line, env=board.environment).split()[0])
    seconds = time.monotonic() - began
    upkeep.wait_for_consumers(board)
    return seconds, own_seconds + seconds_above_idle(board, before.total(), began)


def seconds_above_idle(board: Board, before_ms: float, began: float) -> float:
    return (board.cpu_ms().total() - before_ms - board.idle.total() * (time.monotonic() - began)) / 1000


def purge_seconds(board: Board) -> float:
    board.made("article", "DELETE", f"articles/{board.post()['id']}")
    return command_cost(board, "purge")[1]


def comparison_percent(board: Board) -> float:
    """Run the periodic comparisons once, and return their CPU time as a share of their usual interval.

    `./board jobs` would also start the hourly pruning, whose first run after an import has thousands of old texts to drop.
    """

    def reports() -> list[str]:
        return [board.call(service, "GET", "comparison").text for service in COMPARING]

    old_reports, before, began = reports(), board.cpu_ms(), time.monotonic()
    for name, package in COMPARING.items():
        code = f"from servicekit.tasks import jobs; jobs.send('{package}.tasks.compare', [], '{uuid.uuid4()}')"
        command = [board.checkout / ".venv/bin/python", "manage.py", "shell", "--command", code]
        service = SERVICES[name]
        subprocess.run(command, cwd=board.checkout / "services" / name, env=board.layout.service_env(service), check=True)
    while any(report in old_reports for report in reports()):
        assert time.monotonic() - began < COMPARISON_INTERVAL_SECONDS, "the comparison did not end"
        time.sleep(1)
    assert all(json.loads(report)["problem"] is None for report in reports())
    return seconds_above_idle(board, before.total(), began) / COMPARISON_INTERVAL_SECONDS * 100


def import_posts(board: Board, count: int) -> None:
    first = datetime.now(UTC).replace(microsecond=0) - upkeep.BETWEEN_POSTS * (count + 1)
    people = [board.person(number)[0] for number in range(20)]
    command = [board.checkout / ".venv/bin/python", "-c", IMPORT, board.layout.data, str(board.layout.port_base)]
    for begin in range(0, count, upkeep.IMPORTED_AT_ONCE):
        times = [first + upkeep.BETWEEN_POSTS * number for number in range(begin, min(count, begin + upkeep.IMPORTED_AT_ONCE))]
        subprocess.run(command, input=json.dumps(upkeep.records(times, people)), text=True, check=True)


def of_large_board(board: Board) -> Figures:
    upkeep.wait_for_consumers(board)
    board.wait_until_idle()
    seconds, cpu = command_cost(board, "verify")
    figures = {VERIFY: seconds, "CPU of verify, s": cpu, COMPARISON: comparison_percent(board)}
    Terminal().say(f"{board.checkout.name}: {figures}")
    return figures


def beside(earlier: Figures, present: Figures) -> Figures:
    """Return the present figures, and each as a multiple of the earlier one."""
    return present | {f"{name.rpartition(', ')[0]}, x {EARLIER}": value / earlier[name] for name, value in present.items()}


def measure(posts: int = POSTS) -> list[Figures]:
    with running(earlier_checkout()) as earlier:
        with running(document.ROOT) as present:
            for board in (earlier, present):
                board.wait_until_idle()
            rounds = [beside(*({PURGE: purge_seconds(board)} for board in (earlier, present))) for _ in range(PURGES)]
        import_posts(earlier, posts)
        before = of_large_board(earlier)
        earlier.upgrade()
        return [*rounds, beside(before, of_large_board(earlier))]
