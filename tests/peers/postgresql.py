"""Starts a temporary PostgreSQL server for one test session, on a free port, from the binaries installed on the machine.

Without PostgreSQL, the tests that need it are skipped.
"""

import contextlib
import os
import pwd
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

from tinykraft.testing.ports import free_ports

START_TIMEOUT_SECONDS = 60
USER = "board"
# PostgreSQL refuses to run as root; its package brings this account.
ACCOUNT = "postgres"
# The locale of PostgreSQL's Docker image. It decides the order of texts.
IMAGE_LOCALE = "en_US.utf8"


class PostgresMissing(Exception):
    """There is no PostgreSQL on this machine."""


def binaries() -> Path:
    """The directory of initdb and pg_ctl: the newest that is installed."""
    places = sorted(Path("/usr/lib/postgresql").glob("*/bin"), key=lambda path: int(path.parent.name), reverse=True)
    on_path = shutil.which("pg_ctl")
    places += [Path(on_path).resolve().parent] if on_path else []
    for place in places:
        if (place / "initdb").exists() and (place / "pg_ctl").exists():
            return place
    raise PostgresMissing("PostgreSQL is not installed (package postgresql)")


def has_image_locale() -> bool:
    """Whether this machine has IMAGE_LOCALE. Without it, servers use C.UTF-8, and one test is reported as not run."""
    if shutil.which("locale") is None:
        return False
    return IMAGE_LOCALE.encode() in subprocess.check_output(["locale", "-a"], timeout=START_TIMEOUT_SECONDS).split()


@contextlib.contextmanager
def postgresql(database: str, connections: int = 50, **settings: object) -> Iterator[str]:
    """The URL of an empty database on a server that lives as long as the block."""
    bin_directory = binaries()
    account = ACCOUNT if os.geteuid() == 0 else None
    directory = Path(tempfile.mkdtemp(prefix="postgresql-"))
    data = directory / "data"
    try:
        if account is not None:
            entry = pwd.getpwnam(account)
            os.chown(directory, entry.pw_uid, entry.pw_gid)
        port = free_ports(1)[0]
        locale = IMAGE_LOCALE if has_image_locale() else "C.UTF-8"
        choices = ("--auth=trust", "--encoding=UTF8", f"--locale={locale}", "--no-sync")
        _run(account, bin_directory / "initdb", "-D", data, "-U", USER, *choices)
        options = f"-c listen_addresses=127.0.0.1 -p {port} -k {directory} -c fsync=off -c max_connections={connections}"
        options += "".join(f" -c {name}={value}" for name, value in settings.items())
        _run(account, bin_directory / "pg_ctl", "-D", data, "-w", "-l", directory / "log", "-o", options, "start")
        try:
            _run(account, bin_directory / "createdb", "-h", "127.0.0.1", "-p", port, "-U", USER, database)
            yield f"postgresql://{USER}@127.0.0.1:{port}/{database}"
        finally:
            _run(account, bin_directory / "pg_ctl", "-D", data, "-w", "-m", "immediate", "stop")
    finally:
        shutil.rmtree(directory, ignore_errors=True)


@contextlib.contextmanager
def standby(primary_url: str, slot: str = "") -> Iterator[str]:
    """The URL of the same database on a streaming standby that reports its queries to the primary (hot_standby_feedback)."""
    bin_directory, port = binaries(), free_ports(1)[0]
    account = ACCOUNT if os.geteuid() == 0 else None
    with tempfile.TemporaryDirectory(prefix="postgresql-") as directory:
        if account is not None:
            shutil.chown(directory, account)
        data = Path(directory, "data")
        copying = ["-d", primary_url, "-D", data, "-R", "-c", "fast", "--no-sync", *(["-C", "-S", slot] if slot else [])]
        _run(account, bin_directory / "pg_basebackup", *copying)
        options = f"-c listen_addresses=127.0.0.1 -p {port} -k {directory} -c fsync=off -c hot_standby_feedback=on"
        options += " -c wal_receiver_status_interval=1 -c max_prepared_transactions=1"
        _run(account, bin_directory / "pg_ctl", "-D", data, "-w", "-l", Path(directory, "log"), "-o", options, "start")
        try:
            yield urlsplit(primary_url)._replace(netloc=f"{USER}@127.0.0.1:{port}").geturl()
        finally:
            _run(account, bin_directory / "pg_ctl", "-D", data, "-w", "-m", "immediate", "stop")


def _run(account: str | None, *command: object) -> None:
    done = subprocess.run(
        [str(part) for part in command],
        user=account,
        cwd="/",
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=START_TIMEOUT_SECONDS,
        check=False,
    )
    assert done.returncode == 0, f"{command[0]} ended with {done.returncode}: {done.stdout[-2000:]}"
