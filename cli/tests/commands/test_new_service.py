"""Tests of what `new-service` and `makemigrations` refuse, and that a failure leaves nothing behind."""

import shutil
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
from board_cli.__main__ import WITH_CHECKOUT, main
from board_cli.commands import new_service
from board_cli.compose import caddyfile, dev_file, generator, listings
from board_cli.errors import CliError
from board_cli.scaffolding import names
from board_cli.services import ROOT, SERVICES, USER_PORTS
from prerequisites import needs_clone

COMPOSE = generator.FILE.read_text("utf-8") + generator.BASE_FILE.read_text("utf-8")


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("Word_Counter", "only a-z, 0-9 and single hyphens, as in word-counter"),
        *((name, "is not allowed") for name in ("", "9lives", "a--b", "a-", "../up", "단어", "line\n")),
        ("a" * 31, "has 31 characters; at most 30"),
        ("popular", "is taken: services/popular exists"),
        ("class", "is a keyword of Python"),
        ("json", "would hide the Python module json"),
        ("rest-framework", "would hide the Python module rest_framework"),
        ("log", "is reserved for the data directory"),
        ("off", "is reserved for YAML"),
        ("database", "is reserved for the variable DATABASE_URL"),
        ("mail-worker", "has -worker, which is reserved"),
        ("pg-stats", "has pg-, which is reserved"),
        ("wire", "another part of this repository"),
        *((name, "is taken in docker-compose.yml") for name in ("postgres", "example", "aws-endpoint")),
    ],
)
def test_unusable_name_is_refused_with_its_reason(name: str, message: str) -> None:
    with pytest.raises(CliError, match=message):
        names.check(name, COMPOSE)


def test_the_first_free_port_is_taken_until_none_is_left() -> None:
    services = [replace(SERVICES["popular"], port=port) for port in USER_PORTS]
    assert [new_service.free_port(services[:count]) for count in (0, 1, 2, 11)] == [8, 9, 30, 39]
    with pytest.raises(CliError, match="all 12 ports for your own services are taken"):
        new_service.free_port(services)


@pytest.fixture
def lists(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> list[Path]:
    """Make the command write into `tmp_path`, and return the copies of the files that list the services."""
    places = ((generator, "FILE"), (generator, "SCALE_FILE"), (listings, "VALUES"), (listings, "ALERTS"), (caddyfile, "FILE"))
    places += ((generator, "BASE_FILE"), (dev_file, "FILE"))
    for module, name in places:
        monkeypatch.setattr(module, name, Path(shutil.copy(getattr(module, name), tmp_path)))
    (tmp_path / "services").mkdir()
    for name, service in SERVICES.items():
        (tmp_path / "services" / name).symlink_to(service.directory)
    for module in (new_service, listings):
        monkeypatch.setattr(module, "ROOT", tmp_path)
        monkeypatch.setattr(module, "DIRECTORY", tmp_path / "services")
    return [getattr(module, name) for module, name in places]


@pytest.mark.parametrize("fault", ["the last file cannot be written", "a list is gone"])
def test_a_failure_leaves_no_trace(fault: str, lists: list[Path], tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    if fault == "a list is gone":
        listings.VALUES.write_text("partitions: 3\n")
    else:
        listings.ALERTS.with_suffix(".tmp").mkdir()
    before = [path.read_bytes() for path in lists]
    assert main(["new-service", "half-done"]) == 1
    expected = "values.yaml has lost its list" if fault == "a list is gone" else "no service was written"
    assert expected in capsys.readouterr().err
    assert [path.read_bytes() for path in lists] == before
    assert not (tmp_path / "services/half-done").exists()


@needs_clone
@pytest.mark.parametrize("release", ["ac382efe", "f20dd711"])
def test_the_compose_file_of_an_earlier_release_is_not_rewritten(lists: list[Path], release: str) -> None:
    generator.FILE.write_bytes(subprocess.check_output(["git", "show", f"{release}:docker-compose.yml"], cwd=ROOT, timeout=60))
    with pytest.raises(CliError, match="is that of an earlier release"):
        listings.update()


def test_a_new_database_of_a_service_with_hand_written_containers_is_not_ignored() -> None:
    services = SERVICES | {"popular": replace(SERVICES["popular"], database=True)}
    with pytest.raises(CliError, match="give popular and popular-worker the environment"):
        listings.renewed(list(services.values()))


def test_an_operators_entries_in_the_chart_stay(lists: list[Path]) -> None:
    edited = listings.VALUES.read_text().replace("  search: {", "  # Ours is busy.\n  search:\n    { resources: {},")
    listings.VALUES.write_text(edited)
    assert listings.update() == []


def test_a_container_without_the_checkout_says_how_to_mount_it(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr("board_cli.__main__.IN_CHECKOUT", False)
    monkeypatch.setenv("BOARD_IN_COMPOSE", "1")
    assert main(["new-service", "word-count"]) == 1
    assert capsys.readouterr().err.endswith(f"{WITH_CHECKOUT} new-service word-count\n")


@pytest.mark.parametrize("name", ["popular", "nothing"])
def test_makemigrations_names_the_services_with_a_database(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["makemigrations", name]) == 1
    assert f"'{name}' is not a service with a database; these are: web, article" in capsys.readouterr().err


@pytest.mark.full
def test_makemigrations_passes_options_on_to_django(capfd: pytest.CaptureFixture[str]) -> None:
    assert main(["makemigrations", "comment", "--merge", "--dry-run"]) == 0
    assert capfd.readouterr().out == "No conflicts detected to merge.\n"
