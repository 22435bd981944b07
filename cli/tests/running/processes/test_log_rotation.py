"""Log rotation, with the readers and the purge that work across it. The limits are scaled down to a few kilobytes."""

import errno
import fcntl
import os
import random
from pathlib import Path
from unittest.mock import Mock

import pytest
from board_cli.deployment.layout import Layout
from board_cli.drills.process_log import ProcessLog
from board_cli.running.processes import log_rotation
from board_cli.running.processes.log_files import LogReader
from board_cli.upkeep.purging.files import empty_logs

LIMIT = 4000
LINES_OF_LIMIT = 400


@pytest.fixture
def log(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(log_rotation, "LOG_BYTES_MAX", LIMIT)
    monkeypatch.setattr(log_rotation, "_COPY_BYTES_MAX", 2 * LIMIT)
    monkeypatch.setattr(log_rotation, "_KAFKA_ARCHIVE_BYTES_MAX", 2 * LIMIT)
    (tmp_path / "log").mkdir()
    return tmp_path / "log/web.log"


def append(log: Path, word: str, count: int = LINES_OF_LIMIT) -> list[str]:
    """Append numbered lines of ten bytes, and return them."""
    lines = [f"{word:<5}{number:04}" for number in range(count)]
    with log.open("a") as file:
        file.writelines(f"{line}\n" for line in lines)
    return lines


def rotate(log: Path) -> None:
    log_rotation.LogRotator(log.parent).tick()


def test_a_follower_gets_every_line_once_wherever_the_rotations_fall(log: Path) -> None:
    rng = random.Random(1)
    lines = [f"line {number}" for number in range(10_000)]
    unwritten = "".join(f"{line}\n" for line in lines).encode()
    reader, seen = LogReader(log), []
    with log.open("ab", buffering=0) as writer:
        while unwritten:
            written = writer.write(unwritten[: rng.randrange(LIMIT)])
            unwritten = unwritten[written:]
            rotate(log)
            assert log.stat().st_size < LIMIT
            seen += reader.new_lines()
    assert seen == lines
    assert sorted(os.listdir(log.parent)) == ["web.log", "web.log.1"]


def test_readers_notice_a_rotation_after_the_log_has_grown_again(log: Path) -> None:
    old = append(log, "old", 5)
    follower, of_drill = LogReader(log, tail=0), ProcessLog(log)
    new = append(log, "full")
    rotate(log)
    new += append(log, "next", 10)
    assert list(follower.new_lines()) == of_drill.new_text().splitlines() == new
    assert list(LogReader(log).new_lines()) == old + new
    assert list(LogReader(log, tail=12).new_lines()) == new[-12:]
    assert list(LogReader(log, tail=0).new_lines()) == []


def test_a_huge_log_keeps_its_last_lines_and_its_permissions(log: Path) -> None:
    lines = append(log, "old", 10 * LINES_OF_LIMIT)
    log.chmod(0o600)
    follower = LogReader(log, tail=0)
    unread = append(log, "new", 3)
    rotate(log)
    rotated = log.with_name("web.log.1")
    assert rotated.read_text().splitlines() == (lines + unread)[1 - LINES_OF_LIMIT :]
    assert rotated.stat().st_mode == log.stat().st_mode
    assert list(follower.new_lines()) == unread


def test_a_suspended_reader_only_delays_the_rotation(log: Path) -> None:
    append(log, "one")
    with log.open() as reader:
        fcntl.flock(reader, fcntl.LOCK_SH)
        rotate(log)
        assert log.stat().st_size == LIMIT
        append(log, "two")
        rotate(log)
        assert log.stat().st_size == 0


def test_a_log_is_bounded_on_a_full_disk(log: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(log_rotation, "_copy_end", Mock(side_effect=OSError(errno.ENOSPC, "No space left on device")))
    append(log, "one")
    rotate(log)
    assert log.stat().st_size == 0


def test_the_purge_erases_the_rotated_logs_of_services(log: Path, tmp_path: Path) -> None:
    append(log, "text")
    append(log.with_name("broker.log"), "kept")
    rotate(log)
    append(log, "text", 1)
    follower = LogReader(log, tail=0)
    empty_logs(Layout(tmp_path))
    assert sorted(os.listdir(log.parent)) == ["broker.log", "broker.log.1", "web.log"]
    (line,) = follower.new_lines()
    assert line.startswith("emptied by the purge")


def test_the_oldest_hourly_logs_of_apache_kafka_are_deleted(log: Path) -> None:
    directory = log.with_name("apache-kafka")
    directory.mkdir()
    archives = [directory / f"server.log.2026-01-01-{hour:02}" for hour in range(4)]
    for hour, path in enumerate(archives):
        append(path, "kafka")
        os.utime(path, (hour * 3600, hour * 3600))
    rotate(log)
    assert sorted(directory.iterdir()) == archives[2:]
