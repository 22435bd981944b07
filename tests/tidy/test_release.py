"""Tests `./board release` and the guides' commands for releases, in small repositories.

Short scripts stand in for the slow programs that print the schemas and the OpenAPI document, and that write the stored data.
"""

import re
import subprocess
import tomllib
from pathlib import Path

import pytest
import release
import release_gate
import yaml
from board_cli import __version__
from board_cli.services import ROOT, SERVICES
from release_history import commit_of, releases, unreleased_notes
from run_tests import parse
from suites import SOAK, SUITES

pytestmark = pytest.mark.full

FILES = {
    ".gitignore": "__pycache__\n",
    "code": "first",
    "pyproject.toml": '[project]\nversion = "0.9.0"\ndependencies = ["other==0.9.0"]\n',
    "cli/src/board_cli/__init__.py": '__version__ = "0.9.0"\n',
    "deploy/helm/board/Chart.yaml": "version: 0.9.0\nappVersion: 0.9.0\n",
    "docker-compose.yml": 'tags: ["board${BOARD_NUMBER:-}/popular:0.9.0"]\n',
    "deploy/compose/infrastructure.yml": 'tags: ["board${BOARD_NUMBER:-}/read-view:0.9.0"]\n',
    "CHANGELOG.md": "## 0.11.0\n\n## 0.10.0\n\n### Polls\n\n- They close.\n\n## 0.9.0\n\n- Search.\n",
    "docs/upgrading.md": "|---|---|---|\n| 0.9.0 | this release | 2: search |\n| 0.8.0 | `aaaaaaaa` | 1 |\n",
    "libs/events/tests/test_compatibility.py": "print('{\"created\": 1}')\n",
    "libs/events/tests/released/0.8.0.json": '{"created": 1}',
    "tests/promises/public_api.py": "print('the new API')\n",
    "tests/promises/write_data.py": (
        "import sys\nfor end in ('json', 'tar.xz'): open(f'tests/promises/testdata/format-{sys.argv[1]}.{end}', 'x').close()\n"
    ),
    "tests/promises/testdata/openapi.json": "the old API",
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
    assert release.read("tests/promises/testdata/openapi.json") == "the new API\n"
    assert git(repository, "diff", "--name-only", "--diff-filter=A", "HEAD~") == ""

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
        ("0.10.0", "echo >deploy/compose/infrastructure.yml && git commit -am Moved.", "deploy/compose/*.yml lacks the version"),
        ("0.10.0", "echo 'exit(\"a break\")' >tests/promises/public_api.py && git commit -am Broken.", "a break"),
        ("--gate", "echo changed >code", " M code"),
        ("--tags", "", "lacks the release aaaaaaaa"),
        ("--tags", "git rev-parse HEAD >.git/shallow", "git fetch --unshallow"),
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
def test_the_tool_finds_the_version_and_the_table_of_this_checkout() -> None:
    texts = release.with_version(__version__, "999.0.0") | release.with_release("999.0.0")
    built_in = [service for service in SERVICES.values() if service.is_built_in]
    for project in (ROOT, ROOT / "broker", ROOT / "libs/wire", *(service.directory for service in built_in)):
        assert tomllib.loads(texts[str(project.relative_to(ROOT) / "pyproject.toml")])["project"]["version"] == "999.0.0"
    modules = git(ROOT, "grep", "-l", "^__version__ = ", "--", "*/src/*").split()
    assert modules and all('\n__version__ = "999.0.0"\n' in texts[module] for module in modules)
    chart = yaml.safe_load(texts["deploy/helm/board/Chart.yaml"])
    assert chart["version"] == chart["appVersion"] == "999.0.0"
    for path in ("docker-compose.yml", "deploy/compose/infrastructure.yml"):
        assert set(re.findall(r"}/[\w-]+:([\d.]+)", texts[path])) == {"999.0.0"}
    assert "| 999.0.0 | `v999.0.0` |" in texts["docs/upgrading.md"]


@pytest.fixture
def released(repository: Path) -> Path:
    """The repository at the release 0.10.0, without tags. Its first commit is 0.9.0, and its gate runs the variable PART."""
    first = git(repository, "rev-parse", "--short=8", "HEAD")
    (repository / ".ci").mkdir()
    (repository / ".ci/run").touch(0o755)
    table = f"| 0.10.0 | next | 3 |\n| 0.9.0 | `{first}` | 2 |\n"
    parts = {".ci/run": '#!/bin/sh\neval "$PART"\n', "tools/release_pins.py": "import os\nos.execl('.ci/run', 'run', 'pins')\n"}
    commit(repository, {"docs/upgrading.md": table, ".gitignore": "__pycache__\ndist\n", **parts})
    assert release.main(["0.10.0"]) == 0
    git(repository, "tag", "--delete", "v0.10.0")
    return repository


def test_tags_are_created_from_the_history_and_follow_a_repeated_release(released: Path) -> None:
    first = git(released, "rev-list", "--max-parents=0", "HEAD")
    git(released, "revert", "--no-edit", "HEAD")
    commit(released, {"code": "mended"})
    assert release.main(["0.10.0"]) == 0
    repeated = git(released, "rev-parse", "HEAD")
    git(released, "tag", "--delete", "v0.10.0")
    commit(released, {"docs/upgrading.md": "| 0.11.0 | next | 3 |\n" + release.read("docs/upgrading.md")})
    for _ in range(2):
        assert release.main(["--tags"]) == 0
        assert git(released, "tag", "--format=%(tag) %(object)").splitlines() == [f"v0.10.0 {repeated}", f"v0.9.0 {first}"]


def test_the_notes_of_a_release_count_as_unreleased_only_on_its_own_commit(released: Path) -> None:
    assert unreleased_notes(released).endswith("- They close.\n")
    commit(released, {"code": "later"})
    assert unreleased_notes(released) == "## 0.11.0\n"


def test_a_tag_on_another_commit_is_not_moved(released: Path, capsys: pytest.CaptureFixture[str]) -> None:
    git(released, "tag", "v0.9.0")
    before = state(released)
    assert release.main(["--tags"]) == 1
    assert "git tag --delete v0.9.0" in capsys.readouterr().err
    assert state(released) == before


def gate_logs(repository: Path) -> dict[str, str]:
    return {log.stem: log.read_text() for log in repository.glob("dist/gate/*.log")}


def test_the_gate_sees_only_the_commit(released: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BOARD_VENV", "/the/environment/of/the/checkout")
    monkeypatch.setenv("PART", 'echo edited >"$CI_ORIGINAL_CHECKOUT/code"; cat code; printf %s "$BOARD_VENV"')
    assert release.main(["--gate"]) == 0
    assert set(gate_logs(released).values()) == {"first"}
    assert f"the gate passed on {git(released, 'rev-parse', 'HEAD')}" in release.read("dist/gate/summary.txt")


def test_the_gate_upgrades_from_the_release_before_and_publishes_only_a_release(
    released: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("PART", 'echo "$@"')
    assert release.main(["--gate"]) == 0
    assert "[format-2]" in gate_logs(released)["upgrade-data"]
    assert "git push" in capsys.readouterr().out
    commit(released, {"code": "later"})
    assert release.main(["--gate"]) == 0
    assert "[format-3]" in gate_logs(released)["upgrade-data"]
    assert "git push" not in capsys.readouterr().out


def test_after_a_failed_part_the_gate_goes_on_and_the_next_run_is_whole(released: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    names = [part.name for part in release_gate.parts(releases(released)[1])]
    for attempt in ("first", "second"):
        monkeypatch.setenv("PART", f'printf {attempt}; [ "$2" != hosts ]')
        assert release.main(["--gate"]) == 1
        assert gate_logs(released) == dict.fromkeys(names, attempt)
        assert "the gate FAILED (separate-hosts)" in release.read("dist/gate/summary.txt")


def test_the_pins_are_checked_first_and_can_fail_the_gate(released: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PART", '[ "$1" != pins ]')
    monkeypatch.chdir(released)
    assert release.main(["--pins"]) == release.main(["--gate"]) == 1
    summary = release.read("dist/gate/summary.txt")
    assert summary.startswith("pins ") and "the gate FAILED (pins)" in summary


def test_a_failed_part_names_its_seed_and_keeps_its_reports(released, monkeypatch):
    monkeypatch.setenv("PART", 'mkdir -p dist/tests; printf %s "$BOARD_SEED" >dist/tests/seed; [ "$2" != hosts ]')
    assert release.main(["--gate"]) == 1
    seed = int(release.read("dist/gate/separate-hosts/seed"))
    assert seed > 0
    assert f"FAILED: BOARD_SEED={seed} .ci/run --soak hosts -k " in release.read("dist/gate/summary.txt")
    assert release.read("dist/gate/full-tier/seed") == "0"


@pytest.mark.parametrize(
    ("part", "minutes", "message"),
    [("sleep 600", 0.01, "FAILED: not run"), ("echo edited >code", 120, "differs from the commit in code")],
)
def test_the_gate_fails_without_time_or_in_a_changed_clone(
    released: Path, monkeypatch: pytest.MonkeyPatch, part: str, minutes: float, message: str
) -> None:
    monkeypatch.setenv("PART", part)
    monkeypatch.setattr(release_gate, "LIMIT_MINUTES", minutes)
    assert release.main(["--gate"]) == 1
    assert message in release.read("dist/gate/summary.txt")


def test_the_gate_runs_the_whole_full_tier(released, monkeypatch):
    monkeypatch.setenv("PART", 'echo "$@"')
    assert release.main(["--gate"]) == 0
    plan = parse(gate_logs(released)["full-tier"].split())
    assert (plan.tier, plan.suites, plan.pytest_options) == ("full", list(SUITES), [])


def test_the_gate_names_tests_that_exist_and_has_each_suite_of_the_soak() -> None:
    scenarios = [part for part in release_gate.parts(releases()[0]) if part.suite]
    assert {part.suite for part in scenarios} >= {suite.name for suite in SUITES if suite.tier == SOAK}
    for part in scenarios:
        directory = ROOT / parse(part.command[1:]).suites[0].path
        function = part.tests.partition("[")[0]
        assert any(f"def {function}(" in path.read_text("utf-8") for path in directory.glob("test_*.py")), part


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
