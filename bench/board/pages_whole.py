"""Part of `./board bench pages`: measures the whole board's memory after use, its idle CPU time and its start time.

Parts run in alphabetical order, so this one comes last and sees the memory that all the others have caused.
"""

import resource
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from board_cli.deployment.layout import Layout
from running_board import EmbeddedBoard, embedded_board

from bench.board.pages import TIMEOUT_SECONDS
from bench.harness.usage import cpu_seconds, process_tree, proportional_mb
from bench.report.table import Figures

LOAD_SECONDS = 10
# The time until all processes are idle, and the length of one sample, which is a multiple of most polling intervals.
SETTLE_SECONDS, IDLE_SECONDS = 25, 24
ROUNDS_MAX = 3
MEMORY, IDLE = "memory of the whole board after use, MB", "CPU of the idle board, % of a core"
START = "start, x one without fork servers, search and notification"
BOUNDS = {MEMORY: 450, IDLE: 1.5, START: 1}
UP = "import sys; from board_cli.__main__ import main; sys.exit(main())"
UP_BASELINE = f"""
from board_cli.running.processes import parenthood
from board_cli.services import SERVICES
parenthood.can_adopt = lambda: False
del SERVICES["search"], SERVICES["notification"]
{UP}
"""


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


def measure_alone(rounds: int) -> list[Figures]:
    """Measure the restart of a board, compared with one without fork servers, search and notification."""
    with tempfile.TemporaryDirectory(prefix="board-bench-") as directory:
        with embedded_board(Path(directory)) as board:
            layout = board.layout
        found: list[Figures] = []
        for _ in range(min(rounds, ROUNDS_MAX)):
            (seconds, cpu), (plain_seconds, _) = start(layout, UP), start(layout, UP_BASELINE)
            found.append({START: seconds / plain_seconds, "start, s": seconds, "CPU of a start and a stop, s": cpu})
    return found


def start(layout: Layout, program: str) -> tuple[float, float]:
    """Start and stop a board. Return the seconds until it was ready, and the CPU time of all its processes."""
    command = [sys.executable, "-c", program, "up", "--data", str(layout.data), "--port-base", str(layout.port_base)]
    began, used = time.monotonic(), _children_cpu()
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        is_ready = "ready\n" in process.stdout
        took = time.monotonic() - began
        process.terminate()
        process.communicate(timeout=TIMEOUT_SECONDS)
    assert is_ready, f"the board did not start; see {layout.paths.log_directory}"
    return took, _children_cpu() - used


def _children_cpu() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime
