"""`manage.py republish`: its modes, its output and its errors. The services' own tests run real republications.

The command publishes the database's current state to Kafka again. By default that is a repair after log and database have
diverged (a fault), so Celery tasks may have been lost too, and the apps' `after_lost_tasks` hooks run. `--routine` only makes
older records dispensable, `--accept-loss` goes on without a lost database, `--consumed` names a file of the offsets that
consumers have applied, and `--check` only compares log and database.
"""

import json
from datetime import UTC, datetime
from io import StringIO
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from confluent_kafka import KafkaException
from django.apps import apps
from django.core.management import CommandError, call_command
from servicekit.outbox import refusals
from servicekit.outbox.management.commands import republish as command
from servicekit.upkeep.republishing.bulk import Consumed
from servicekit.upkeep.republishing.run import RepublishFailed, Result

# The service, the start time, the first offset in each partition, and the repaired fault. `raised` counts corrected rows.
RESULT = Result("shop", datetime(2026, 1, 2, tzinfo=UTC), {("t", 1): 5, ("t", 0): 4}, "behind", events=3, raised=2, deleted=1)
renew = Mock()  # The `after_lost_tasks` hook, which would enqueue tasks again.


@pytest.fixture(autouse=True)
def republish(monkeypatch: pytest.MonkeyPatch) -> Mock:
    """Replace the real work by a mock that reports the progress 1 of 3 and returns RESULT, and register the hook `renew`."""
    made = Mock(side_effect=lambda progress, **options: progress(1, 3) or RESULT)
    monkeypatch.setattr(command, "republish", made)
    *_, app = apps.get_app_configs()
    monkeypatch.setattr(app, "after_lost_tasks", [f"{__name__}.renew"], raising=False)
    renew.reset_mock()
    return made


def run(*arguments: str) -> list[str]:
    call_command("republish", *arguments, stdout=(output := StringIO()))
    return output.getvalue().splitlines()


@pytest.mark.parametrize(
    ("arguments", "routine", "accept_loss"),
    [((), False, False), (("--routine",), True, False), (("--accept-loss",), False, True)],
)
def test_only_a_repair_enqueues_lost_tasks_again(republish: Mock, arguments: tuple, routine: bool, accept_loss: bool) -> None:
    assert run(*arguments) == ["republished 3 events; corrected 2 rows, deleted 1"]
    options = republish.call_args.kwargs
    assert (options["routine"], options["accept_loss"], options["consumed"]) == (routine, accept_loss, None)
    assert renew.call_count == (0 if routine else 1)


def test_json_has_the_progress_and_then_the_result() -> None:
    progress, result = map(json.loads, run("--json"))
    assert (progress, datetime.fromisoformat(result.pop("run"))) == ({"done": 1, "total": 3}, RESULT.run)
    assert result == {
        "source": "shop",
        "begins": {"t": {"0": 4, "1": 5}},
        "fault": "behind",
        "events": 3,
        "raised": 2,
        "deleted": 1,
    }


def test_partition_option_is_accepted_only_with_routine(republish: Mock) -> None:
    with pytest.raises(CommandError, match="'orders' is not allowed; a topic, a hyphen and a partition's number are"):
        run("--routine", "--partition=orders")
    with pytest.raises(CommandError, match=r"^--partition needs --routine"):
        run("--partition=orders-1")
    run("--routine", "--partition=new-orders-1", "--partition=t-0")
    assert [made.kwargs["partitions"] for made in republish.call_args_list] == [[("new-orders", 1), ("t", 0)]]


def test_consumed_option_is_accepted_only_with_routine(republish: Mock, tmp_path: Path) -> None:
    path = tmp_path / "consumed.json"
    with pytest.raises(CommandError, match=r"consumed\.json must list `ends` and `dead_letters`"):
        run("--routine", f"--consumed={path}")
    path.write_text('{"ends": [["t", 0, 4]], "dead_letters": []}')
    with pytest.raises(CommandError, match=r"^--consumed needs --routine: after a repair, the consumers must apply every event$"):
        run(f"--consumed={path}")
    run("--routine", f"--consumed={path}")
    assert [made.kwargs["consumed"] for made in republish.call_args_list] == [Consumed({("t", 0): 4}, set())]


def test_failure_raises_a_command_error_and_enqueues_no_task(republish: Mock) -> None:
    republish.side_effect = RepublishFailed("the worker does not run")
    with pytest.raises(CommandError, match=r"^the worker does not run$"):
        run()
    renew.assert_not_called()


def test_modes_exclude_each_other() -> None:
    for mode in ("--routine", "--accept-loss"):
        with pytest.raises(CommandError, match="not allowed with argument --check"):
            run("--check", mode)


def test_check_publishes_nothing_and_reports_the_fault(republish: Mock, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(CommandError, match=r"^sample_service has no setting REPUBLISH$"):
        run("--check")
    # Fake the comparison: `examiner` would read the log, and `table.standing` returns the fault that it found, at first none.
    monkeypatch.setattr(command, "configured_publisher", lambda: "the publisher")
    monkeypatch.setattr(command, "Examiner", {"the publisher": (examiner := Mock())}.get)
    monkeypatch.setattr(command, "position_table", table := SimpleNamespace(standing=lambda: "", describe=str))
    # Kafka refuses one whole topic and one single event. Only the topic is reported.
    groups = [SimpleNamespace(error=error) for error in (min(refusals.OF_TOPIC), min(refusals.OF_EVENT))]
    monkeypatch.setattr(refusals, "summary", lambda: groups)
    assert run("--check") == ["the log and the database agree"]
    assert json.loads(*run("--check", "--json")) == {"refused": [str(groups[0])]}
    table.standing = lambda: "the log is behind"
    with pytest.raises(CommandError, match=r"^the log is behind$"):
        run("--check")
    examiner.examine_with_retries.side_effect = KafkaException("no broker")
    with pytest.raises(CommandError, match=r"^the log cannot be read: no broker$"):
        run("--check")
    assert (examiner.close.call_count, republish.call_count) == (4, 0)
