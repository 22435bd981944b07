"""The state of a process that need not be a child of the test."""

import subprocess
from pathlib import Path


def is_alive(pid: int) -> bool:
    return _state(pid) not in ("", "Z")  # A zombie has ended; only its parent has not looked yet.


def is_suspended(pid: int) -> bool:
    return _state(pid) == "T"


def _state(pid: int) -> str:
    """Return the letter of ps(1), or an empty string if there is no such process."""
    if not Path("/proc/self").exists():  # macOS has no /proc, and a bare Linux has no ps.
        listed = subprocess.run(["ps", "-o", "stat=", "-p", str(pid)], capture_output=True, text=True, check=False)
        return listed.stdout.strip()[:1]
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
    except OSError:
        return ""
