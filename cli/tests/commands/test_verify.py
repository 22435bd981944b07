"""Tests of when `board verify` reports differences: it repeats its comparison while events are still arriving.

The command compares the services' data with the Kafka log and with the projections (read models built from that log). A
difference may only mean that an event is in flight, so it counts only if the log did not grow between two passes.
"""

from collections.abc import Callable
from pathlib import Path
from unittest.mock import Mock

import pytest
from board_cli.commands import verify
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.running.clients.api import Refused
from board_cli.terminal import Terminal
from board_cli.verify import Differences, LogView, OwnerData
from board_cli.verify.delays import Delayed
from board_cli.verify.log_view import UnreadableLog


@pytest.fixture
def passes(monkeypatch: pytest.MonkeyPatch) -> Callable[..., verify.Findings]:
    """Return a function that runs the command with scripted comparison passes, and returns the findings that it would report.

    A pass is (events in the log, differences, optionally whether the projection is complete) or an exception, and takes one
    second on a fake clock. The last pass repeats.
    """
    now = [0.0]
    monkeypatch.setattr("time.monotonic", lambda: now[0])
    monkeypatch.setattr("time.sleep", lambda seconds: None)

    def run(*results: tuple[int, int] | tuple[int, int, bool] | Exception, timeout: float = 60.0) -> verify.Findings:
        left = list(results)

        def compare(layout: Layout, terminal: Terminal, deadline: float) -> verify.Findings:
            now[0] += 1.0
            result = left.pop(0) if len(left) > 1 else left[0]
            if isinstance(result, Exception):
                raise result
            events, count, *complete = result
            return verify.Findings(Differences(["differs"] * count), OwnerData(), LogView(events=events), 0, *complete)

        monkeypatch.setattr(verify, "_compare", compare)
        return verify._compare_when_quiet(Layout(Path("/data")), Terminal(), timeout)

    return run


def test_first_pass_without_differences_ends_the_command(passes: Callable[..., verify.Findings]) -> None:
    assert passes((5, 0), (9, 3)).log.events == 5


def test_differences_that_disappear_while_events_arrive_are_ignored(passes: Callable[..., verify.Findings]) -> None:
    assert passes((5, 3), (6, 2), (7, 1), (8, 0)).differences.texts == []


def test_differences_that_remain_on_a_quiet_log_are_reported(passes: Callable[..., verify.Findings]) -> None:
    assert len(passes((5, 3), (6, 2)).differences.texts) == 2


def test_difference_that_disappears_without_a_new_event_is_reported(passes: Callable[..., verify.Findings]) -> None:
    assert len(passes((5, 1), (5, 0)).differences.texts) == 1


def test_incomplete_projection_is_waited_for(passes: Callable[..., verify.Findings]) -> None:
    assert passes((5, 9, False), (5, 4, False), (5, 0)).differences.texts == []
    assert passes(*[(5, 9, False)] * 40, (5, 0)).differences.texts == []
    with pytest.raises(Delayed, match="read-view"):
        passes((5, 9, False))


@pytest.mark.parametrize("delay", [Delayed("it lags"), Refused(503, "it lags")])
def test_delay_is_waited_for_until_the_timeout_and_then_named(passes: Callable[..., verify.Findings], delay: Exception) -> None:
    assert passes(*[delay] * 40, (5, 0)).differences.texts == []
    with pytest.raises(Delayed, match="it lags"):
        passes(delay)


def test_delay_does_not_hide_a_difference_that_was_found_before(passes: Callable[..., verify.Findings]) -> None:
    assert len(passes((5, 2), Delayed("it lags")).differences.texts) == 2


def test_other_refusals_end_the_command_at_once(passes: Callable[..., verify.Findings]) -> None:
    with pytest.raises(Refused):
        passes(Refused(500, "a bug"), (5, 0))


def test_timeout_applies_while_the_log_keeps_growing(passes: Callable[..., verify.Findings]) -> None:
    growing = [(events, 1) for events in range(1000)]
    assert passes(*growing, timeout=20.0).log.events < 30


def test_number_of_printed_differences_is_limited(capsys: pytest.CaptureFixture[str]) -> None:
    findings = verify.Findings(Differences([f"fact {n}" for n in range(70)], 100), OwnerData(), LogView(unreadable=2), 3)
    verify._print(Terminal(), findings)
    out = capsys.readouterr().out
    assert "  differs: fact 49\n" in out
    assert "fact 50" not in out
    assert "and 20 more" in out
    assert "2 of the events cannot be read" in out
    assert out.endswith("70 differences\n")
    verify._print(Terminal(), verify.Findings(Differences(), OwnerData(), LogView(), 0))
    assert capsys.readouterr().out.endswith("no difference\n")


@pytest.mark.parametrize(("brokers", "remedy"), [(1, "up --low-memory.* repairs it"), (3, "copies another replica")])
def test_unreadable_log_is_reported_with_its_remedy(tmp_path, monkeypatch, brokers, remedy) -> None:
    monkeypatch.setattr(verify, "read_log", Mock(side_effect=UnreadableLog("article-topic-0 cannot be read")))
    with pytest.raises(CliError, match=f"article-topic-0 cannot be read.*{remedy}"):
        verify._read_intact_log(Layout(tmp_path, brokers=brokers), print)


def test_incomplete_log_ends_the_command_only_if_a_service_confirms_a_fault(tmp_path, monkeypatch) -> None:
    log = Mock(lacks=lambda: ["article-topic-0 is incomplete"])
    faults = {}
    monkeypatch.setattr(verify, "read_log", lambda *_: log)
    monkeypatch.setattr(verify.republishing, "fault", lambda layout, service, progress: faults.get(service.name))
    assert verify._read_intact_log(Layout(tmp_path), print) is log
    faults["comment"] = "comment: the log was lost. The service's worker is repairing it"
    with pytest.raises(verify.Delayed, match="comment: the log was lost"):
        verify._read_intact_log(Layout(tmp_path), print)
    faults["article"] = "article: run republish"
    with pytest.raises(CliError, match=r"(?s)needs repair\n.*    article: run republish"):
        verify._read_intact_log(Layout(tmp_path), print)


@pytest.mark.parametrize("is_growing", [False, True])
def test_differences_on_a_growing_log_get_no_advice_to_rebuild(is_growing: bool, capsys) -> None:
    findings = verify.Findings(Differences(["popular, list of 7d"]), OwnerData(), LogView(), 0, is_log_growing=is_growing)
    verify._print(Terminal(), findings)
    output = capsys.readouterr().out
    assert ("writing continues" in output, "rebuild" in output) == (is_growing, not is_growing)
