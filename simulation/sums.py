"""Stores the totals of `./board simulate` and the seeds that it has used in a JSON file, so that it can be stopped and resumed.

Totals are kept per version of the code, which is a digest of the sources that a run depends on. Seeds are shared by all versions:
each seed of a kind is run once, and a run that was interrupted is repeated.
"""

import hashlib
import json
import subprocess
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from board_cli.errors import CliError
from board_cli.services import ROOT

FILE = "sums.json"
GIT_TIMEOUT_SECONDS = 10
SOURCES = ("broker/src/tinykraft", "libs/wire/src/tinykraft_wire", "simulation/src/simulation")
DIGITS = 12


@dataclass
class Sum:
    """The totals of some runs. `simulated_ms` is virtual time, and includes failed runs."""

    runs: int = 0
    failures: int = 0
    beyond_budget: int = 0
    simulated_ms: int = 0
    acknowledged: int = 0
    faults: dict[str, int] = field(default_factory=dict)
    occurrences: dict[str, int] = field(default_factory=dict)

    def add(self, other: "Sum") -> None:
        for name, value in asdict(other).items():
            if isinstance(value, dict):
                mine = getattr(self, name)
                for key, count in value.items():
                    mine[key] = mine.get(key, 0) + count
            else:
                setattr(self, name, getattr(self, name) + value)

    @classmethod
    def of(cls, parts: "list[Sum]") -> "Sum":
        total = cls()
        for part in parts:
            total.add(part)
        return total


@dataclass
class Failure:
    """A run that violated an invariant. `what` is the message, and `trace` the path of its trace file."""

    kind: str
    seed: int
    what: str
    trace: str


@dataclass
class Version:
    """The results of one version of the code. `began` and `last` are the dates of its first and latest run."""

    digest: str
    commit: str
    began: str = ""
    last: str = ""
    kinds: dict[str, Sum] = field(default_factory=dict)
    failures: list[Failure] = field(default_factory=list)

    @property
    def total(self) -> Sum:
        return Sum.of(list(self.kinds.values()))

    def add(self, kind: str, run_sum: Sum) -> None:
        self.last = f"{datetime.now(UTC):%Y-%m-%d}"
        self.began = self.began or self.last
        self.kinds.setdefault(kind, Sum()).add(run_sum)

    def __str__(self) -> str:
        return f"{self.digest} (commit {self.commit})" if self.commit else self.digest


@dataclass
class Seeds:
    """Hands out the seeds of one kind of run. `next` is the first unused seed, and `begun` lists the runs in progress."""

    next: int = 0
    begun: list[int] = field(default_factory=list)
    # Seeds whose runs an earlier invocation did not finish. They are handed out first.
    again: list[int] = field(default_factory=list)

    def begin(self) -> int:
        if self.again:
            seed = self.again.pop(0)
        else:
            seed, self.next = self.next, self.next + 1
        self.begun.append(seed)
        return seed

    def ended(self, seed: int) -> None:
        self.begun.remove(seed)


@dataclass
class Sums:
    """The contents of the file: results by version, and seeds by kind. If `path` is None, nothing is saved."""

    path: Path | None
    version: Version
    others: list[Version] = field(default_factory=list)
    seeds: dict[str, Seeds] = field(default_factory=dict)

    @classmethod
    def load(cls, path: Path, version: Version) -> "Sums":
        """Load the file, or start empty if it is missing. Raises CliError if it is unreadable or malformed."""
        try:
            raw = json.loads(path.read_text())
            versions = [_version(stored) for stored in raw["versions"]]
            seeds = {
                kind: Seeds(stored["next"], again=[*stored["begun"], *stored["again"]]) for kind, stored in raw["seeds"].items()
            }
        except FileNotFoundError:
            return cls(path, version)
        except (OSError, ValueError, TypeError, KeyError, AttributeError) as error:
            raise CliError(f"{path} cannot be read ({error!r}); begin anew with ./board simulate --fresh") from error
        same = [known for known in versions if known.digest == version.digest]
        return cls(path, same[0] if same else version, [known for known in versions if known not in same], seeds)

    def save(self) -> None:
        """Replace the file atomically, so that a killed process cannot leave half of it."""
        if self.path is None:
            return
        raw = {
            "versions": [asdict(known) for known in (*self.others, self.version) if known.kinds],
            "seeds": {kind: asdict(seeds) for kind, seeds in self.seeds.items()},
        }
        temporary = self.path.with_suffix(".tmp")
        try:
            self.path.parent.mkdir(parents=True, exist_ok=True)
            temporary.write_text(json.dumps(raw, indent=1) + "\n")
            temporary.replace(self.path)
        except OSError as error:
            raise CliError(f"{self.path} cannot be written: {error.strerror}; choose another place with --data DIR") from error


def _version(raw: dict[str, Any]) -> Version:
    kinds = {kind: Sum(**fields) for kind, fields in raw.pop("kinds").items()}
    failures = [Failure(**fields) for fields in raw.pop("failures")]
    return Version(**raw, kinds=kinds, failures=failures)


def this_version(root: Path = ROOT) -> Version:
    """Return the version of a checkout: a digest of the sources that a run depends on, and the commit if there is one."""
    found = hashlib.sha256()
    for directory in SOURCES:
        for path in sorted((root / directory).rglob("*.py")):
            if not path.name.startswith("test_"):
                found.update(f"{path.relative_to(root).as_posix()}\n".encode() + path.read_bytes())
    commit = _git(root, "rev-parse", "--short", "HEAD")
    if commit and _git(root, "status", "--porcelain", "--", *SOURCES):
        commit += " with changes"
    return Version(found.hexdigest()[:DIGITS], commit)


def _git(root: Path, *arguments: str) -> str:
    """Return the output of a git command, or "" if git or the repository is missing."""
    try:
        done = subprocess.run(
            ["git", *arguments], cwd=root, capture_output=True, text=True, timeout=GIT_TIMEOUT_SECONDS, check=True
        )
    except (OSError, subprocess.SubprocessError):
        return ""
    return done.stdout.strip()
