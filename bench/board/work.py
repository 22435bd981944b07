"""`./board bench work`: compares the CPU time that a request costs the whole board with that of an earlier commit.

Both boards run side by side, and take turns. The requests come at a steady rate, and each figure is taken once that load has
begun, so it includes the relays, brokers and consumers. The idle board's use is subtracted from the cost of a request.
`work_commands` adds the rows for maintenance.
"""

import argparse
import time
from collections import Counter
from collections.abc import Callable
from itertools import cycle

from board_cli.terminal import Terminal

from bench.board import work_commands
from bench.board.size import by_process
from bench.board.two_commits import EARLIER, KINDS, Board, earlier_checkout, running
from bench.report import board_table, document, table
from bench.report.table import Figures

TITLE = "Against an earlier release"
ROUNDS, RATES = 3, (4, 8)
WARM_UP_SECONDS, MEASURED_SECONDS, SLOW_SECONDS = 1.0, 4.0, 16.0
SLOW = "the whole board at 1 request a second"
RATIO = f"CPU of {{}}, x {EARLIER}"
BOUNDS = {RATIO.format(f"{kind} at {rate} a second"): 0.6 for kind in KINDS for rate in RATES} | {RATIO.format(SLOW): 0.5}
BOUNDS |= work_commands.BOUNDS


def under_load(board: Board, send: Callable[[], None], rate: int, seconds: float) -> Counter[str]:
    """Return each process's CPU time for one request in ms, including what it would use anyway."""
    began, warm_up, measured = time.monotonic(), round(WARM_UP_SECONDS * rate), round(seconds * rate)
    for number in range(warm_up + measured):
        if number == warm_up:
            before = board.cpu_ms()
        send()
        time.sleep(max(0.0, began + (number + 1) / rate - time.monotonic()))
    return Counter({name: used / measured for name, used in (board.cpu_ms() - before).items()})


def one_round(earlier: Board, present: Board) -> Figures:
    def request_cost(board: Board, kind: str, rate: int) -> Counter[str]:
        used = under_load(board, lambda: board.send(kind), rate, MEASURED_SECONDS)
        return Counter({name: ms - board.idle[name] / rate for name, ms in used.items()})

    def slow_cost(board: Board) -> Counter[str]:
        kinds = cycle(KINDS)
        return under_load(board, lambda: board.send(next(kinds)), 1, SLOW_SECONDS)

    boards = earlier, present
    costs = {
        f"{kind} at {rate} a second": [request_cost(board, kind, rate) for board in boards] for kind in KINDS for rate in RATES
    }
    figures: Figures = {}
    for name, (before, now) in (costs | {SLOW: [slow_cost(board) for board in boards]}).items():
        Terminal().say(f"{name}\n  {EARLIER}: {by_process(before)}\n  now: {by_process(now)}")
        figures |= {RATIO.format(name): now.total() / before.total(), f"CPU of {name}, ms": now.total()}
    return figures


def measure(rounds: int) -> list[Figures]:
    with running(earlier_checkout()) as earlier, running(document.ROOT) as present:
        for board in (earlier, present):
            board.wait_until_idle()
        return [one_round(earlier, present) for _ in range(rounds)]


def main(argv: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="./board bench work", description=__doc__)
    parser.add_argument("--rounds", type=int, default=ROUNDS, help="default %(default)s")
    parser.add_argument("--only", choices=("requests", "commands"), help="measure this part alone")
    parser.add_argument("--no-write", action="store_true", help="has no effect, because the results are only printed")
    options = parser.parse_args(argv)
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    for part, run in {"requests": lambda: measure(options.rounds), "commands": work_commands.measure}.items():
        if options.only in (None, part):
            rows = board_table.rows(run(), BOUNDS)
            table.show(board_table.HEADER, rows)
    return 0
