"""Samples a board's resource use over time and writes it as CSV, with one row for each sample and one column for each curve.

A curve is named `kind:subject`. `growth` checks the curves for leaks.
"""

import csv
import os
import re
import sqlite3
from collections import Counter
from contextlib import closing, suppress
from pathlib import Path

from board_cli.deployment.secret_paths import VALKEY_PASSWORD_FILE
from board_cli.running.clients import valkey
from board_cli.services import SERVICES
from running_board import ANSWER_TIMEOUT_SECONDS, EmbeddedBoard

Sample = dict[str, float]


def database(board: EmbeddedBoard, service: str) -> closing[sqlite3.Connection]:
    """Open a service's database for reading."""
    path = board.layout.paths.database_file(SERVICES[service])
    return closing(sqlite3.connect(f"file:{path}?mode=ro", uri=True, timeout=ANSWER_TIMEOUT_SECONDS))


def measure(board: EmbeddedBoard, backups: Path) -> Sample:
    return {**_processes(board), **_disk(board.layout.data, backups), **_rows(board), **_valkey(board)}


def write(path: Path, samples: list[Sample]) -> None:
    first = list(samples[0])[:2]
    names = first + sorted({name for sample in samples for name in sample} - set(first))
    with path.open("w", newline="") as file:
        writer = csv.DictWriter(file, names, restval=0)
        writer.writeheader()
        writer.writerows(samples)


def read(path: Path) -> list[Sample]:
    with path.open(newline="") as file:
        return [{name: float(value) for name, value in row.items()} for row in csv.DictReader(file)]


def _processes(board: EmbeddedBoard) -> Sample:
    processes = board.processes()
    pids = {name: process["pid"] for name, process in processes.items()} | {"supervisor": board.supervisor_pid()}
    sample: Sample = {"restarts:all": sum(process["restarts"] for process in processes.values())}
    for name, pid in pids.items():
        # A process that has died counts as a restart in the next sample.
        with suppress(FileNotFoundError, KeyError):
            status = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
            ticks = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15]
            sample[f"memory:{name}"] = int(status["RssAnon"].split()[0]) * 1024
            sample[f"threads:{name}"] = int(status["Threads"])
            sample[f"descriptors:{name}"] = len(os.listdir(f"/proc/{pid}/fd"))
            sample[f"cpu:{name}"] = sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")
    return sample


def _disk(data: Path, backups: Path) -> Sample:
    # Each backup has all content, so their sum grows with its square until the oldest are deleted.
    newest = max(backups.glob("*.zip"), default=None)
    sample = Counter({"bytes:newest backup": newest.stat().st_size if newest else 0})
    for directory, _, names in os.walk(data):
        place = os.path.relpath(directory, data).split("/") if directory != str(data) else []
        for name in names:
            subject = _subject([*place, name])
            with suppress(FileNotFoundError):
                found = os.stat(os.path.join(directory, name))
                # Indexes of segments are sparse files.
                sample[f"bytes:{subject}"] += min(found.st_size, found.st_blocks * 512)
                sample[f"files:{subject}"] += 1
    return dict(sample)


def _subject(parts: list[str]) -> str:
    """The partitions of a topic on all brokers are one curve, and so are the files of most directories."""
    if parts[0].startswith("broker") and len(parts) > 2:
        return "topic " + re.sub(r"-\d+(\.\w+-\w+)?$", "", parts[1])
    if parts[0] == "log":
        return "log " + parts[1].partition(".")[0]
    if parts[0] in SERVICES:
        return f"{'journal' if parts[1].endswith(('-wal', '-shm')) else 'database'} {parts[0]}"
    return parts[0] if len(parts) > 1 else "other"


def _rows(board: EmbeddedBoard) -> Sample:
    sample: Sample = {}
    for service in SERVICES.values():
        if service.database:
            with database(board, service.name) as connection:
                tables = connection.execute("SELECT name FROM sqlite_master WHERE type = 'table' AND rootpage > 0").fetchall()
                for (table,) in tables:
                    sample[f"rows:{service.name} {table}"] = connection.execute(f'SELECT count(*) FROM "{table}"').fetchone()[0]
    return sample


def _valkey(board: EmbeddedBoard) -> Sample:
    password_file = board.layout.secrets.of("web") / VALKEY_PASSWORD_FILE
    url = board.layout.service_env(SERVICES["web"])["VALKEY_URL"]
    with valkey.connect(url, str(password_file), ANSWER_TIMEOUT_SECONDS) as client:
        # Ids, dates and generations are left out of the names.
        patterns = Counter(re.sub(r":[^:]*\d[^:]*", ":*", key.decode()) for key in client.scan_iter(count=5000))
        return {f"keys:{pattern}": count for pattern, count in patterns.items()} | {"valkey:used": client.info()["used_memory"]}
