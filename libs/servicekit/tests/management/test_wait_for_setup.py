"""Tests that `manage.py wait_for_setup` waits until another process has applied the migrations and created the topics."""

from types import SimpleNamespace
from typing import Any

import pytest
from confluent_kafka.admin import AdminClient, NewTopic
from django.core.management import CommandError, call_command
from django.db import connection
from django.db.migrations.recorder import MigrationRecorder
from servicekit.service.management.commands import wait_for_setup
from tinykraft.testing import Cluster

pytestmark = [pytest.mark.usefixtures("database"), pytest.mark.parametrize("database", ["sqlite"], indirect=True)]


def test_command_waits_until_another_process_has_migrated(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    recorder, migration = MigrationRecorder(connection), ("servicekit_erasing", "0001_vacuum")  # Any migration would do.
    recorder.record_unapplied(*migration)
    with pytest.raises(CommandError, match="gave up after 0 s of waiting for the migration servicekit_erasing"):
        call_command("wait_for_setup", timeout=0)
    # The migration is applied while the command sleeps.
    clock = SimpleNamespace(monotonic=lambda: 0, sleep=lambda seconds: recorder.record_applied(*migration))
    monkeypatch.setattr(wait_for_setup, "time", clock)
    call_command("wait_for_setup")
    assert capsys.readouterr().out == "waiting for the migration servicekit_erasing.0001_vacuum\n"


@pytest.mark.full
def test_command_waits_for_every_topic(settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(wait_for_setup, "REQUEST_SECONDS", 60)
    with Cluster(1) as cluster:
        settings.KAFKA_BOOTSTRAP_SERVERS = cluster.bootstrap_servers
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap_servers})
        admin.create_topics([NewTopic("there", 1, 1)])["there"].result()
        call_command("wait_for_setup", topic=["there"])
        with pytest.raises(CommandError, match="the topic absent"):
            call_command("wait_for_setup", topic=["there", "absent"], timeout=0)
