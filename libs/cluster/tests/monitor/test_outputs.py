"""Tests what the monitor makes of a given poll: metrics, the result of a check, tables, and the choice of groups."""

import json
from dataclasses import replace
from http import HTTPStatus

import pytest
from prometheus_client.parser import text_string_to_metric_families
from tinykraft_cluster.monitor import serving, tables, text
from tinykraft_cluster.monitor.check import judge
from tinykraft_cluster.monitor.errors import ExitStatus
from tinykraft_cluster.monitor.metrics import GROUPS_MAX
from tinykraft_cluster.monitor.polls import Poll, WatchedGroup
from tinykraft_cluster.monitor.request import Request
from tinykraft_cluster.monitor.selection import BadPattern, GroupFilter, joined
from tinykraft_cluster.progress import Progress
from tinykraft_cluster.values import Denial, Group, Position
from tinykraft_cluster.verdicts import Cause, Status, Verdict

ODD_NAME = '"} 1\n\x1b[2J\\ 주문'


def watched(name: str, status: Status, cause: Cause | None = None, *, is_abandoned: bool = False) -> WatchedGroup:
    """Return a group whose lag is 3 records and 7.5 seconds."""
    position = Position(name, "orders", 0, committed=2, log_end=5, seconds_behind=7.5)
    verdicts = (Verdict(position, status, cause),)
    progress = Progress(status, 3, cause=cause, cause_at=position, partitions=verdicts, is_abandoned=is_abandoned)
    return WatchedGroup(Group(name, state="Empty", coordinator=1, positions=(position,)), progress)


HEALTHY = watched("healthy", Status.CAUGHT_UP)
UNDECIDED = watched("undecided", Status.UNKNOWN, Cause.AWAITING_COMMIT)
STUCK = watched("stuck", Status.STUCK, Cause.CRASH_LOOP)


def pages_of(*groups: WatchedGroup) -> serving.LatestPoll:
    latest = serving.LatestPoll()
    latest.replace(Poll(list(groups), is_complete=True, cluster_id="c"))
    return latest


def scraped(latest: serving.LatestPoll) -> dict[str, list]:
    """Parse the page of metrics, and return the samples of each."""
    return {family.name: family.samples for family in text_string_to_metric_families(latest.metrics_page().body.decode())}


def test_metrics_have_status_cause_and_both_lags() -> None:
    samples = {name: sample for name, [sample] in scraped(pages_of(STUCK)).items()}
    labels = {"cluster_id": "c", "group": "stuck", "status": "stuck", "cause": "crash_loop", "description": "Stuck: crash loop"}
    assert samples["tinykraft_group_status_info"].labels == labels
    values = [samples[f"tinykraft_group_{name}"].value for name in ("in_trouble", "abandoned", "lag_records", "lag_seconds")]
    assert values == [1, 0, 3, 7.5]


def test_metrics_name_the_partition_only_of_a_group_in_trouble() -> None:
    [sample] = scraped(pages_of(HEALTHY, STUCK))["tinykraft_group_trouble_info"]
    assert sample.labels == {"cluster_id": "c", "group": "stuck", "topic": "orders", "partition": "0"}


def test_metrics_count_the_chosen_groups_that_may_not_be_described() -> None:
    denials = Denial("Describe", "group", "g"), Denial("Describe", "group", "ignored"), Denial("Read", "topic", "orders")
    latest = serving.LatestPoll()
    latest.replace(Poll([], is_complete=True, denied=GroupFilter.of(ignore=["ignored"]).relevant(denials)))
    assert scraped(latest)["tinykraft_groups_denied"][0].value == 1


def test_group_whose_members_are_unknown_gives_no_sign_of_life() -> None:
    undescribed = replace(STUCK, group=replace(STUCK.group, state="Unknown"))
    assert scraped(pages_of(undescribed))["tinykraft_group_abandoned"] == []


def test_live_group_in_trouble_survives_the_bound_and_the_omission_is_counted() -> None:
    abandoned = [watched(f"a{number}", Status.NO_MEMBERS, is_abandoned=True) for number in range(GROUPS_MAX)]
    samples = scraped(pages_of(*abandoned, HEALTHY, STUCK))
    assert samples["tinykraft_group_in_trouble"][0].labels["group"] == "stuck"
    assert samples["tinykraft_groups_omitted"][0].value == 2
    assert sum(map(len, samples.values())) == 6004


def test_odd_names_stay_text_and_long_ones_stay_distinct() -> None:
    names = [ODD_NAME, "x" * 30_000 + "a", "x" * 30_000 + "b"]
    samples = scraped(pages_of(*(watched(name, Status.STUCK) for name in names)))["tinykraft_group_in_trouble"]
    odd, first, second = (sample.labels["group"] for sample in samples)
    assert odd == ODD_NAME
    assert first != second
    assert len(first) == len(second) == 255


def test_stale_poll_is_served_as_an_outage(monkeypatch: pytest.MonkeyPatch) -> None:
    latest = pages_of(HEALTHY)
    monkeypatch.setattr(serving, "POLL_AGE_MAX_SECONDS", -1)
    samples = scraped(latest)
    assert (samples["tinykraft_cluster_up"][0].value, samples["tinykraft_group_in_trouble"]) == (0, [])
    page = latest.groups_page()
    assert (page.status, json.loads(page.body)["is_current"]) == (HTTPStatus.SERVICE_UNAVAILABLE, False)


@pytest.mark.parametrize(
    ("poll", "status", "words"),
    [
        (Poll([HEALTHY], True), ExitStatus.HEALTHY, "after 60 s, 1 of 1 group is healthy"),
        (Poll([HEALTHY, UNDECIDED], True), ExitStatus.UNDECIDED, "1 of 2 groups is undecided"),
        (Poll([STUCK, UNDECIDED], False), ExitStatus.TROUBLE, "1 of 2 groups is in trouble"),
        (Poll([UNDECIDED], False, failures=("It timed out.",)), ExitStatus.CANNOT_ASK, "It timed out."),
        (Poll([], False, error="no broker answers"), ExitStatus.CANNOT_ASK, "no broker answers"),
        (Poll([HEALTHY], True, denied=(Denial("Describe", "group", "g"),)), ExitStatus.CANNOT_ASK, "lacks Describe on group g"),
        (Poll([HEALTHY], True, denied=(Denial("Read", "topic", "orders"),)), ExitStatus.HEALTHY, "1 of 1 group is healthy"),
        (Poll([watched("assigned", Status.NO_MEMBERS, Cause.OFFSETS_MOVED)], True), ExitStatus.UNDECIDED, "is undecided"),
        (Poll([watched("rewound", Status.CATCHING_UP, Cause.REPLAY)], True), ExitStatus.UNDECIDED, "is undecided"),
        (Poll([], True), ExitStatus.UNDECIDED, "the cluster has no group"),
        (Poll([], True, filtered_out=("other",)), ExitStatus.UNDECIDED, "leave out every group"),
    ],
)
def test_check_succeeds_only_if_all_groups_are_known_to_be_healthy(poll: Poll, status: ExitStatus, words: str) -> None:
    result = judge(poll, Request(check_seconds=60))
    assert result.status == status
    assert words in result.as_lines()[-1]


def test_misspelt_name_or_pattern_does_not_pass_the_check() -> None:
    poll = Poll([HEALTHY], is_complete=True)
    result = judge(poll, Request(patterns=GroupFilter.of(["healthy", "biling"]), check_seconds=60))
    assert (result.status, result.summary) == (ExitStatus.UNDECIDED, "the pattern 'biling' matches the whole name of no group")
    result = judge(replace(poll, groups=[], filtered_out=("billing",)), Request("biling", check_seconds=60))
    assert (result.status, result.summary) == (ExitStatus.UNDECIDED, "there is no consumer group 'biling'; choose one of billing")


def test_patterns_match_whole_names_and_ignoring_wins() -> None:
    group_filter = GroupFilter.of(include=["orders-.*", "billing"], ignore=[".*-test"])
    names = ["orders-eu", "orders-\n", "orders-test", "billing", "billing2", "my-orders-eu"]
    assert list(filter(group_filter.accepts, names)) == ["orders-eu", "orders-\n", "billing"]


def test_joined_patterns_keep_their_own_flags() -> None:
    group_filter = GroupFilter.of([joined(["billing", "(?i)orders"])])
    assert list(filter(group_filter.accepts, ["billing", "BILLING", "ORDERS"])) == ["billing", "ORDERS"]


@pytest.mark.parametrize(
    ("pattern", "words"), [("", "empty"), ("orders-*", "wildcard"), ("*", "wildcard"), ("(", "not a regular")]
)
def test_bad_pattern_is_refused_with_the_reason(pattern: str, words: str) -> None:
    with pytest.raises(BadPattern, match=words):
        GroupFilter.of(ignore=[pattern])


def test_name_cannot_steer_a_terminal(capsys: pytest.CaptureFixture[str]) -> None:
    groups = [watched(ODD_NAME, Status.STUCK, Cause.BLOCKED)]
    text.print_lines([*tables.status_table(groups), *tables.explanations(groups)])
    _, row, explanation = capsys.readouterr().out.splitlines()
    assert row.startswith(r'"} 1\n\x1b[2J\ 주문  stuck')
    assert explanation.startswith(r'group "} 1\n\x1b[2J\ 주문: stuck (blocked): ')


def test_columns_are_aligned_after_wide_characters() -> None:
    assert text.table(["GROUP", "LAG"], [["주문", 1], ["a", None]]) == ["GROUP  LAG", "주문   1", "a      -"]


def test_screen_erases_as_many_rows_as_it_has_drawn(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setenv("COLUMNS", "10")
    monkeypatch.setenv("LINES", "5")
    screen = text.Screen()
    screen.draw(["x" * 15, "a", "b", "c"])
    screen.draw(["new"])
    assert capsys.readouterr().out.splitlines() == ["x" * 10, "x" * 5, "a", "… more li…", "\x1b[4F\x1b[Jnew"]


def test_sparkline_tells_no_lag_from_a_small_and_an_unknown_one() -> None:
    assert tables.sparkline([0, 1, None, 1000]) == "▁▂·█"
