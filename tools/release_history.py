"""Finds the releases and their commits in the table of versions and in git's history. It reads no tag, which a copy may lack."""

import re
import subprocess
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
GIT_TIMEOUT_SECONDS = 60
UPGRADING = "docs/upgrading.md"
# The subject of the commit that `./board release` makes for a version.
SUBJECT = "release: Set the version to {}."
# A row of the table of versions.
ROW = re.compile(
    r"""
    ^\|\ (?P<version>\d+\.\d+\.\d+)
    \ \|\ `?(?P<name>[^|`]*)`?          # The tag or commit, or words such as "next".
    \ \|\ (?P<cell>(?P<format>\d+).*)   # The number of the data format, and the formats between two releases.
    \ \|$
    """,
    re.MULTILINE | re.VERBOSE,
)


@dataclass(frozen=True)
class Release:
    """A released row of the table. Its `name` is the tag or the short commit by which the tests know it."""

    version: str
    name: str
    data_format: int

    @property
    def tag(self) -> str:
        return f"v{self.version}"


def releases(root: Path = ROOT) -> list[Release]:
    """Return the releases, newest first. A row that has no tag or commit yet is left out."""
    rows = ROW.finditer((root / UPGRADING).read_text("utf-8"))
    listed = [Release(row["version"], row["name"], int(row["format"])) for row in rows]
    return [release for release in listed if release.name == release.tag or re.fullmatch("[0-9a-f]{7,}", release.name)]


def commit_of(name: str, root: Path = ROOT) -> str:
    """Return the full hash for a release's name. Raises LookupError if the history lacks it.

    A tag's name stands for the commit with the release's SUBJECT, or for the latest one if the release was repeated.
    """
    if _git(root, "rev-parse", "--is-shallow-repository") == "true":
        raise LookupError("this clone has only a part of the history; run git fetch --unshallow")
    if name.startswith("v"):
        subject = SUBJECT.format(name.removeprefix("v"))
        commit = _git(root, "log", "-1", "--format=%H", f"--grep=^{subject}$")
    else:
        commit = _git(root, "rev-parse", "--quiet", "--verify", f"{name}^{{commit}}")
    if not commit:
        raise LookupError(f"the history of this clone lacks the release {name}")
    return commit


def last_release(root: Path = ROOT) -> Release:
    """Return the newest release before the current commit. A release commit lists itself, but is no upgrade from itself."""
    head = _git(root, "rev-parse", "HEAD")
    for release in releases(root):
        if commit_of(release.name, root) != head:
            return release
    raise LookupError(f"{UPGRADING} lists no earlier release")


def unreleased_notes(root: Path = ROOT) -> str:
    """Return the part of the changelog above the section of the last release."""
    heading = f"\n## {last_release(root).version}\n"
    notes, found, _ = (root / "CHANGELOG.md").read_text("utf-8").partition(heading)
    if not found:
        raise LookupError(f"CHANGELOG.md lacks the heading {heading.strip()!r}")
    return notes


def _git(root: Path, *words: str) -> str:
    """Return git's output, which is empty if it fails."""
    done = subprocess.run(["git", *words], cwd=root, capture_output=True, text=True, timeout=GIT_TIMEOUT_SECONDS, check=False)
    return done.stdout.strip()
