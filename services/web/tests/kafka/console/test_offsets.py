"""The history of offsets in a real Valkey, and the diagram, the group's page and the REST API that show it."""

import asyncio
import json
import random
import re
import time
import zlib
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest
from board_web.kafka.console import board_backend, diagram, snapshot_store, snapshots, topic_pages
from board_web.kafka.console.offsets import recorder, store
from board_web.kafka.console.offsets.recorder import Recorder
from board_web.kafka.console.offsets.series import History
from board_web.kafka.console.sampler import Sampler
from board_web.kafka.console.snapshots import Snapshot
from board_web.kafka.console.templatetags.console import lag_line
from board_web.kafka.console.templatetags.progress import cause_label
from django.template.loader import render_to_string
from django.urls import reverse
from django.utils import translation
from tinykraft_cluster.progress import Cause, Progress, Status
from tinykraft_cluster.snapshots import NoResponse
from tinykraft_cluster.values import Broker, Cluster, Group, Member, Partition, Position

pytestmark = pytest.mark.ci
GROUP = "<b>team/a"


def cluster(*logs, leader=1, members="m", state="Stable", age=60.0):
    """Return a cluster in which GROUP reads the topic `orders`. Each log is (committed offset, end offset)."""
    positions = tuple(Position(GROUP, "orders", index, *log, "m", seconds_behind=age) for index, log in enumerate(logs))
    group = Group(GROUP, state, 1, tuple(Member(name, "c", "h") for name in members), positions)
    partitions = {("orders", n): Partition("orders", n, leader, leader, (1,), (1,), log_end=log[1]) for n, log in enumerate(logs)}
    brokers = {1: Broker(1, "localhost", 1, fenced=False, answers=True)}
    return Cluster("c", brokers, None, partitions, {GROUP: group}, groups_complete=True)


@pytest.fixture
def valkey(server, monkeypatch):
    monkeypatch.setattr(snapshot_store, "TIMEOUT_SECONDS", 60)
    with snapshot_store.connect(server.url) as client:
        monkeypatch.setattr(board_backend, "_valkey", lambda url: client)
        client.flushall()
        yield client


@pytest.fixture
def record(valkey, monkeypatch, settings):
    """Return a function that records clusters by their time in seconds from now, and makes the pages show the last."""
    settings.MODE = "learner"
    now_ms = int(time.time() * 1000)

    def record(clusters):
        writer = Recorder(valkey)
        for second, state in clusters.items():
            writer.record(now_ms + second * 1000, state)
        snapshot = Snapshot(now_ms, state, now_ms)
        monkeypatch.setattr(snapshots, "shown", lambda request: snapshot)
        return snapshot

    return record


@pytest.fixture
def own_group(settings):
    """Make GROUP one of the board's workers, whose commit interval is known."""
    settings.USERS_REPLAYING = {GROUP: "http://127.0.0.1:1"}


def series(snapshot, seconds=60, partition=""):
    return History(snapshot, seconds).series(snapshot.cluster.groups[GROUP], partition)


def test_history_continues_after_a_restart_with_a_gap(record):
    record({-50: cluster((1, 2)), -45: cluster((1, 3))})
    snapshot = record({0: cluster((1, 9), leader=2, members="other")})
    assert [point.lag for point in series(snapshot).points] == [1, 2, None, 8]
    assert series(snapshot).markers == []


def test_total_is_unknown_while_one_partition_is(record):
    snapshot = record({-1: cluster((1, 2), (10, 20)), 0: cluster((1, 3), (10, None))})
    assert [(p.committed_offset, p.log_end_offset, p.lag) for p in series(snapshot).points] == [(11, 22, 11), (11, None, None)]
    assert [point.lag for point in series(snapshot, partition="orders-0").points] == [1, 2]


@pytest.mark.parametrize("partition", ["", "orders-0", "orders-1", "unknown-0"])
def test_history_of_one_group_gives_the_same_series(record, partition):
    snapshot = record({-2: Cluster(), -1: cluster((1, 2), (None, 20)), 0: cluster((1, 3), (10, None))})
    group = snapshot.cluster.groups[GROUP]
    assert History(snapshot, 60, GROUP, partition).series(group, partition) == series(snapshot, partition=partition)
    assert History(snapshot, 60, "other", partition).series(group, partition).points == []


def test_rebalances_and_new_leaders_are_marked_once(record):
    logs = (1, 1), (1, 1)
    joining = cluster(*logs, members="ab", state="PreparingRebalance")
    snapshot = record(
        {-3: cluster(*logs), -2: joining, -1: cluster(*logs, members="ab"), 0: cluster(*logs, members="ab", leader=2)}
    )
    rebalance, new_leader = series(snapshot, partition="orders-1").markers
    assert (rebalance.kind, rebalance.member_count, rebalance.at_ms) == ("rebalance", 2, snapshot.at_ms - 1000)
    assert (new_leader.partition, new_leader.leader) == ("orders-1", 2)


@pytest.mark.full
def test_a_day_is_kept_and_no_more(record, valkey):
    snapshot = record({second: cluster((1, 2)) for second in range(-26 * 3600, 1, 120)})
    assert [valkey.zcard(resolution.key) for resolution in store.RESOLUTIONS] == [6, 31, 721]
    assert [point.lag for point in series(snapshot, store.DAY_SECONDS).points] == [1] * 721


@pytest.mark.full
@pytest.mark.parametrize("peak_second", [-900, -895, -5])
def test_chart_of_a_day_keeps_a_short_peak(record, peak_second):
    snapshot = record({second: cluster((0, 500 if second == peak_second else 0)) for second in range(-1000, 1, 5)})
    assert [point.lag for point in series(snapshot, store.DAY_SECONDS).points if point.lag != 0] == [500]


@pytest.mark.full
def test_history_of_a_large_group_is_bounded_in_bytes(record, valkey):
    offsets = random.Random(1).sample(range(10**9), recorder.POSITIONS_MAX)
    large = cluster(*((offset // 3, offset) for offset in offsets))
    record(dict.fromkeys(range(-30, 1), large))
    stored = valkey.zrange(store.RESOLUTIONS[0].key, 0, -1)
    assert 1 < len(stored) < 31
    assert sum(map(len, stored)) <= 1.01 * store.BYTES_MAX


def test_recording_continues_when_the_clock_is_set_back(record, valkey):
    snapshot = record({3600: cluster((1, 9)), 0: cluster((1, 2))})
    assert [point.lag for point in series(snapshot).points] == [1]
    assert valkey.zcard(store.RESOLUTIONS[0].key) == 1


@pytest.mark.parametrize(
    ("before", "now", "sentence"),
    [
        ((5, 5), (5, 5), "the group has read to the end"),
        ((0, 900), (300, 900), "reads 30 records a second and 0 arrive, so the lag of 600 will be gone in about 20 s."),
        ((0, 100), (10, 900), "80 records arrive a second and the group reads 1.0, too few to clear the lag of 890."),
        ((7, 9), (7, 9), '<a href="/console/topics/orders/0/7">orders-0, offset 7</a>'),
        ((900, 9), (900, 9), "the committed offset 900 is past the end of orders-0, which is 9."),
        ((None, 9), (None, 9), "orders-0 has records, but no committed offset."),
        ((7, 9), (7, None), "the lag cannot be measured"),
    ],
)
@pytest.mark.usefixtures("own_group")
def test_group_page_explains_the_lag(record, guest, before, now, sentence):
    record({-10: cluster(before), 0: cluster(now)})
    html = guest.client.get(f"/console/groups/{GROUP}", headers={"Accept-Language": "en"}).text
    assert sentence in html
    assert GROUP not in html


def test_group_without_a_chart_has_a_status_that_survives_a_restart(record, guest, monkeypatch):
    monkeypatch.setattr(recorder, "GROUPS_MAX", 0)
    record({second - 100: cluster((second, second)) for second in range(0, 60, 5)})
    record({-20: cluster((55, 60)), 0: cluster((55, 60))})
    [group] = guest.client.get("/v1/console/groups").json()["items"]
    assert group["progress"]["partitions"] == [{"topic": "orders", "partition": 0, "status": "stuck", "cause": "blocked"}]


def test_outage_of_the_cluster_does_not_count_as_waiting(record, valkey):
    snapshot = record({-63: cluster((7, 9)), -60: cluster((7, 9))})
    watch = AsyncMock()
    watch.snapshot.side_effect = NoResponse("refused")
    outage = asyncio.run(Sampler(valkey=valkey)._take_snapshot(watch))
    back_at_ms = outage.at_ms + 1000
    Recorder(valkey).record(back_at_ms, snapshot.cluster)
    evidence = store.latest_evidence(valkey, back_at_ms, back_at_ms).evidence
    assert evidence[GROUP].tracks["orders-0"].waited_ms == 4000


@pytest.mark.parametrize("former_key", ["board_web:offsets:1:evidence", "board_web:offsets:1:evidence-2"])
def test_evidence_under_a_former_key_is_read_and_expires_but_none_is_written_there(valkey, former_key):
    flat_track = [1000, [1, 2, 1, 7, 0, False], [], [], [], 400, None, None, None, None, 0]
    valkey.zadd(former_key, {zlib.compress(json.dumps([1000, {GROUP: [{"orders-0": flat_track}, 5000]}]).encode()): 1000})
    evidence = store.latest_evidence(valkey, 0, 2000).evidence[GROUP]
    assert (evidence.interval_ms, evidence.tracks["orders-0"].waited_ms) == (5000, 600)
    Recorder(valkey).record(1_000_000, cluster((1, 2)))
    assert not valkey.exists(former_key)
    assert "orders-0" in store.latest_evidence(valkey, 0, 1_000_000).evidence[GROUP].tracks


def test_stored_evidence_remembers_earlier_bursts(record, guest):
    record({second - 80: cluster((5 * second, (second // 30 + 1) * 300), age=None) for second in range(0, 81, 5)})
    [group] = guest.client.get("/v1/console/groups").json()["items"]
    assert group["progress"]["status"] == "falling_behind"


@pytest.mark.parametrize("cause", Cause)
def test_every_cause_is_explained_in_both_languages(cause):
    group = cluster((7, 9)).groups[GROUP]
    progress = Progress(Status.UNKNOWN, 2, cause=cause, cause_at=group.positions[0], stuck_in_seconds=5)
    sentences = {}
    for language in ("en", "ko"):
        with translation.override(language):
            html = render_to_string("console/_progress.html", {"group": group, "progress": progress})
            sentences[language] = {cause_label(cause), *re.split(r"\.(?!\w)", html.partition("</b>")[2])[:-1]}
    assert not sentences["en"] & sentences["ko"]


@pytest.mark.usefixtures("own_group")
def test_api_and_chart_have_the_same_history(record, guest):
    record({-10: cluster((7, 9)), -5: cluster((7, 9)), 0: cluster((7, 29))})
    query = {"group": GROUP, "seconds": 30, "partition": "orders-0"}
    [group] = guest.client.get("/v1/console/groups", query).json()["items"]
    assert (group["progress"]["status"], group["progress"]["produced_per_second"]) == ("stuck", 2)
    assert group["progress"]["stuck_at"] == group["partitions"][0]
    assert [point["lag"] for point in group["history"]["points"]] == [2, 2, 22]
    assert guest.client.get("/console/history", query).json() == group["history"]
    assert guest.client.get("/v1/console/groups?group=other").json()["items"] == []


@pytest.mark.parametrize("path", ["/v1/console/groups", "/console/history"])
@pytest.mark.parametrize("query", ["seconds=0", "seconds=86401", "seconds=soon", "partition=0"])
def test_bad_query_is_refused(record, guest, path, query):
    record({0: cluster((1, 1))})
    assert guest.client.get(f"{path}?{query}").status_code == 400


def test_diagram_shows_a_users_own_group_and_topic(record, guest):
    record({-10: cluster((5, 5)), -2: cluster((5, 34)), 0: cluster((5, 35))})
    html = guest.client.get("/console", headers={"Accept-Language": "en"}).text
    column = html.partition('data-key="orders"')[2]
    assert "3.0 events/s" in column
    assert f'class="arrived" width="{diagram.width_of(1)}%"' in column
    assert f'<circle cx="{diagram.width_of(30)}%"' in column
    assert GROUP not in html


@pytest.mark.parametrize("name", ["", "billing\n"])
def test_group_with_an_odd_name_breaks_no_page(record, guest, name):
    record({0: replace(cluster(), groups={name: Group(name, "Empty", 1)})})
    assert [guest.client.get(path).status_code for path in ("/console", "/console/groups", "/v1/console/groups")] == [200] * 3


def test_abandoned_groups_do_not_displace_a_running_one():
    running = cluster((1, 1))
    abandoned = {str(number): Group(str(number), "Empty", 1) for number in range(20)}
    drawn = diagram.draw(replace(running, groups=abandoned | running.groups), [], {})
    assert GROUP in [reader.group for reader in drawn.readers]
    assert drawn.more_groups == 21 - diagram.GROUPS_MAX


def test_trouble_gets_room_first_and_a_group_is_joined_only_to_its_topics():
    partitions, groups = {}, {}
    for number in range(10, 35):
        topic, name = f"topic-{number}", f"group-{number}"
        partitions |= {(topic, index): Partition(topic, index, 1, 1, (1,), (1,), log_end=9) for index in range(10)}
        groups[name] = Group(name, "Empty", 1, (), (Position(name, topic, 9, 2 if number == 34 else 9, 9),))
    drawn = diagram.draw(replace(cluster(), partitions=partitions, groups=groups), [], {})
    assert drawn.readers[0].group == "group-34"
    topics = {topic.name: topic for topic in drawn.topics}
    assert [edge.group for edge in topics["topic-34"].edges] == ["group-34"]
    assert topics["article-topic"].edges == ()
    assert [cursor.lag for log in topics["topic-34"].logs for cursor in log.cursors] == [7]


def test_a_lasting_offset_past_the_end_is_marked_on_every_page(record, guest, monkeypatch):
    monkeypatch.setattr(topic_pages, "ask_each", lambda cluster, requests: [])
    record({second: cluster((1000, 512), (5, 5)) for second in range(-30, 1, 2)})
    guest.client.defaults["HTTP_ACCEPT_LANGUAGE"] = "en"
    cause = "offset past the end"
    front = guest.get("/console").text
    assert cause in front and "past end" in front and "! 1,000" in front
    assert cause in guest.get("/console/groups").text
    assert "488 past the end of the log" in guest.get("/console/topics/orders").text
    first, second = re.findall('<td class="status">(.*?)</td>', guest.get(reverse("console:group", args=[GROUP])).html, re.DOTALL)
    assert cause in first and "Caught up" in second


def test_a_share_group_has_its_lag_and_status_on_every_page(record, guest, monkeypatch):
    monkeypatch.setattr(topic_pages, "ask_each", lambda cluster, requests: [])
    group = Group("mailers", "Empty", 1, (), (Position("mailers", "orders", 0, 592, 5000),), "share")
    record({0: replace(cluster((5000, 5000)), share_groups={"mailers": group})})
    for path in ("", "/groups", "/groups/mailers", "/topics/orders"):
        html = guest.get(f"/console{path}").html
        assert "4,408" in html and 'data-status="no_members"' in html, path


def test_small_lag_chart_draws_no_line_through_a_gap():
    html = lag_line(Snapshot(0, Cluster(), lags={GROUP: (1, 1, None, None, 2)}), GROUP)
    heights = [set(re.findall(r",(\d+)", points)) for points in re.findall('points="(.*?)"', html)]
    assert heights == [{"20"}, {"2"}]
