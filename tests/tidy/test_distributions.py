"""Checks the packaging metadata that pdm_build.py collects: the root agrees with its members, and none requires another by name.

A "member" is one of the Python projects in this repository. The root is the top-level distribution, which contains nearly all of
them. A project bundles copies of the members that it needs, because a requirement by name would let a stranger's package of that
name be installed. `collect(project)` returns such a bundle: its `files` and its third-party `requirements`.
"""

import runpy
import shutil
import subprocess
import sys
import sysconfig
import tomllib
from pathlib import Path
from typing import Any

import pytest
from board_cli.services import ROOT, SERVICES, installed
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name
from wheels import copy_sources

collect = runpy.run_path(str(ROOT / "pdm_build.py"))["collect"]
MEMBERS = sorted(path.parent for pattern in ("*", "libs/*", "services/*") for path in ROOT.glob(f"{pattern}/pyproject.toml"))
# These members are left out of the root distribution, because their commands need a checkout.
NOT_IN_THE_ROOT = {ROOT / "simulation", ROOT / "playground"}
# A user's own service has a version of its own, and need not be built apart from the board.
OF_USERS = {service.directory for service in SERVICES.values() if not service.is_built_in}


def manifest(project: Path) -> dict[str, Any]:
    return tomllib.loads((project / "pyproject.toml").read_text("utf-8"))


def declared(project: Path) -> list[str]:
    """The requirements that its own pyproject.toml names, with those of its extras."""
    tables = manifest(project)
    lists = [table.get("dependencies", []) for table in (tables["project"], tables["tool"].get("bundle", {}))]
    lists += tables["project"].get("optional-dependencies", {}).values()
    return [text for texts in lists for text in texts if not text.startswith(".")]  # Entries with a dot are paths of members.


@pytest.mark.parametrize("project", [ROOT, *MEMBERS], ids=lambda path: str(path.relative_to(ROOT)))
def test_requirements_are_not_ours_and_have_bounds_around_their_pin(project: Path) -> None:
    ours = {canonicalize_name(manifest(distribution)["project"]["name"]) for distribution in (ROOT, *MEMBERS)}
    lines = [line.partition(";")[0].partition("==") for line in (ROOT / "constraints.txt").read_text("utf-8").splitlines()]
    to_build = [] if project in OF_USERS else manifest(project)["build-system"]["requires"]
    for requirement in map(Requirement, declared(project) + to_build):
        name = canonicalize_name(requirement.name)
        assert name not in ours, f"pip would ask an index for {name}; name its path in [tool.bundle]"
        operators = {specifier.operator for specifier in requirement.specifier}
        assert operators - {"!="} == {">=", "<"}, f"{requirement} needs both bounds"
        pins = [version for pinned, _, version in lines if canonicalize_name(pinned) == name]  # With markers there are several.
        assert pins and all(pin in requirement.specifier for pin in pins)


@pytest.mark.parametrize("project", [ROOT, ROOT / "libs/servicekit"], ids=["root", "servicekit"])
def test_only_releases_of_django_with_the_security_fixes_are_allowed(project: Path) -> None:
    requirements = map(Requirement, collect(project).requirements)
    (django,) = (requirement for requirement in requirements if requirement.name == "Django")
    first_fixed = {"5.2": 20, "6.0": 11, "6.1": 4}  # By Django's release notes, these three fix the same vulnerabilities.
    for series, first in first_fixed.items():
        allowed = [patch for patch in range(30) if f"{series}.{patch}" in django.specifier]
        assert allowed == list(range(first, 30)), series


def test_every_development_tool_has_a_pin() -> None:
    pinned = {canonicalize_name(line.partition("==")[0]) for line in (ROOT / "constraints.txt").read_text("utf-8").splitlines()}
    entries = [entry for group in manifest(ROOT)["dependency-groups"].values() for entry in group if isinstance(entry, str)]
    assert {canonicalize_name(Requirement(entry).name) for entry in entries} - pinned == set()


@pytest.mark.parametrize("member", sorted(set(MEMBERS) - OF_USERS), ids=lambda path: str(path.relative_to(ROOT)))
def test_member_is_built_as_the_root_is(member: Path) -> None:
    tables = manifest(member)
    expected = manifest(ROOT)["build-system"]
    if member not in {ROOT / "broker", *NOT_IN_THE_ROOT}:  # Only these contain the broker, whose record loop is compiled.
        expected["requires"] = [text for text in expected["requires"] if Requirement(text).name != "cython"]
    assert tables["build-system"] == expected
    # The back end ignores a hook that does not exist, and would build a wheel without requirements.
    assert (member / tables["tool"]["pdm"]["build"]["custom-hook"]).resolve() == ROOT / "libs/wire/pdm_build.py"
    assert tables["tool"]["pdm"]["build"]["wheel-data"] == manifest(ROOT)["tool"]["pdm"]["build"]["wheel-data"]
    for name in tables["project"].get("license-files", []):
        assert (member / name).read_bytes() == (ROOT / name).read_bytes(), "copy the root's"


def test_editable_installation_adds_only_existing_source_directories_to_the_path() -> None:
    packages = Path(sysconfig.get_path("purelib"))
    lines = [line for file in packages.glob("*tinykraft_board*.pth") for line in file.read_text("locale").splitlines()]
    added = {(packages / line).resolve() for line in lines}
    assert ROOT / "broker/src" in added
    assert [path for path in added if path == ROOT or not path.is_dir()] == []


@pytest.mark.parametrize("member", ["broker", "libs/servicekit"])
def test_member_that_runs_on_windows_needs_no_uvloop_there(member: str) -> None:
    windows = {"sys_platform": "win32"}
    needed = map(Requirement, collect(ROOT / member).requirements)
    assert "uvloop" not in {found.name for found in needed if found.marker is None or found.marker.evaluate(windows)}
    assert "Operating System :: Microsoft :: Windows" in manifest(ROOT / member)["project"]["classifiers"]


@pytest.mark.ci
def test_the_root_has_the_packages_requirements_and_programs_of_the_members() -> None:
    members, bundle = [member for member in MEMBERS if member not in NOT_IN_THE_ROOT], collect(ROOT)
    assert bundle.requirements | set(declared(ROOT)) == {text for member in members for text in declared(member)}
    modules = {path.relative_to(member / "src").as_posix() for member in members for path in (member / "src").rglob("*.py")}
    assert modules <= bundle.files.keys()
    for table in ("scripts", "entry-points"):
        of_members = {name: value for member in members for name, value in manifest(member)["project"].get(table, {}).items()}
        assert manifest(ROOT)["project"][table] == of_members


def test_distributions_and_docs_have_one_version() -> None:
    (version,) = {manifest(project)["project"]["version"] for project in {ROOT, *MEMBERS} - OF_USERS}
    assert f"\n## {version}\n" in (ROOT / "CHANGELOG.md").read_text("utf-8")
    assert f"\n| {version} | " in (ROOT / "docs/upgrading.md").read_text("utf-8")


@pytest.mark.ci
@pytest.mark.parametrize("program", manifest(ROOT)["project"]["scripts"])
def test_each_program_prints_that_version(program: str) -> None:
    command = [Path(sys.executable).with_name(program), "--version"]
    printed = subprocess.run(command, capture_output=True, text=True, timeout=60, check=True).stdout
    assert printed == manifest(ROOT)["project"]["version"] + "\n"


def test_servicekit_carries_the_transport_and_needs_celery_only_with_its_extra() -> None:
    bundle = collect(ROOT / "libs/servicekit")
    assert "tinykraft_celery/transport.py" in bundle.files
    assert not {"celery", "kombu"} & {Requirement(text).name for text in bundle.requirements}


@pytest.mark.parametrize(
    ("member", "packages"), [("libs/servicekit", {"tinykraft_celery", "tinykraft_wire"}), ("libs/lessons", set())]
)
def test_library_carries_only_the_packages_that_it_imports(member: str, packages: set[str]) -> None:
    assert {name.partition("/")[0] for name in collect(ROOT / member).files} == packages


@pytest.mark.parametrize("newest_allowed", ["4.6.0", "5.2.1", "5.3.1"], ids=["celery 5.3.4", "celery 5.5.3", "celery 5.4.0"])
def test_servicekit_allows_the_redis_client_of_celery(newest_allowed: str) -> None:
    (redis,) = [found for found in map(Requirement, collect(ROOT / "libs/servicekit").requirements) if found.name == "redis"]
    assert newest_allowed in redis.specifier


@pytest.mark.ci
def test_new_service_is_bundled_into_the_root_automatically(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    checkout = copy_sources(tmp_path)
    new = shutil.copytree(checkout / "services/popular", checkout / "services/trending")
    (new / "src/popular").rename(new / "src/trending")
    # The copy gets its own name and port, a third-party requirement, and two members by name, which must be dropped.
    text = (new / "pyproject.toml").read_text("utf-8").replace("popular", "trending").replace("port = 3", "port = 69")
    (new / "pyproject.toml").write_text(
        text.replace("dependencies = [", 'dependencies = ["numpy>=2,<3", "board-events", "Board_Servicekit>=0.1", '), "utf-8"
    )
    bundle = collect(checkout)
    assert bundle.requirements - collect(ROOT).requirements == {"numpy>=2,<3"}
    # Unpack the bundle as an installation would, and let `installed` discover its services.
    for name, content in bundle.files.items():
        (tmp_path / "site" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "site" / name).write_bytes(content)
    monkeypatch.setattr("sys.path", [str(tmp_path / "site")])
    found = installed()
    trending = found.pop("trending")
    assert (trending.package, trending.port, (trending.directory / "manage.py").is_file()) == ("trending", 69, True)
    assert found == SERVICES
