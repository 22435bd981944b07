"""`./board test --coverage`: measures the lines and branches that the suites execute, with coverage.py. There is no threshold.

Only pytest's own processes are measured. The brokers and services that a test starts run at full speed, to keep their timeouts.
"""

import subprocess
import sys
from pathlib import Path

from suites import Suite

# The name of the combined data file. Each process adds a suffix to it. pyproject.toml has it too, for coverage's own commands.
DATA_FILE = "coverage"


def sources_of(suites: list[Suite], root: Path) -> list[Path]:
    """Return the directories `src` that these suites test, relative to `root`. A suite outside of all members tests them all."""
    sources = [path.relative_to(root) for pattern in ("*/src", "libs/*/src", "services/*/src") for path in root.glob(pattern)]
    tested = set()
    for suite in suites:
        own = [source for source in sources if Path(suite.path).is_relative_to(source.parent)]
        tested.update(own or sources)
    return sorted(tested)


def python_options(suites: list[Suite], root: Path, directory: Path) -> list[str]:
    """Return the arguments that go before `-m pytest`, for one process of a run of these suites."""
    sources = ",".join(map(str, sources_of(suites, root)))
    return ["-m", "coverage", "run", "--branch", "--parallel-mode", f"--data-file={directory / DATA_FILE}", f"--source={sources}"]


def erase(directory: Path) -> None:
    """Delete the data of earlier runs, which would count as covered."""
    for file in [directory / DATA_FILE, *directory.glob(f"{DATA_FILE}.*")]:
        file.unlink(missing_ok=True)


def show(root: Path, directory: Path) -> None:
    """Combine the data of all processes, and print each file that has untested lines or branches."""
    print("\n== coverage ==", flush=True)
    for arguments in (["combine", "--quiet"], ["report", "--show-missing", "--skip-covered", "--skip-empty"]):
        command = [sys.executable, "-m", "coverage", *arguments, f"--data-file={directory / DATA_FILE}"]
        if subprocess.run(command, cwd=root, check=False).returncode != 0:
            return  # coverage has printed the reason.
