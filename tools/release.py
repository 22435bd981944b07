"""`./board release`: sets the version, stores what later releases are tested against, commits, and creates the tag.

It pushes nothing. A commit cannot contain its own hash, so the table of versions names a release by its tag.
`release_history` finds its commit without that tag.

All new texts are computed before the first is written, and a later failure restores the files. No third-party package is
imported, so that `--help` works before installation.
"""

import argparse
import json
import os
import re
import shlex
import signal
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import release_gate
from release_history import ROW, SUBJECT, UPGRADING, commit_of, releases

ROOT = Path(__file__).resolve().parents[1]
TIMEOUT_SECONDS = 15 * 60
TESTDATA = "tests/promises/testdata"
NUMBER = r"(?:0|[1-9][0-9]*)"
# Maps a git pathspec to the text that stands before the version in those files.
VERSION_PLACES = {
    "*pyproject.toml": r'^version = "',
    "*/src/*/__init__.py": r'^__version__ = "',
    "deploy/helm/board/Chart.yaml": r"^(?:version|appVersion): ",
    "docker-compose.yml": r'tags: \["board[^/]*/[\w-]+:',
    "deploy/compose/*.yml": r'tags: \["board[^/]*/[\w-]+:',
}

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


def run_promises(module: str, *arguments: str | Path) -> str:
    """Run a program of tests/promises, and return its output."""
    return run(
        sys.executable, "-m", f"promises.{module}", *arguments, PYTHONPATH=f"{ROOT}/tests:{ROOT}/tests/support:{ROOT}/tools"
    )


def require_higher(version: str, earlier: str, which: str) -> None:
    if [*map(int, version.split("."))] <= [*map(int, earlier.split("."))]:
        raise ReleaseError(f"{version} is not higher than {earlier}, {which}")


def require_committed() -> None:
    if uncommitted := run("git", "status", "--porcelain", "--untracked-files=normal"):
        raise ReleaseError(f"commit or remove these changes first:\n{uncommitted.rstrip()}")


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


def with_release(version: str) -> Texts:
    """Return the page with this release in its table of versions. If the table has a row for it, that keeps its data format."""
    page = read(UPGRADING)
    newest = ROW.search(page)
    if newest is None:
        raise ReleaseError(f"{UPGRADING} has no table of versions with rows like '| 1.2.0 | `v1.2.0` | 14 |'")
    if newest["version"] == version:
        row, rest = f"| {version} | `v{version}` | {newest['cell']} |", page[newest.end() :]
    else:
        require_higher(version, newest["version"], f"the first row of the table in {UPGRADING}")
        row, rest = f"| {version} | `v{version}` | {newest['format']} |\n", page[newest.start() :]
    return {UPGRADING: page[: newest.start()] + row + rest}


def frozen_schemas(version: str) -> Texts:
    """Return a copy of the events' schemas, or nothing if an earlier release has frozen an equal one."""
    schemas = run(sys.executable, "libs/events/tests/test_compatibility.py")
    frozen = [json.loads(path.read_bytes()) for path in ROOT.glob("libs/events/tests/released/*.json")]
    return {} if json.loads(schemas) in frozen else {f"libs/events/tests/released/{version}.json": schemas}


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
    run_promises("write_data", data_format)


def create_tag(version: str, notes: str, commit: str) -> None:
    # By default, git would drop the lines of the notes that begin with "#".
    run("git", "tag", "--annotate", "--cleanup=whitespace", "--message", f"Version {version}\n\n{notes}", f"v{version}", commit)


def release(version: str) -> None:
    if not re.fullmatch(rf"{NUMBER}\.{NUMBER}\.{NUMBER}", version):
        raise ReleaseError(f"{version!r} is not allowed as a version; three numbers are, such as 1.2.0")
    require_committed()
    tag, current = f"v{version}", tomllib.loads(read("pyproject.toml"))["project"]["version"]
    require_higher(version, current, "the version of this checkout")
    notes = changelog_section(version)
    if run("git", "tag", "--list", tag):
        raise ReleaseError(f"the tag {tag} exists; choose another version, or delete the tag if it was never pushed")
    texts = with_version(current, version) | with_release(version) | frozen_schemas(version)
    # This fails if the API has a break that the changelog does not name, which the new document would hide.
    texts[f"{TESTDATA}/openapi.json"] = run_promises("public_api")
    data_format = next(ROW.finditer(texts[UPGRADING]))["format"]
    is_new = not (ROOT / TESTDATA / f"format-{data_format}.json").exists()
    fixture = [f"{TESTDATA}/format-{data_format}{suffix}" for suffix in (".json", ".tar.xz")] if is_new else []
    with undone_on_failure([*texts, *fixture]):
        if is_new:
            write_fixture(data_format)
        commit_files(texts, fixture, f"{SUBJECT.format(version)}\n\nThe next release is tested against its docs and its API.")
        create_tag(version, notes, "HEAD")
    print(f"committed and tagged {tag}, with data format {data_format}; before you publish it, run ./board release --gate")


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
        description="Set the version, store the API and the fixture of a new data format, commit, and create the tag.",
        epilog="First commit the version's section in CHANGELOG.md. See docs/releasing.md.",
    )
    action = parser.add_mutually_exclusive_group(required=True)
    action.add_argument("version", metavar="VERSION", nargs="?", help="such as 1.2.0")
    action.add_argument("--gate", action="store_true", help="run the tests that a release must pass, in a clone of this commit")
    action.add_argument("--pins", action="store_true", help="list the pins that have a newer release, as the gate does")
    action.add_argument("--tags", action="store_true", help="create the missing tags of all releases from the history")
    return parser.parse_args(argv)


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
        release(options.version)
    except (ReleaseError, LookupError, subprocess.SubprocessError) as error:
        print(f"board: {error}\nNothing was changed.", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130
    return 0


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # It cleans up as Ctrl-C does.
    sys.exit(main(sys.argv[1:]))
