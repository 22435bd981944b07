"""Tests `./board release` and the guides' commands for releases, in small repositories.

The real snapshots take half a minute, so short scripts stand in for the programs that print them.
"""

import re
import subprocess
import tomllib
from pathlib import Path

import pytest
import release
import yaml
from board_cli import __version__
from board_cli.services import ROOT, SERVICES
from peers.earlier import commit_of
from promises.surface import RELEASES

pytestmark = pytest.mark.full

# Prints which checkout it was asked about, by the text of a file there.
SNAPSHOT = "import json, pathlib, sys\nprint(json.dumps({'of': pathlib.Path(sys.argv[1], 'code').read_text()}))\n"
LIST = 'RELEASES = (\n    "aaaaaaaa",\n)\n'
FILES = {
    ".gitignore": "__pycache__\n",
    "code": "first",
    "pyproject.toml": '[project]\nversion = "0.9.0"\ndependencies = ["other==0.9.0"]\n',
    "cli/src/board_cli/__init__.py": '__version__ = "0.9.0"\n',
    "deploy/helm/board/Chart.yaml": "version: 0.9.0\nappVersion: 0.9.0\n",
    "deploy/compose/services.yml": 'tags: ["board${BOARD_NUMBER:-}/read-view:0.9.0"]\n',
    "CHANGELOG.md": "## 0.11.0\n\n## 0.10.0\n\n### Polls\n\n- They close.\n\n## 0.9.0\n\n- Search.\n",
    "docs/upgrading.md": "|---|---|---|\n| 0.9.0 | this release | 2: search |\n| 0.8.0 | `aaaaaaaa` | 1 |\n",
    "libs/events/tests/test_compatibility.py": "print('{\"created\": 1}')\n",
    "libs/events/tests/released/0.8.0.json": '{"created": 1}',
    "tests/crash/test_upgrade_from_releases.py": LIST,
    "tests/promises/surface.py": SNAPSHOT + LIST,
    "tests/promises/names.py": SNAPSHOT,
    "tests/promises/write_data.py": (
        "import sys\nfor end in ('json', 'tar.xz'): open(f'tests/promises/testdata/format-{sys.argv[2]}.{end}', 'x').close()\n"
    ),
    "tests/promises/testdata/surface-aaaaaaaa.json": "{}",
    "tests/promises/testdata/format-2.json": "{}",
}
NEW_FORMAT = {"docs/upgrading.md": FILES["docs/upgrading.md"].replace("| 0.9.0", "| 0.10.0 | next | 3: polls |\n| 0.9.0")}


def git(directory: Path, *words: str | Path) -> str:
    return subprocess.run(["git", *words], cwd=directory, capture_output=True, text=True, timeout=60, check=True).stdout.strip()


def commit(repository: Path, files: dict[str, str]) -> str:
    for name, text in files.items():
        (repository / name).parent.mkdir(parents=True, exist_ok=True)
        (repository / name).write_text(text)
    git(repository, "add", "--all")
    git(repository, "commit", "--allow-empty", "--message", "A change.")
    return git(repository, "rev-parse", "HEAD")


def state(repository: Path) -> list[str]:
    return [git(repository, "show-ref", "--head"), git(repository, "status", "--porcelain")]


@pytest.fixture
def repository(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A repository of FILES on which the tool works. Git ignores the user's own settings."""
    (tmp_path / "gitconfig").write_text("[user]\nname = test\nemail = test@example.com\n")
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", str(tmp_path / "gitconfig"))
    monkeypatch.setattr(release, "ROOT", tmp_path / "origin")
    git(tmp_path, "init", "origin")
    commit(tmp_path / "origin", FILES)
    return tmp_path / "origin"


def test_a_release_is_one_tagged_commit_that_a_clone_without_tags_finds(repository: Path, tmp_path: Path) -> None:
    assert release.main(["0.10.0"]) == 0
    assert git(repository, "status", "--porcelain") == ""
    assert git(repository, "describe") == "v0.10.0"
    assert git(repository, "tag", "--format=%(contents)") == "Version 0.10.0\n\n### Polls\n\n- They close."
    assert git(repository, "grep", "-hF", "0.9.0", "--", ":!*.md") == 'dependencies = ["other==0.9.0"]'
    assert "|\n| 0.10.0 | `v0.10.0` | 2 |\n| 0.9.0 | " in release.read("docs/upgrading.md")
    assert all(release.read(path).endswith('"aaaaaaaa",\n    "v0.10.0",\n)\n') for path in release.RELEASE_LISTS)
    added = git(repository, "diff", "--name-only", "--diff-filter=A", "HEAD~").split()
    assert added == [f"tests/promises/testdata/{kind}-v0.10.0.json" for kind in ("names", "surface")]

    released = git(repository, "rev-parse", "HEAD")
    commit(repository, {"code": "later"})
    git(tmp_path, "clone", "--no-tags", repository, "clone")
    assert commit_of("v0.10.0", repository) == commit_of("v0.10.0", tmp_path / "clone") == released
    with pytest.raises(LookupError, match=r"v0\.11\.0"):
        commit_of("v0.11.0", repository)


def test_a_new_data_format_gets_a_fixture_and_changed_schemas_a_copy(repository: Path) -> None:
    commit(repository, NEW_FORMAT | {"libs/events/tests/test_compatibility.py": "print('{\"voted\": 1}')\n"})
    assert release.main(["0.10.0"]) == 0
    assert git(repository, "show", "HEAD:libs/events/tests/released/0.10.0.json") == '{"voted": 1}'
    assert len(git(repository, "ls-files", "tests/promises/testdata/format-3.*").split()) == 2
    assert "|---|\n| 0.10.0 | `v0.10.0` | 3: polls |\n| 0.9.0 | " in release.read("docs/upgrading.md")


def test_an_earlier_commit_is_recorded_once_with_its_own_code(repository: Path, capsys: pytest.CaptureFixture[str]) -> None:
    name = git(repository, "rev-parse", "--short=8", "HEAD")
    commit(repository, {"code": "later"})
    assert release.main(["0.9.0", "--record", "HEAD~"]) == 0
    assert git(repository, "show", f"HEAD:tests/promises/testdata/surface-{name}.json") == '{"of": "first"}'
    assert f"|---|\n| 0.9.0 | `{name}` | 2: search |\n| 0.8.0 | " in release.read("docs/upgrading.md")
    assert git(repository, "tag") == ""
    assert release.main(["0.9.0", "--record", name]) == 1
    assert "already released" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("arguments", "preparation", "message"),
    [
        ("v0.10.0", "", "three numbers"),
        ("0.10.0", "echo changed >code", " M code"),
        ("0.10.0", "touch notes", "?? notes"),
        ("0.9.0", "", "not higher than 0.9.0"),
        ("0.8.1", "", "not higher than 0.9.0"),
        ("0.11.0", "", "'## 0.11.0'"),
        ("0.12.0", "", "'## 0.12.0'"),
        ("0.10.0", "git tag v0.10.0", "the tag v0.10.0 exists"),
        ("0.10.0", "echo >deploy/compose/services.yml && git commit -am Moved.", "deploy/compose/*.yml lacks the version"),
        ("0.10.0", "echo 'exit(\"no import\")' >tests/promises/names.py && git commit -am Broken.", "no import"),
        ("0.9.0 --record nothing", "", "not a commit"),
        ("0.10.0 --record HEAD", "", "has the version 0.9.0"),
    ],
)
def test_a_refusal_names_its_cause_and_changes_nothing(
    repository: Path, capsys: pytest.CaptureFixture[str], arguments: str, preparation: str, message: str
) -> None:
    subprocess.run(["sh", "-ec", preparation], cwd=repository, timeout=60, check=True)
    before = state(repository)
    assert release.main(arguments.split()) == 1
    assert message in capsys.readouterr().err
    assert state(repository) == before


def test_a_failure_of_the_last_step_undoes_the_others(repository: Path, capsys: pytest.CaptureFixture[str]) -> None:
    commit(repository, NEW_FORMAT)
    git(repository, "config", "tag.gpgSign", "true")
    git(repository, "config", "gpg.program", "false")
    before = state(repository)
    assert release.main(["0.10.0"]) == 1
    assert "git tag --annotate failed" in capsys.readouterr().err
    assert state(repository) == before


@pytest.mark.skipif(not (ROOT / ".git").exists(), reason="git: this checkout is not a clone")
def test_the_tool_finds_the_version_and_the_lists_of_this_checkout() -> None:
    texts = release.with_version(__version__, "999.0.0") | release.with_release("999.0.0", "v999.0.0")
    built_in = [service for service in SERVICES.values() if service.is_built_in]
    for project in (ROOT, ROOT / "broker", ROOT / "libs/wire", *(service.directory for service in built_in)):
        assert tomllib.loads(texts[str(project.relative_to(ROOT) / "pyproject.toml")])["project"]["version"] == "999.0.0"
    modules = git(ROOT, "grep", "-l", "^__version__ = ", "--", "*/src/*").split()
    assert modules and all('\n__version__ = "999.0.0"\n' in texts[module] for module in modules)
    chart = yaml.safe_load(texts["deploy/helm/board/Chart.yaml"])
    assert chart["version"] == chart["appVersion"] == "999.0.0"
    for name in ("services", "infrastructure"):
        assert set(re.findall(r"}/[\w-]+:([\d.]+)", texts[f"deploy/compose/{name}.yml"])) == {"999.0.0"}
    assert all(f'    "{RELEASES[-1]}",\n    "v999.0.0",\n)' in texts[path] for path in release.RELEASE_LISTS)


def follow_guides(clone: Path, beginning: str, *pages: str) -> str:
    """Run the git command with this beginning, which must be the same on all pages. Return the commit that it leads to."""
    found = [re.findall(rf"{beginning} .*\)\"", (ROOT / page).read_text("utf-8")) for page in pages]
    assert all(found)
    (command,) = {command for commands in found for command in commands}
    subprocess.run(["sh", "-ec", command], cwd=clone, timeout=60, check=True)
    return git(clone, "rev-parse", "HEAD")


def test_the_guides_follow_the_releases_or_else_the_branch_and_never_go_back(repository: Path, tmp_path: Path) -> None:
    def clone(name: str, *options: str) -> Path:
        git(tmp_path, "clone", *options, repository.as_uri(), name)
        return tmp_path / name

    def install(name: str) -> str:
        return follow_guides(clone(name), "git switch", "docs/club.md", "docs/upgrading.md")

    def upgrade(name: str) -> str:
        return follow_guides(tmp_path / name, "git fetch", "docs/club.md", "docs/upgrading.md")

    def tagged(tag: str) -> str:
        released = commit(repository, {"code": tag})
        git(repository, "tag", "--annotate", "--message", tag, tag)
        commit(repository, {"code": f"after {tag}"})
        return released

    clone("branch")
    assert install("before tags") == git(repository, "rev-parse", "HEAD")
    untagged = commit(repository, {"code": "second"})
    assert upgrade("branch") == upgrade("before tags") == untagged

    first = tagged("v0.9.0")
    assert install("detached") == upgrade("detached") == upgrade("branch") == first
    clone("ahead")
    assert upgrade("ahead") == git(repository, "rev-parse", "HEAD")
    clone("no tags", "--no-tags")
    clone("shallow", "--depth=1", "--branch=v0.9.0")

    second = tagged("v0.10.0")
    assert {upgrade(name) for name in ("branch", "before tags", "detached", "ahead", "no tags", "shallow")} == {second}


@pytest.mark.parametrize("stop", ["./board down", "docker compose down"])
def test_each_upgrade_keeps_a_private_copy_of_the_data_outside_the_checkout(tmp_path: Path, stop: str) -> None:
    page = (ROOT / "docs/upgrading.md").read_text("utf-8")
    copying = re.search(rf"^{re.escape(stop)}\n(.*?)^git fetch", page, re.MULTILINE | re.DOTALL)[1]
    docker = 'docker() { if [ "$1" = volume ]; then echo board_keys; else cat data/key; fi; }\n'
    checkout, home, disk = (tmp_path / name for name in ("checkout", "my home", "disk"))
    for directory in (checkout, home, disk):
        directory.mkdir()
    (checkout / "data").symlink_to(disk)  # A copy of the link would be migrated together with the data.
    for content in ("first", "second"):
        (disk / "key").write_text(content)
        subprocess.run(["sh", "-ec", docker + copying], cwd=checkout, env={"HOME": str(home)}, timeout=60, check=True)
    assert [path.name for path in checkout.iterdir()] == ["data"]
    assert [copy.stat().st_mode & 0o777 for copy in home.iterdir()] == [0o700, 0o700]
    assert sorted(path.read_text() for path in home.rglob("*") if path.is_file()) == ["first", "second"]
