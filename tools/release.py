"""`./board release`: sets the version, records what the release promises, commits, and creates the tag. It pushes nothing.

A commit cannot contain its own hash, so the snapshots and lists name a release by its tag. `release_history` finds its
commit without that tag. A release that is recorded afterwards is named by its commit.

All new texts are computed before the first is written, and a later failure restores the files. No third-party package is
imported, so that `--help` works before installation.
"""

import argparse
import json
import os
import re
import shlex
import signal
import site
import subprocess
import sys
import tempfile
import tomllib
import venv
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import release_gate
from release_history import ROW, TESTDATA, UPGRADING, commit_of, releases

ROOT = Path(__file__).resolve().parents[1]
TIMEOUT_SECONDS = 15 * 60
NUMBER = r"(?:0|[1-9][0-9]*)"
# Maps a git pathspec to the text that stands before the version in those files.
VERSION_PLACES = {
    "*pyproject.toml": r'^version = "',
    "*/src/*/__init__.py": r'^__version__ = "',
    "deploy/helm/board/Chart.yaml": r"^(?:version|appVersion): ",
    "docker-compose.yml": r'tags: \["board[^/]*/[\w-]+:',
    "deploy/compose/*.yml": r'tags: \["board[^/]*/[\w-]+:',
}
# Each of these files has a tuple RELEASES with one name on each line, oldest first.
RELEASE_LISTS = ("tests/promises/surface.py", "tests/crash/test_upgrade_from_releases.py")

# Maps a path in the checkout to its new text.
Texts = dict[str, str]


class ReleaseError(Exception):
    """The release cannot be made. The message says why."""


def run(*command: str | Path, **variables: str) -> str:
    """Run a program in the checkout, and return its output. Raises ReleaseError if it fails."""
    words = [str(word) for word in command]
    try:
        done = subprocess.run(
            words, cwd=ROOT, env=os.environ | variables, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise ReleaseError(f"{words[0]} did not run to its end: {error}") from error
    if done.returncode != 0:
        raise ReleaseError(f"{shlex.join(words[:3])} failed:\n{done.stdout}{done.stderr}".rstrip())
    return done.stdout


def read(path: str) -> str:
    return (ROOT / path).read_text("utf-8")


def version_at(commit: str) -> str:
    return str(tomllib.loads(run("git", "show", f"{commit}:pyproject.toml"))["project"]["version"])


def require_higher(version: str, earlier: str, which: str) -> None:
    if [*map(int, version.split("."))] <= [*map(int, earlier.split("."))]:
        raise ReleaseError(f"{version} is not higher than {earlier}, {which}")


def require_committed() -> None:
    if uncommitted := run("git", "status", "--porcelain", "--untracked-files=normal"):
        raise ReleaseError(f"commit or remove these changes first:\n{uncommitted.rstrip()}")


def require_ready(version: str) -> None:
    """Refuse a malformed version, uncommitted work, and a version that does not follow those with a snapshot."""
    if not re.fullmatch(rf"{NUMBER}\.{NUMBER}\.{NUMBER}", version):
        raise ReleaseError(f"{version!r} is not allowed as a version; three numbers are, such as 1.2.0")
    require_committed()
    for row in ROW.finditer(read(UPGRADING)):
        if (ROOT / TESTDATA / f"surface-{row['name']}.json").exists():
            require_higher(version, row["version"], "which is already released")


def changelog_section(version: str) -> str:
    section = re.search(rf"^## {re.escape(version)}\n(.*?)(?=^## |\Z)", read("CHANGELOG.md"), re.MULTILINE | re.DOTALL)
    if section is None or not section[1].strip():
        raise ReleaseError(f"CHANGELOG.md says nothing under a heading '## {version}'; write that section, and commit it")
    return section[1].strip()


def with_version(current: str, version: str) -> Texts:
    """Return the files that state the version, with the new one in its place."""
    texts: Texts = {}
    for pathspec, before in VERSION_PLACES.items():
        pattern = re.compile(rf'({before}){re.escape(current)}(?="|$)', re.MULTILINE)
        paths = [path for path in run("git", "ls-files", pathspec).splitlines() if pattern.search(read(path))]
        if not paths:
            raise ReleaseError(f"{pathspec} lacks the version {current}; correct that, or VERSION_PLACES in tools/release.py")
        texts |= {path: pattern.sub(rf"\g<1>{version}", read(path)) for path in paths}
    return texts


def with_release(version: str, name: str) -> Texts:
    """Return the files that list the releases, with this one added. If the table has a row for it, that keeps its data format."""
    page = read(UPGRADING)
    newest = ROW.search(page)
    if newest is None:
        raise ReleaseError(f"{UPGRADING} has no table of versions with rows like '| 1.2.0 | `v1.2.0` | 14 |'")
    if newest["version"] == version:
        row, rest = f"| {version} | `{name}` | {newest['cell']} |", page[newest.end() :]
    else:
        require_higher(version, newest["version"], f"the first row of the table in {UPGRADING}")
        row, rest = f"| {version} | `{name}` | {newest['format']} |\n", page[newest.start() :]
    texts = {UPGRADING: page[: newest.start()] + row + rest}
    for path in RELEASE_LISTS:
        texts[path], count = re.subn(r'(?m)^(RELEASES = \(\n(?:    ".*\n)+)\)', rf'\1    "{name}",\n)', read(path))
        if count != 1:
            raise ReleaseError(f"{path} needs a tuple RELEASES with one name on each line")
    return texts


def snapshots(checkout: Path, python: Path, version: str, name: str) -> Texts:
    """Return the checkout's snapshots: its surface, its names, and its events' schemas unless an equal copy is frozen."""
    print(f"taking the snapshots of {version}", flush=True)
    texts = {
        f"{TESTDATA}/{kind}-{name}.json": run(sys.executable, f"tests/promises/{kind}.py", checkout, python)
        for kind in ("surface", "names")
    }
    schemas = run(python, checkout / "libs/events/tests/test_compatibility.py")
    frozen = [json.loads(path.read_bytes()) for path in ROOT.glob("libs/events/tests/released/*.json")]
    if json.loads(schemas) not in frozen:
        texts[f"libs/events/tests/released/{version}.json"] = schemas
    return texts


@contextmanager
def exported(commit: str) -> Iterator[tuple[Path, Path]]:
    """Yield a copy of the commit, and an interpreter that imports its code and the third-party packages of this environment."""
    with tempfile.TemporaryDirectory() as directory:
        checkout = Path(directory).resolve()
        run("git", "archive", "--output", checkout / "commit.tar", commit)
        run("tar", "-x", "-f", checkout / "commit.tar", "-C", checkout)
        venv.create(checkout / ".venv", symlinks=True)
        (packages,) = checkout.glob(".venv/lib/python*/site-packages")
        # Python reads no .pth file in a directory that one names, so today's sources stay off the path.
        paths = [*checkout.glob("*/src"), *checkout.glob("*/*/src"), *site.getsitepackages()]
        (packages / "release.pth").write_text("".join(f"{path}\n" for path in paths), "utf-8")
        yield checkout, checkout / ".venv/bin/python"


@contextmanager
def undone_on_failure(paths: list[str]) -> Iterator[None]:
    """If the block fails or is interrupted, restore the branch, the index and these files. Other files are left alone."""
    head = run("git", "rev-parse", "HEAD").strip()
    contents = {ROOT / path: (ROOT / path).read_bytes() if (ROOT / path).exists() else None for path in paths}
    try:
        yield
    except BaseException:
        for path, content in contents.items():
            path.unlink(missing_ok=True) if content is None else path.write_bytes(content)
        run("git", "reset", "--quiet", head)
        raise


def commit_files(texts: Texts, written: list[str], message: str) -> None:
    """Write the texts, and commit them with the files that are already written."""
    for path, text in texts.items():
        (ROOT / path).write_text(text, "utf-8")
    run("git", "add", "--", *texts, *written)
    run("git", "commit", "--quiet", "--message", message)


def write_fixture(data_format: str) -> None:
    print(f"writing the fixture of data format {data_format}; this runs a board, and PostgreSQL", flush=True)
    run(sys.executable, "-m", "promises.write_data", ROOT, data_format, PYTHONPATH=f"{ROOT}/tests:{ROOT}/tests/support")


def create_tag(version: str, notes: str, commit: str) -> None:
    # By default, git would drop the lines of the notes that begin with "#".
    run("git", "tag", "--annotate", "--cleanup=whitespace", "--message", f"Version {version}\n\n{notes}", f"v{version}", commit)


def release(version: str) -> None:
    tag, current = f"v{version}", version_at("HEAD")
    require_higher(version, current, "the version of this checkout")
    notes = changelog_section(version)
    if run("git", "tag", "--list", tag):
        raise ReleaseError(f"the tag {tag} exists; choose another version, or delete the tag if it was never pushed")
    texts = with_version(current, version) | with_release(version, tag)
    texts |= snapshots(ROOT, Path(sys.executable), version, tag)
    data_format = next(ROW.finditer(texts[UPGRADING]))["format"]
    is_new = not (ROOT / TESTDATA / f"format-{data_format}.json").exists()
    fixture = [f"{TESTDATA}/format-{data_format}{suffix}" for suffix in (".json", ".tar.xz")] if is_new else []
    with undone_on_failure([*texts, *fixture]):
        if is_new:
            write_fixture(data_format)
        commit_files(
            texts, fixture, f"release: Set the version to {version}.\n\nLater releases are tested against its snapshots."
        )
        create_tag(version, notes, "HEAD")
    print(f"committed and tagged {tag}, with data format {data_format}; before you publish it, run ./board release --gate")


def record(version: str, commit: str) -> None:
    try:
        name = run("git", "rev-parse", "--verify", "--short=8", "--end-of-options", f"{commit}^{{commit}}").strip()
        run("git", "merge-base", "--is-ancestor", name, "HEAD")
    except ReleaseError:
        raise ReleaseError(f"{commit!r} is not a commit in the history of this branch") from None
    if (stated := version_at(name)) != version:
        raise ReleaseError(f"{name} has the version {stated}, not {version}")
    changelog_section(version)
    texts = with_release(version, name)
    with exported(name) as (checkout, python):
        texts |= snapshots(checkout, python, version, name)
    with undone_on_failure([*texts]):
        commit_files(texts, [], f"release: Record {name} as {version}.\n\nLater releases are tested against its snapshots.")
    print(f"recorded {name} as {version}, and committed that")


def create_missing_tags() -> None:
    """Tag every release of the table of versions. If an existing tag names another commit, none is created."""
    existing = run("git", "tag", "--list").split()
    missing: dict[str, str] = {}
    for listed in releases(ROOT):
        commit = commit_of(listed.name, ROOT)
        if listed.tag not in existing:
            missing[listed.version] = commit
        elif run("git", "rev-parse", f"refs/tags/{listed.tag}^{{commit}}").strip() != commit:
            raise ReleaseError(f"the tag {listed.tag} is not on the release, {commit[:8]}; run git tag --delete {listed.tag}")
    notes = {version: changelog_section(version) for version in missing}
    for version, commit in missing.items():
        create_tag(version, notes[version], commit)
        print(f"tagged {commit[:8]} as v{version}")
    print("every release has its tag; nothing was pushed")


def gate() -> int:
    """Run the release gate on the current commit, say what to do next, and return the exit status."""
    require_committed()
    head = run("git", "rev-parse", "HEAD").strip()
    newest = releases(ROOT)[0]
    is_release = commit_of(newest.name, ROOT) == head
    if not is_release:
        print("this commit is not a release, so this run is only a trial; ./board release VERSION makes one")
    if not release_gate.passes(ROOT, head):
        print("after a fix, the whole gate runs again; see docs/releasing.md")
        return 1
    if is_release:
        print(f"to publish it: ./board release --tags && git push --atomic origin HEAD {newest.tag}")
    return 0


def parse(argv: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="./board release",
        description="Set the version, write the snapshots and the fixture of a new data format, commit, and create the tag.",
        epilog="First commit the version's section in CHANGELOG.md. See docs/releasing.md.",
    )
    action = parser.add_mutually_exclusive_group(required=True)
    action.add_argument("version", metavar="VERSION", nargs="?", help="such as 1.2.0")
    action.add_argument("--gate", action="store_true", help="run the tests that a release must pass, in a clone of this commit")
    action.add_argument("--pins", action="store_true", help="list the pins that have a newer release, as the gate does")
    action.add_argument("--tags", action="store_true", help="create the missing tags of all releases from the history")
    parser.add_argument("--record", metavar="COMMIT", help="only add the snapshots of a commit that was released as VERSION")
    options = parser.parse_args(argv)
    if options.record is not None and options.version is None:
        parser.error("--record needs a VERSION")
    return options


def main(argv: list[str]) -> int:
    options = parse(argv)
    try:
        if options.gate:
            return gate()
        if options.pins:
            return subprocess.run([sys.executable, ROOT / release_gate.PINS_SCRIPT], check=False).returncode
        if options.tags:
            create_missing_tags()
            return 0
        require_ready(options.version)
        release(options.version) if options.record is None else record(options.version, options.record)
    except (ReleaseError, LookupError, subprocess.SubprocessError) as error:
        print(f"board: {error}\nNothing was changed.", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130
    return 0


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # It cleans up as Ctrl-C does.
    sys.exit(main(sys.argv[1:]))
