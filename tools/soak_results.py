"""Records the results of the soak tier (the longest test run), so that a run of several hours can be stopped and resumed.

Each commit has a file in `dist/soak`, with one JSON object for each suite that ran to its end. Results are only appended, so a
failure stays on record after the suite has passed. Uncommitted changes count as a version of their own.
"""

import dataclasses
import hashlib
import json
import subprocess
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from reports import Outcome


class GitError(Exception):
    """Git is missing, the directory is no repository, or a commit does not exist."""


@dataclass(frozen=True)
class Result:
    """The outcome of one suite on one version of the code."""

    version: str
    suite: str
    seed: int
    outcome: Outcome


class SoakResults:
    """The results for the code in the checkout `root`, and with `since`, also for that commit and the commits after it.

    Raises `GitError` if git cannot name the version of the code, or `since` is not in its history.
    """

    def __init__(self, root: Path, since: str | None = None) -> None:
        self._directory = root / "dist" / "soak"
        self.version = version_of(root)
        self._versions = [*(commits_since(root, since) if since else ()), self.version]

    def latest(self) -> dict[str, Result]:
        """The last result of each suite by its name, in the order in which they were recorded."""
        latest: dict[str, Result] = {}
        for version in self._versions:
            for result in self._read(version):
                latest.pop(result.suite, None)
                latest[result.suite] = result
        return latest

    def add(self, suite: str, seed: int, outcome: Outcome) -> None:
        entry = {"suite": suite, "seed": seed, "outcome": dataclasses.asdict(outcome) | {"times": outcome.slowest}}
        self._directory.mkdir(parents=True, exist_ok=True)
        with (self._directory / f"{self.version}.jsonl").open("a", encoding="utf-8") as file:
            # The line break comes first, so that a line that a crash has cut off does not spoil the next one.
            file.write(f"\n{json.dumps(entry)}")

    def _read(self, version: str) -> Iterator[Result]:
        path = self._directory / f"{version}.jsonl"
        for line in path.read_text("utf-8", "replace").splitlines() if path.exists() else ():
            try:
                entry = json.loads(line)
            except ValueError:
                continue
            yield Result(version, entry["suite"], entry["seed"], Outcome(**entry["outcome"]))


def version_of(root: Path, ignored: Sequence[str] = ()) -> str:
    """The commit, followed by a digest of the uncommitted changes if there are any outside the paths `ignored`."""
    paths = ["--", ".", *(f":(exclude){path}" for path in ignored)]
    commit = git(root, "rev-parse", "HEAD").decode().strip()
    changes = git(root, "diff", "--binary", "--no-ext-diff", "HEAD", *paths)
    for name in git(root, "ls-files", "-z", "--others", "--exclude-standard", *paths).split(b"\0")[:-1]:
        path = root / name.decode(errors="surrogateescape")
        changes += name + hashlib.sha256(path.read_bytes() if path.is_file() else b"").digest()
    return f"{commit}-{hashlib.sha256(changes).hexdigest()[:12]}" if changes else commit


def commits_since(root: Path, since: str) -> list[str]:
    """The commit `since` and those after it up to HEAD, oldest first."""
    first = git(root, "rev-parse", "--verify", "--end-of-options", f"{since}^{{commit}}").decode().strip()
    if git(root, "rev-list", "--max-count=1", f"HEAD..{first}"):
        raise GitError("that commit is not in the history of HEAD")
    return [first, *git(root, "rev-list", "--reverse", "--topo-order", f"{first}..HEAD").decode().split()]


def git(root: Path, *arguments: str) -> bytes:
    try:
        done = subprocess.run(["git", *arguments], cwd=root, capture_output=True, check=False)
    except FileNotFoundError:
        raise GitError("git is not installed") from None
    if done.returncode:
        raise GitError(done.stderr.decode(errors="replace").strip())
    return done.stdout
