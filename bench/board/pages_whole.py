"""Part of `./board bench pages`: measures the whole board's memory after use, and its idle CPU time.

Parts run in alphabetical order, so this one comes last and sees the memory that all the others have caused.
"""

import time

from running_board import EmbeddedBoard

from bench.harness.usage import cpu_seconds, process_tree, proportional_mb
from bench.report.table import Figures

LOAD_SECONDS = 10
# The time until all processes are idle, and the length of one sample, which is a multiple of most polling intervals.
SETTLE_SECONDS, IDLE_SECONDS = 25, 24
ROUNDS_MAX = 3
MEMORY, IDLE = "memory of the whole board after use, MB", "CPU of the idle board, % of a core"
BOUNDS = {MEMORY: 450, IDLE: 1.5}


def measure(board: EmbeddedBoard, rounds: int) -> list[Figures]:
    """Measure memory and idle CPU time, including the supervisor, the fork server and Valkey."""
    board.must("load", "--seconds", str(LOAD_SECONDS))
    board.must("jobs")
    time.sleep(SETTLE_SECONDS)
    pids = process_tree(board.supervisor_pid())
    found: list[Figures] = [{MEMORY: sum(map(proportional_mb, pids)), "processes of the board": len(pids)}]
    for _ in range(min(rounds, ROUNDS_MAX)):
        before = cpu_seconds(pids)
        time.sleep(IDLE_SECONDS)
        found.append({IDLE: (cpu_seconds(pids) - before) / IDLE_SECONDS * 100})
    return found
