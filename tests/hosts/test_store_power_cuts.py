"""A power cut right after a command or a request has ended, for the stores other than the brokers.

Only the store in question is on the disk that is cut. On ext4, an fsync of any other store would save its new names too.
"""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from board_cli.deployment import clubs, first_location
from board_cli.deployment.layout import Layout
from board_cli.running.startup import stores
from board_cli.services import ROOT, SERVICES
from board_cli.upkeep.purging import files
from hosts.disks import Disk
from hosts.network import Network
from peers.valkey import valkey
from servicekit.runtime.valkey_fsync import wait_for_fsync

SCRIPTS = ROOT / "deploy/compose/scripts"


@pytest.fixture
def disk(network: Network) -> Iterator[Disk]:
    disk = Disk(network.directory / "disk")
    yield disk
    disk.remove()


def cut(disk: Disk) -> None:
    disk.cut_power()
    disk.restore_power()


def contents(directory: Path) -> dict[str, bytes]:
    return {str(path.relative_to(directory)): path.read_bytes() for path in directory.rglob("*") if path.is_file()}


def assert_a_cut_changes_nothing(disk: Disk) -> None:
    before = contents(disk.path)
    assert before
    cut(disk)
    assert contents(disk.path) == before


def run_python(program: str, *arguments: Path, **environment: str) -> None:
    subprocess.run([sys.executable, "-c", program, *arguments], env=os.environ | environment, check=True, timeout=120)


def test_the_clusters_id_survives(disk: Disk) -> None:
    stores.name_cluster(Layout(disk.path))
    assert_a_cut_changes_nothing(disk)


def test_the_first_location_survives(disk: Disk) -> None:
    first_location.note(disk.path, 8000)
    assert_a_cut_changes_nothing(disk)


def test_a_clubs_objection_survives(disk: Disk, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(clubs, "objection", lambda layout: "it is public")
    layout = Layout(disk.path)
    layout.paths.club_objection_file.parent.mkdir(exist_ok=True)
    clubs.remember_objection(layout)
    assert_a_cut_changes_nothing(disk)


def test_purged_log_files_stay_empty(disk: Disk) -> None:
    layout = Layout(disk.path)
    layout.paths.log_directory.mkdir()
    for name in ("web.log", f"web.log{files.ROTATED_SUFFIX}"):
        (layout.paths.log_directory / name).write_text("a deleted text")
    subprocess.run(["sync", "-f", disk.path], check=True)
    files.empty_logs(layout)
    assert_a_cut_changes_nothing(disk)


def test_a_backup_to_standard_output_survives(disk: Disk) -> None:
    program = "from board_cli.upkeep.backups import output\nwith output.standard_output() as write: write(b'an archive')"
    with (disk.path / "board.zip").open("wb") as file:
        subprocess.run([sys.executable, "-c", program], stdout=file, check=True, timeout=120)
    assert_a_cut_changes_nothing(disk)


def test_the_keys_survive(disk: Disk) -> None:
    stores.make_keys(Layout(disk.path), lambda: None)
    assert_a_cut_changes_nothing(disk)


@pytest.mark.parametrize(
    "change",
    ["operations.replace(storage, 'pictures/1/a', ContentFile(b'new'))", "storage.delete('pictures/1/a')"],
    ids=["replaced", "deleted"],
)
def test_a_change_of_an_upload_survives(disk: Disk, tmp_path: Path, change: str) -> None:
    program = f"""
import sys, django
from django.core.files.base import ContentFile
django.setup()
from board_web.shared.uploads import operations
storage = operations.storage_at(sys.argv[1])
storage.save('pictures/1/a', ContentFile(b'old'))
storage.save('pictures/1/b', ContentFile(b'other'))
{change}
"""
    stores.make_keys(layout := Layout(tmp_path), lambda: None)
    environment = layout.service_env(SERVICES["web"])
    run_python(program, disk.path / "uploads", **environment | {"DJANGO_SETTINGS_MODULE": "board_web.settings"})
    assert_a_cut_changes_nothing(disk)


def test_a_commit_of_search_survives(disk: Disk) -> None:
    """Otherwise a cut could undo a rebuild that was reported as done. The process ends without a checkpoint."""
    program = """
import os, django
django.setup()
from django.db import connection
connection.cursor().execute("CREATE TABLE rebuilt (number)")
os._exit(0)
"""
    environment = {"DJANGO_SETTINGS_MODULE": "search.settings", "DATABASE_URL": f"sqlite:///{disk.path}/db.sqlite3"}
    run_python(program, **environment)
    cut(disk)
    run_python(program.replace("CREATE TABLE rebuilt (number)", "SELECT number FROM rebuilt"), **environment)


def test_composes_scripts_survive(disk: Disk) -> None:
    (disk.path / "valkey").mkdir()
    script = (SCRIPTS / "share.sh").read_text().replace("/volumes", str(disk.path)).replace("/opt/board/scripts", str(SCRIPTS))
    subprocess.run(["sh", "-c", script], check=True)
    assert_a_cut_changes_nothing(disk)


def test_composes_database_passwords_survive(disk: Disk) -> None:
    (disk.path / "web").mkdir()
    script = "psql() { :; }\n" + (SCRIPTS / "databases.sh").read_text().replace("/passwords", str(disk.path))
    subprocess.run(["sh", "-c", script, "databases.sh", "web"], check=True)
    assert_a_cut_changes_nothing(disk)


def test_valkey_keeps_what_was_written_before_a_wait_for_its_fsync(disk: Disk, tmp_path: Path) -> None:
    with valkey(disk.path, {"appendfsync": "everysec", "logfile": str(tmp_path / "valkey.log")}) as server:
        with server.client() as client:
            client.set("live", "2")  # Valkey has just started, so its next fsync is a second away.
        wait_for_fsync(server.url)
        os.kill(server.pid, signal.SIGSTOP)
        disk.cut_power()
        server.kill()
        disk.restore_power()
        server.start()
        with server.client() as client:
            assert client.get("live") == "2"
