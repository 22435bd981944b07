"""A simulated clock that a board and its test driver share. The driver sets it, and the preloaded `clock.c` reads it."""

import mmap
import os
import subprocess
import time
from datetime import UTC, datetime
from pathlib import Path

HERE = Path(__file__).parent
JUMPS_MAX = 10_000
# The file is an array of 64-bit integers: these three, and then the real time and the new offset of each jump.
SKIPPED_MS, MONOTONIC_NS, COUNT, FIRST_JUMP = 0, 1, 2, 3


def build(directory: Path) -> dict[str, str]:
    """Compile the library into `directory`, and return the variables of a process that runs on its clock."""
    file, library = directory / "clock", directory / "clock.so"
    file.write_bytes(bytes(8 * (FIRST_JUMP + 2 * JUMPS_MAX)))
    names = (f'-DCLOCK_FILE="{file}"', f'-DSTARTUP_DIRECTORY="{HERE / "startup"}"')
    subprocess.run(["cc", "-O2", "-shared", "-fPIC", *names, "-o", library, HERE / "clock.c"], check=True)
    return {"LD_PRELOAD": str(library), "BOARD_YEAR_CLOCK": str(file)}


class ShiftedClock:
    """Sets the time of the processes that have the variables of `build`. This process need not be one of them."""

    def __init__(self, file: Path) -> None:
        with file.open("r+b") as opened:
            self._shared = memoryview(mmap.mmap(opened.fileno(), 0)).cast("q")
        self._offset_ns = 0
        self._shifts_this_process = os.environ.get("BOARD_YEAR_CLOCK") == str(file)

    def now(self) -> datetime:
        return datetime.fromtimestamp((self._real_ns() + self._offset_ns) / 1e9, UTC)

    def set(self, moment: datetime) -> None:
        """Jump to this time, from which the clock goes on at its usual speed. Housekeeping that was due meanwhile runs."""
        jump_ns = int(moment.timestamp() * 1e9) - self._real_ns() - self._offset_ns
        self._jump(jump_ns)
        assert abs(self.now().timestamp() - moment.timestamp()) < 60, "this process does not run on the shifted clock"
        self.hurry(max(0, jump_ns / 1e9))

    def hurry(self, seconds: float) -> None:
        """Take this much off the pauses of housekeeping (`startup/sitecustomize.py`), and leave the time as it is."""
        self._shared[SKIPPED_MS] += int(seconds * 1000)

    def advance_both(self, seconds: float) -> None:
        """Move the wall clock and the monotonic clock, as a freeze of this length does."""
        self._jump(int(seconds * 1e9))
        self._shared[MONOTONIC_NS] += int(seconds * 1e9)

    def _real_ns(self) -> int:
        return time.time_ns() - (self._offset_ns if self._shifts_this_process else 0)

    def _jump(self, jump_ns: int) -> None:
        place = FIRST_JUMP + 2 * self._shared[COUNT]
        self._shared[place], self._shared[place + 1] = self._real_ns(), self._offset_ns + jump_ns
        self._offset_ns += jump_ns
        self._shared[COUNT] += 1
