"""Tests of the console's pages (records, topics, groups, quorum, outbox, dead letters, access) against a real broker.

Pages are drawn from a snapshot of the cluster, and `?at=-1000` selects the one of a second ago. A post's journey is the page that
follows its event from the outbox to the consumer groups. `History(id).create()` builds that event.

`services` fakes the other services, including their outboxes (`unsent`, `events`).

The controllers are `Quorum(leader, epoch, voters)` with `Voter(id, log end, lag)`.

A dead letter is a record that a consumer group could not process, and has copied to its topic `<topic>.<group>.dlt`. Staff replay
or drop it, and a `Decision` row records that. `services.replayed` lists the replay requests, and `services.down` names the
services that fail. `snapshots.shown(request)` returns the snapshot for a page, and `snapshots.past(time in ms)` an earlier one.
Pages write a partition as "topic-0".
"""

import gzip
import itertools
import re
import socket
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from board_services import BoardServices
from board_web.kafka.console import brokers, dead_letters, journey_evidence, snapshots
from board_web.kafka.console.models import Decision
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from django.http import HttpRequest
from event_histories import History
from page_visitor import Visitor
from servicekit.envelope import format_time
from servicekit.outbox import position_table
from servicekit.outbox.faults import Fault
from tinykraft_cluster.settings import topic_settings
from tinykraft_cluster.values import Broker, Cluster, Group, Member, Partition, Position, Quorum, Voter

RECORDS = "/console/topics/read_view-jobs/0"  # The page of the records in partition 0 of one of the site's topics.
Override = Callable[..., None]
# The tests share a log, and a post's journey begins at its first record, so each test needs unused post ids.
UNUSED_IDS = itertools.count(5001)


@pytest.fixture
def override_cluster(log: Any, monkeypatch: pytest.MonkeyPatch) -> Override:
    """Return a function that makes the pages see the present snapshot with some fields replaced."""
    snapshot = snapshots.shown(HttpRequest())
    return lambda **changes: monkeypatch.setattr(
        snapshots, "shown", lambda request: replace(snapshot, cluster=replace(snapshot.cluster, **changes))
    )


def offsets(page: Any) -> list[int]:
    """Return the offsets of the records on a page, in order."""
    return [int(offset.replace(",", "")) for offset in re.findall(r'<a class="at" href="\?offset=\d+">([\d,]+)</a>', page.html)]


def link(page: Any, rel: str) -> str:
    """Return the URL of the page's link to older records ("next") or to newer ones ("prev")."""
    match = re.search(rf'rel="{rel}" href="(\?[^"]+)"', page.html)
    assert match is not None, f"no link to {rel}"
    return RECORDS + match[1]


@pytest.fixture(scope="module")
def written(broker: str) -> range:
    """Write sixty records, which fill more than two pages of 25, and return their offsets."""
    from .conftest import Log

    new_offsets = [Log(broker).write("read_view-jobs", b"%d" % number, b"a key") for number in range(60)]
    return range(new_offsets[0], new_offsets[-1] + 1)


def test_records_are_paginated(log: Any, written: range, guest: Visitor) -> None:
    last = written.stop - 1
    newest = guest.get(RECORDS)
    assert offsets(newest) == list(range(last, last - 25, -1))
    older = guest.get(link(newest, "next"))
    assert offsets(older) == list(range(last - 25, last - 50, -1))
    assert offsets(guest.get(link(older, "prev"))) == offsets(newest)
    assert 'rel="prev"' not in newest.html
    assert 'rel="next"' not in guest.get(f"{RECORDS}?offset=0").html


def test_an_offset_without_a_record_leads_to_the_nearest(log: Any, written: range, guest: Visitor) -> None:
    page = guest.get(f"{RECORDS}?offset=999999")
    assert offsets(page)[0] == written.stop - 1
    assert f"가장 가까운 오프셋은 {written.stop - 1}입니다" in page.text  # Korean: "the nearest offset is"
    assert "가장 가까운" not in guest.get(f"{RECORDS}?offset={written[3]}").text  # Korean: "nearest"


def test_a_deleted_offset_leads_to_the_first_that_is_left(log: Any, guest: Visitor) -> None:
    offset = max(log.write("user-topic", b"x") for _ in range(3))
    admin = AdminClient({"bootstrap.servers": log.bootstrap_servers})
    for deleted in admin.delete_records([TopicPartition("user-topic", 0, offset)]).values():
        deleted.result(30)
    page = guest.get("/console/topics/user-topic/0?offset=0")
    assert offsets(page) == [offset] and f"가장 가까운 오프셋은 {offset}입니다" in page.text  # Korean: "the nearest offset is"


@pytest.mark.ci
def test_a_time_leads_to_its_first_record(log: Any, written: range, guest: Visitor) -> None:
    for time in ("2020-01-01T00:00", "1970-01-01T00:00"):
        assert offsets(guest.get(f"{RECORDS}?time={time}")) == [0]
    later = guest.get(f"{RECORDS}?time=2100-01-01T00:00")
    # Korean: "no record was written after that"
    assert offsets(later)[0] == written.stop - 1 and "그 뒤로 기록된 레코드가 없습니다" in later.text


def test_live_records_page_says_when_the_partition_has_no_leader(log: Any, override_cluster: Override, guest: Visitor) -> None:
    """The live element must exist even then, because an open page updates only the elements that it was rendered with."""
    override_cluster(partitions={("read_view-jobs", 0): Partition("read_view-jobs", 0, None, 1, (1,), ())})
    page = guest.get(f"{RECORDS}?live")
    live = re.search(r'data-live="records">(.*?)</div>', page.html, re.DOTALL)
    assert live is not None and "지금 이 파티션에는 리더가 없습니다" in live[1]  # Korean: "this partition has no leader now"
    # Only a live page has the element in which it reports a lost connection.
    assert 'id="moment"' in page.html and 'id="moment"' not in guest.get(RECORDS).html


@pytest.mark.ci
@pytest.mark.parametrize("query", ["offset=x", "offset=-1", "offset=1" + "0" * 18, "time=x", "time=10000-01-01"])
def test_invalid_offset_or_time_is_404(query: str, log: Any, guest: Visitor) -> None:
    assert guest.get(f"{RECORDS}?{query}").status == 404


@pytest.mark.ci
@pytest.mark.parametrize("path", ["topics/none", "topics/none/0", "topics/article-topic/7", "groups/none", "journey/5"])
def test_unknown_topic_partition_or_group_is_404(path: str, log: Any, guest: Visitor) -> None:
    assert guest.get(f"/console/{path}").status == 404


@pytest.mark.ci
def test_topic_pages_show_settings_and_consumer_groups(log: Any, guest: Visitor) -> None:
    log.commit("a-reader", "user-topic", 0)
    assert "article-topic" in guest.get("/console/topics").text
    page = guest.get("/console/topics/user-topic")
    assert "a-reader" in page.text and "cleanup.policy delete" in page.text


def test_group_page_shows_its_lag(log: Any, guest: Visitor) -> None:
    end = log.write("user-topic", b"x") + 1
    log.commit("behind", "user-topic", end - 1)
    page = guest.get("/console/groups/behind")
    # The columns are partition, committed offset, end and lag.
    # Korean: "the group has no consumer"
    assert f"user-topic-0 {end - 1} {end} 1" in page.text and "그룹에 컨슈머가 없습니다" in page.text
    assert "behind" in guest.get("/console/groups").text


def test_group_with_undescribed_members_shows_dashes(log: Any, override_cluster: Override, guest: Visitor) -> None:
    """The group is stable but lists no members, as when it reads a topic that the console may not see. Its lag is unknown too."""
    unknown = Position("newer", "user-topic", 0, 5, None)
    override_cluster(groups={"newer": Group("newer", "Stable", 1, (), (unknown,))})
    page = guest.get("/console/groups/newer")
    # Korean: "consumers –", "the group has no consumer"
    assert "컨슈머 –" in page.text and "그룹에 컨슈머가 없습니다" not in page.text
    # The columns are group, type, epoch, state, consumers, lag in records, lag in time and dead letters.
    assert "newer classic – Stable – – – 0" in guest.get("/console/groups").text


@pytest.mark.ci
def test_groups_have_their_type_and_epoch(log: Any, override_cluster: Override, guest: Visitor) -> None:
    """The type "consumer" uses KIP-848's rebalance protocol. "share" is a share group (KIP-932), which works as a queue."""
    member = Member("worker-1", "worker", "/127.0.0.1", (("user-topic", 0),))
    override_cluster(
        groups={"newer": Group("newer", "Reconciling", 1, (member,), (), "consumer", 1234)},
        share_groups={"shared": Group("shared", "Stable", 1, (member,), (), "share", 7)},
    )
    list_text = guest.get("/console/groups").text
    assert "newer consumer 1234 Reconciling 1" in list_text and "shared share 7 Stable 1 – – –" in list_text
    consumer_text, share_text = (guest.get(f"/console/groups/{name}").text for name in ("newer", "shared"))
    # Korean: "group type", "epoch", "without interruption"
    assert "그룹 유형 consumer · 에포크 1234" in consumer_text and "중단 없이" in consumer_text
    assert "그룹 유형 share · 에포크 7" in share_text and "worker-1 /127.0.0.1 user-topic-0" in share_text


def test_group_is_503_while_its_coordinator_moves(log: Any, override_cluster: Override, guest: Visitor) -> None:
    assert "마지막으로 확인한" not in guest.get("/console/groups").text  # Korean: "last seen"
    override_cluster(groups={}, groups_complete=False)
    assert guest.get("/console/groups/read-view").status == 503
    assert "마지막으로 확인한" in guest.get("/console/groups").text


def test_quorum_page_names_the_leader(log: Any, guest: Visitor) -> None:
    assert "리더는 컨트롤러 1입니다" in guest.get("/console/quorum").text  # Korean: "the leader is controller 1"


def test_quorum_page_says_when_the_leader_is_unknown(log: Any, override_cluster: Override, guest: Visitor) -> None:
    override_cluster(quorum=None)
    # Korean: "the leading controller is unknown now"
    assert "응답하는 활성 컨트롤러가 없습니다" in guest.get("/console/quorum").text


@pytest.mark.full
def test_journey_shows_when_a_group_read_the_post(
    log: Any, guest: Visitor, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The page searches the past snapshots for the first one in which the group has committed an offset beyond the record."""
    article = services.article(at=datetime.now(UTC), id=str(next(UNUSED_IDS)))
    offset = log.write("article-topic", History(article["id"]).create())
    log.commit("a-reader", "article-topic", offset)
    before_commit = snapshots.shown(HttpRequest())
    log.commit("a-reader", "article-topic", offset + 1, read_from=0)
    after_reset = replace(snapshots.shown(HttpRequest()), at_ms=before_commit.at_ms + 1)
    group = replace(after_reset.cluster.groups["a-reader"], members=(Member("worker-1", "worker", "/127.0.0.1"),))
    after_commit = replace(after_reset, cluster=replace(after_reset.cluster, groups={"a-reader": group}))
    # The two snapshots are 1 ms apart, so the search must be that precise.
    monkeypatch.setattr(journey_evidence, "PRECISION_MS", 1)
    path = f"/console/journey/{article['id']}"
    time_markup = "<b>a-reader 그룹</b> <time"
    # If even the oldest snapshot has the commit, the time is unknown.
    monkeypatch.setattr(snapshots, "past", lambda at_ms: after_commit)
    assert time_markup not in guest.get(path).html
    # If a minute lies between the two snapshots, the time is too uncertain to be shown.
    minute_earlier = replace(before_commit, at_ms=before_commit.at_ms - 60_000)
    monkeypatch.setattr(snapshots, "past", lambda at_ms: minute_earlier if at_ms < after_commit.at_ms else after_commit)
    assert time_markup not in guest.get(path).html
    # If the group had no members, the snapshots may show a reset, and not the commit.
    monkeypatch.setattr(snapshots, "past", lambda at_ms: before_commit if at_ms < after_reset.at_ms else after_reset)
    assert time_markup not in guest.get(path).html
    # If the two snapshots are adjacent, the time is shown.
    monkeypatch.setattr(snapshots, "past", lambda at_ms: before_commit if at_ms < after_commit.at_ms else after_commit)
    assert time_markup in guest.get(path).html
    # A time that was found once is cached.
    monkeypatch.setattr(snapshots, "past", lambda at_ms: None)
    assert time_markup in guest.get(path).html


def test_journey_follows_a_post_from_the_outbox_to_the_consumer_groups(log: Any, guest: Visitor, services: BoardServices) -> None:
    article = services.article(at=datetime.now(UTC), id=str(next(UNUSED_IDS)))
    path = f"/console/journey/{article['id']}"
    # Get the page three times: with the event in the outbox, then in the log, and then consumed by the group.
    services.unsent = 3
    unsent_page = guest.get(path)
    offset = log.write("article-topic", History(article["id"]).create())
    log.commit("a-reader", "article-topic", offset)
    unread_page = guest.get(path)
    log.commit("a-reader", "article-topic", offset + 1, read_from=0)
    read_page = guest.get(path)
    assert f"article-topic-0, 오프셋 {offset}" in unread_page.text and "지나지 않았습니다" not in read_page.text
    # Korean: "offset", "is not past", "the group has no members", "consumed"
    assert "그룹에는 멤버가 없습니다" in unread_page.text and "읽음" not in unread_page.text
    assert "읽음" in read_page.text
    assert f", 오프셋 {offset}" not in unsent_page.text


@pytest.mark.parametrize(
    ("post_age", "event_age", "is_sent", "expected"),
    [
        # Ages are in hours. The texts mean "waits in the outbox until the broker acknowledges" and "not looked up in the log".
        (1, 1, False, "브로커의 응답을 받을 때까지 아웃박스에서 기다립니다"),
        (1, 1, True, "추적할 수 없습니다"),
        # The post is so old that its own event has left the outbox. The unsent event is a later one, such as a like.
        (48, 0, False, "추적할 수 없습니다"),
    ],
    ids=["event unsent", "event sent", "only a later event unsent"],
)
@pytest.mark.ci
def test_journey_explains_why_a_posts_record_is_not_found(
    post_age: int, event_age: int, is_sent: bool, expected: str, log: Any, guest: Visitor, services: BoardServices
) -> None:
    post_time, event_time = (datetime.now(UTC) - timedelta(hours=hours) for hours in (post_age, event_age))
    services.events = [{"created_at": format_time(event_time), "sent_at": format_time(event_time) if is_sent else None}]
    # No test writes a record for post 555, so the shared log has none.
    assert expected in guest.get(f"/console/journey/{services.article(at=post_time, id='555')['id']}").text


@pytest.mark.parametrize(
    ("post_age", "event_age", "has_durations"),
    [(51_228, 0, False), (51_228, None, False), (30, 0, False), (0, 0, True), (600, 600, True)],
    ids=["imported", "imported and pruned", "recent sample", "new", "waited in the outbox"],
)
@pytest.mark.ci
def test_journey_shows_durations_only_from_a_measured_time_of_saving(
    post_age: int, event_age: int | None, has_durations: bool, log: Any, guest: Visitor, services: BoardServices
) -> None:
    """Ages are in seconds, and None means that the outbox has no event of the post."""
    now = datetime.now(UTC)
    article = services.article(at=now - timedelta(seconds=post_age), id=str(next(UNUSED_IDS)))
    if event_age is not None:
        services.events = [{"created_at": format_time(now - timedelta(seconds=event_age)), "sent_at": format_time(now)}]
    offset = log.write("article-topic", History(article["id"]).create())
    page = guest.get(f"/console/journey/{article['id']}?steps")
    assert f"첫 이벤트: article-topic-0, 오프셋 {offset}" in page.text  # Korean: "first event", "offset"
    assert bool(re.search(r'class="elapsed">\s*\d', page.html)) == has_durations


def test_journey_says_when_the_records_partition_has_no_leader(
    log: Any, override_cluster: Override, guest: Visitor, services: BoardServices
) -> None:
    now = datetime.now(UTC)
    services.events = [{"created_at": format_time(now), "sent_at": format_time(now)}]
    override_cluster(partitions={("article-topic", 0): Partition("article-topic", 0, None, 1, (1,), ())})
    page = guest.get(f"/console/journey/{services.article(at=now, id=str(next(UNUSED_IDS)))['id']}")
    # Korean: "readable once there is a leader", "cannot be traced"
    assert "리더가 생기면 레코드를 읽을 수 있습니다" in page.text and "추적할 수 없습니다" not in page.text


def test_journey_at_an_earlier_time_reads_the_record_from_the_present_leader(
    log: Any, override_cluster: Override, guest: Visitor, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    article = services.article(at=datetime.now(UTC), id=str(next(UNUSED_IDS)))
    offset = log.write("article-topic", History(article["id"]).create())
    present = snapshots.shown(HttpRequest())
    monkeypatch.setattr(snapshots, "past", lambda at_ms: present)
    override_cluster(partitions={("article-topic", 0): Partition("article-topic", 0, None, 1, (1,), ())})
    path = f"/console/journey/{article['id']}"
    assert f", 오프셋 {offset}" in guest.get(f"{path}?at=-1000").text
    assert f", 오프셋 {offset}" not in guest.get(path).text


def test_outbox_page_shows_unsent_events_and_unavailable_services(log: Any, guest: Visitor, services: BoardServices) -> None:
    assert "이벤트를 모두 발행했습니다" in guest.get("/console/outbox").text  # Korean: "all events were sent"
    services.unsent = 1204
    assert "1,204" in guest.get("/console/outbox").text
    services.down = {"comment"}
    page = guest.get("/console/outbox")
    # Korean: "this service does not respond", "all were sent"
    assert "지금은 이 서비스가 응답하지 않습니다" in page.text and "모두 발행했습니다" not in page.text


def test_the_outbox_names_a_database_that_the_log_does_not_agree_with(log: Any, guest: Visitor) -> None:
    # Record in web's database that the Kafka log was lost, as after a topic was recreated.
    position_table.notice(position_table.standing(), Fault.LOST_LOG, "evidence")
    page = guest.get("/console/outbox").text
    # Korean: "does not match the database", "all were sent"
    assert "데이터베이스와 맞지 않습니다: web." in page and "모두 발행했습니다" not in page


@pytest.mark.ci
def test_map_is_rendered_again_when_the_snapshot_or_language_changes(override_cluster: Override, guest: Visitor) -> None:
    """Parts of the map are cached."""
    before = guest.get("/console").text
    assert "브로커 1/1" in before and "꺼짐" not in before  # Korean: "brokers 1/1", "down"
    keys = ("article-topic", 0), ("other", 0)
    override_cluster(
        brokers={
            broker_id: Broker(broker_id, "localhost", broker_id, fenced=False, answers=broker_id == 1) for broker_id in (1, 2)
        },
        partitions={key: Partition(*key, 1, 1, (1, 2), (1,), (), 0, 1234) for key in keys},
        groups={"slow": Group("slow", "Empty", 1, (), (Position("slow", *keys[0], 1230, 1234),))},
    )
    after = guest.get("/console").text
    # Korean: 브로커 is "brokers", 꺼짐 "down" and 리더 "leader". The third text is a partition's row, with a lag of 4.
    for text in ("브로커 1/2", "2 ✕ 꺼짐", "리더 1,234 꺼짐 1,234 1,230 −4", "other"):
        assert text in after
    guest.client.cookies["language"] = "en"
    english = guest.get("/console").text
    assert "Brokers 1/2" in english and "꺼짐" not in english


@pytest.mark.full
def test_pages_stay_small_with_a_thousand_partitions_and_a_hundred_groups(override_cluster: Override, guest: Visitor) -> None:
    partitions = {("large", index): Partition("large", index, None, 1, (1,), (), (), 0, index) for index in range(1000)}
    groups = {name: Group(name, "Empty", 1) for name in (f"group-{number:02}" for number in range(99))}
    groups["all"] = Group("all", "Empty", 1, (), tuple(Position("all", *key, 0, key[1]) for key in partitions))
    override_cluster(partitions=partitions, groups=groups)
    for path in ("", "?topic=large", "/topics", "/topics/large", "/groups", "/groups/all"):
        page = guest.get(f"/console{path}")
        assert page.status == 200 and page.html.count('scope="row"') <= 100, path
        assert len(gzip.compress(page.html.encode())) <= 10_000, path
    # The last page was that of the group "all". It lists only the 100 partitions with the largest lag.
    assert "large-999" in page.text and "large-899" not in page.text
    assert guest.get("/console/groups?group=GROUP-1").html.count('scope="row"') == 10


@pytest.mark.parametrize("path", ["?topic=", "/topics?topic=", "/groups?group="])
@pytest.mark.ci
def test_a_filter_that_finds_nothing_says_so_and_keeps_the_moment(path: str, log: Any, guest: Visitor) -> None:
    # The filter is `"><em>`, which must be escaped. The form must keep `at`, the time of the snapshot.
    page = guest.get(f"/console{path}%22%3E%3Cem%3E&at=-1000")
    # Korean: "no name matches"
    assert "일치하는 이름이 없습니다" in page.text and 'name="at"' in page.html and "<em>" not in page.html
    assert "일치하는 이름이 없습니다" not in guest.get(f"/console{path}").text


@pytest.mark.ci
def test_group_name_with_special_characters_is_escaped_in_links(override_cluster: Override, guest: Visitor) -> None:
    name, path = "team/a?b#c", "/console/groups/team%2Fa%3Fb%23c"
    override_cluster(groups={name: Group(name, "Empty", 1, (), (Position(name, "article-topic", 0, 0, 0),))})
    for page in ("", "/groups", "/topics/article-topic"):
        assert set(re.findall('href="(/console/groups/[^"]+)', guest.get(f"/console{page}").html)) == {path}
    assert name in guest.get(path).text


@pytest.mark.parametrize("path", ["/topics", "/topics/article-topic", "/groups?at=-1000"])
@pytest.mark.ci
def test_outdated_snapshot_is_shown_with_its_time(path: str, override_cluster: Override, guest: Visitor) -> None:
    assert " 기준" not in guest.get(f"/console{path}").text  # Korean: "as of"
    override_cluster(brokers={})
    assert re.search(r"\d\d:\d\d:\d\d KST 기준", guest.get(f"/console{path}").text)
    assert re.search(r'<time datetime="[^"]+">\d\d:\d\d:\d\d KST</time>', guest.get("/console?at=-1000").html)


def test_voter_with_an_unknown_offset_shows_dashes(override_cluster: Override, guest: Visitor) -> None:
    override_cluster(quorum=Quorum(1, 2, (Voter(1, 50, 0), Voter(2, -1, 51))))
    assert "2 팔로워 (컨트롤러 전용) – –" in guest.get("/console/quorum").text  # Korean: "controller only", "follower"


# Dead letters.


def test_dead_letter_page_does_not_claim_to_be_empty_without_a_leader(override_cluster: Override, guest: Visitor) -> None:
    key = "article-topic.read-view.dlt", 0
    override_cluster(partitions={key: Partition(*key, 1, 1, (1,), (1,), (), 0, 0)})
    assert "데드 레터가 없습니다" in guest.get("/console/dead-letters").text  # Korean: "there are no dead letters"
    override_cluster(partitions={key: Partition(*key, None, 1, (1,), ())})
    assert "데드 레터가 없습니다" not in guest.get("/console/dead-letters").text


@pytest.fixture
def letter(log: Any) -> str:
    """Write a new dead letter and return its URL."""
    headers = {"dlt.reason": "the effect failed 3 times: ValueError()", "dlt.topic": "article-topic", "dlt.partition": "0"}
    more = {"dlt.offset": "12", "dlt.group": "read-view"}
    offset = log.write("article-topic.read-view.dlt", b"{}", "100", **headers, **more)
    return f"/console/dead-letters/article-topic.read-view.dlt/0/{offset}"


@pytest.mark.ci
def test_staff_can_replay_a_dead_letter(
    letter: str, join: Callable[..., Visitor], services: BoardServices, guest: Visitor
) -> None:
    staff = join("cheolsu", is_staff=True)
    assert letter in staff.get("/console/dead-letters").html
    answer = staff.post(letter, "/console/dead-letters", action="replay")
    assert answer.location == "/console/dead-letters?done=replay"
    assert services.replayed == [("read-view", {"topic": "article-topic", "partition": 0, "offset": 12})]
    assert letter not in staff.get("/console/dead-letters").html
    decision = Decision.objects.get()
    assert (decision.action, decision.by.name) == ("replay", "cheolsu")


@pytest.mark.full
def test_dead_letter_stays_listed_when_its_replay_fails(
    letter: str, join: Callable[..., Visitor], services: BoardServices
) -> None:
    staff = join("cheolsu", is_staff=True)
    services.replay_status = 409
    page = staff.post(letter, "/console/dead-letters", action="replay")
    assert page.status == 409 and "the effect failed: ValueError()" in page.text and letter in page.html
    services.down = {"read-view"}
    outage_page = staff.post(letter, "/console/dead-letters", action="replay")
    assert (
        outage_page.status == 503 and "다시 실패해서" not in outage_page.text and letter in outage_page.html
    )  # Korean: "failed again"
    assert Decision.objects.count() == 0
    staff.post(letter, "/console/dead-letters", action="drop")
    assert letter not in staff.get("/console/dead-letters").html
    assert "cheolsu" in staff.get("/console/dead-letters").text


@pytest.mark.ci
def test_decisions_do_not_apply_to_dead_letters_of_a_recreated_topic(
    letter: str, override_cluster: Override, join: Callable[..., Visitor]
) -> None:
    staff = join("cheolsu", is_staff=True)
    staff.post(letter, "/console/dead-letters", action="drop")
    assert letter not in staff.get("/console/dead-letters").html
    partitions = snapshots.shown(HttpRequest()).cluster.partitions
    override_cluster(
        partitions={key: replace(partition, topic_id=f"new {partition.topic}") for key, partition in partitions.items()}
    )
    assert letter in staff.get("/console/dead-letters").html


@pytest.mark.full
def test_decisions_do_not_apply_to_later_dead_letters_at_their_offsets(log: Any, join: Callable[..., Visitor]) -> None:
    """The log has gone back, so decisions from before exist for the last three letters. The first one has survived."""
    staff, topic = join("cheolsu", is_staff=True), "article-topic.read-view.dlt"
    new_offsets = [log.write(topic, b"{}", "100") for _ in range(4)]
    urls = [f"/console/dead-letters/{topic}/0/{offset}" for offset in new_offsets]
    cluster = snapshots.shown(HttpRequest()).cluster
    others = dead_letters.counts(cluster)["read-view"] - len(urls)

    def expect_open(*expected: str) -> None:
        html = staff.get("/console/dead-letters").html
        assert tuple(url for url in urls if url in html) == expected
        assert dead_letters.counts(cluster).get("read-view", 0) == others + len(expected)

    for url in urls:
        staff.post(url, "/console/dead-letters", action="drop")
    expect_open()
    Decision.objects.filter(offset__in=new_offsets[1:]).update(at=datetime.now(UTC) - timedelta(hours=1))
    expect_open(*urls[1:])
    assert dead_letters.decision_of(dead_letters.find(cluster, (topic, 0, new_offsets[1]))) is None
    staff.post(urls[2], "/console/dead-letters", action="drop")
    expect_open(urls[1], urls[3])


@pytest.mark.full
@pytest.mark.parametrize("at_ms", [4_000_000_000_000, 2**62])
def test_dead_letter_from_a_clock_that_is_ahead_can_be_dropped(log: Any, join: Callable[..., Visitor], at_ms: int) -> None:
    staff, topic = join("cheolsu", is_staff=True), f"ahead{at_ms}.read-view.dlt"
    admin = AdminClient({"bootstrap.servers": log.bootstrap_servers})
    admin.create_topics([NewTopic(topic, 1, config={"message.timestamp.after.max.ms": str(2**63 - 1)})])[topic].result(30)
    producer = Producer({"bootstrap.servers": log.bootstrap_servers})
    producer.produce(topic, b"{}", timestamp=at_ms)
    assert producer.flush(30) == 0
    url = f"/console/dead-letters/{topic}/0/0"
    assert url in staff.get("/console/dead-letters").html
    staff.post(url, "/console/dead-letters", action="drop")
    assert url not in staff.get("/console/dead-letters").html
    admin.delete_topics([topic])[topic].result(30)


@pytest.mark.ci
def test_replay_names_the_timestamp_of_the_original(log: Any, join: Callable[..., Visitor], services: BoardServices) -> None:
    topic, headers = "article-topic.read-view.dlt", {"dlt.partition": "0", "dlt.offset": "12", "dlt.timestamp": "77"}
    url = f"/console/dead-letters/{topic}/0/{log.write(topic, b'{}', '100', **headers)}"
    join("cheolsu", is_staff=True).post(url, "/console/dead-letters", action="replay")
    assert services.replayed == [("read-view", {"topic": "article-topic", "partition": 0, "offset": 12, "timestamp_ms": 77})]


@pytest.mark.ci
def test_older_dead_letters_appear_when_newer_ones_are_resolved(
    letter: str, log: Any, join: Callable[..., Visitor], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(dead_letters, "LETTERS_MAX", 1)
    staff = join("cheolsu", is_staff=True)
    older_offset = int(letter.rpartition("/")[2])
    newer_offset = log.write("article-topic.read-view.dlt", b"{}", "100")
    count_before = dead_letters.counts(snapshots.shown(HttpRequest()).cluster)["read-view"]
    assert f"dlt/0/{newer_offset}" in staff.get("/console/dead-letters").html
    staff.post(f"/console/dead-letters/article-topic.read-view.dlt/0/{newer_offset}", "/console/dead-letters", action="drop")
    assert f"dlt/0/{older_offset}" in staff.get("/console/dead-letters").html
    assert dead_letters.counts(snapshots.shown(HttpRequest()).cluster) == {"read-view": count_before - 1}


@pytest.mark.ci
def test_only_staff_can_replay_or_drop_dead_letters(
    letter: str, join: Callable[..., Visitor], services: BoardServices, guest: Visitor
) -> None:
    assert letter not in guest.get("/console/dead-letters").html
    assert join("younghee").post(letter, "/settings", action="drop").status == 403
    assert guest.post(letter, "/login", action="drop").status == 403
    staff = join("cheolsu", is_staff=True)
    # Without a CSRF token.
    assert staff.client.post(letter, {"action": "drop"}).status_code == 403
    assert staff.get(letter).status == 405
    assert staff.post(letter, "/settings", action="other").status == 404
    assert (Decision.objects.count(), services.replayed) == (0, [])


# Access.


@pytest.mark.full
@pytest.mark.parametrize("path", ["", "/topics", "/topics/article-topic/0", "/groups", "/quorum", "/outbox", "/dead-letters"])
def test_only_staff_can_read_a_console_that_is_not_public(
    path: str, log: Any, settings: Any, guest: Visitor, join: Callable[..., Visitor]
) -> None:
    settings.CONSOLE_IS_PUBLIC = False
    assert guest.get(f"/console{path}").location == f"/login?next=%2Fconsole{path.replace('/', '%2F')}"
    assert join("younghee").get(f"/console{path}").status == 403
    assert join("cheolsu", is_staff=True).get(f"/console{path}").status == 200


@pytest.mark.ci
@pytest.mark.parametrize(
    ("host", "status"),
    [("localhost:8000", 200), ("127.0.0.1", 200), ("[::1]:8000", 200), ("192.168.0.5:8000", 302), ("localhost.example", 302)],
)
def test_a_console_that_is_open_to_this_machine_is_closed_under_other_names(
    host: str, status: int, log: Any, settings: Any, guest: Visitor
) -> None:
    """CONSOLE_IS_LOCAL opens the console only under a loopback host name. Any other name redirects to the login (302)."""
    settings.CONSOLE_IS_LOCAL, settings.ALLOWED_HOSTS = True, ["*"]
    assert guest.client.get("/console/groups", headers={"Host": host}).status_code == status


@pytest.mark.parametrize("header", ["Forwarded", "X-Forwarded-For", "X-Real-IP"])
def test_a_console_that_is_open_to_this_machine_is_closed_behind_a_proxy(
    header: str, log: Any, settings: Any, guest: Visitor
) -> None:
    settings.CONSOLE_IS_LOCAL, settings.ALLOWED_HOSTS = True, ["*"]
    answer = guest.client.get("/console/groups", headers={"Host": "127.0.0.1:8000", header: "192.0.2.1"})
    assert answer.headers["Location"].startswith("/login")


def test_post_links_to_its_record_only_if_the_console_is_public(
    log: Any, settings: Any, guest: Visitor, services: BoardServices
) -> None:
    article = services.article()
    # The fake reports this partition and offset for every post.
    path = "/console/topics/article-topic/1?offset=4211"
    assert path in guest.get(f"/a/{article['id']}").html
    settings.CONSOLE_IS_PUBLIC = False
    assert "/console/" not in guest.get(f"/a/{article['id']}").html


def test_unreachable_broker_gives_no_result_instead_of_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    """Broker 1 accepts connections but never answers, broker 2 refuses them, and broker 3 is not in the cluster."""
    monkeypatch.setattr(brokers, "TIMEOUT_SECONDS", 0.1)
    silent_server = socket.create_server(("127.0.0.1", 0))
    ports = {1: silent_server.getsockname()[1], 2: 1}
    cluster = Cluster(
        brokers={broker_id: Broker(broker_id, "127.0.0.1", port, fenced=False) for broker_id, port in ports.items()}
    )

    # Each query is a broker's id, and a function that sends a request over the connection to it.
    queries = [(node_id, lambda connection: topic_settings(connection, "a")) for node_id in (1, 2, 3)]
    assert brokers.ask_each(cluster, queries) == [None, None, None]
    assert brokers.ask_leader(cluster, Partition("a", 0, None, 0, (1,), ()), queries[0][1]) is None
    silent_server.close()


def test_broker_that_hung_in_the_last_snapshot_is_not_queried() -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent_server:
        cluster = Cluster(brokers={1: Broker(1, *silent_server.getsockname(), fenced=False, hangs=True)})
        assert brokers.ask_each(cluster, [(1, lambda connection: topic_settings(connection, "a"))]) == [None]
        # No connection is waiting, so the broker was not contacted.
        silent_server.setblocking(False)
        with pytest.raises(BlockingIOError):
            silent_server.accept()


def test_controllers_racks_and_moving_replicas_are_shown(override_cluster: Override, guest: Visitor) -> None:
    override_cluster(
        brokers={
            broker_id: Broker(broker_id, "host", 9092, fenced=False, answers=True, rack=f"<zone-{broker_id}>")
            for broker_id in (1, 2, 3)
        },
        # Controller 100 leads (★), and 101 lags (✕). The partition is moving from brokers 1 and 2 to broker 3.
        quorum=Quorum(100, 1, (Voter(1, 70, 0), Voter(100, 70, 0), Voter(101, 20, 50))),
        partitions={("article-topic", 0): Partition("article-topic", 0, 1, 0, (3, 1, 2), (1, 2), adding=(3,), removing=(1, 2))},
    )
    page = guest.get("/console")
    assert "컨트롤러: 1, 100 ★ (컨트롤러 전용), 101 ✕ (컨트롤러 전용)" in page.text  # Korean: "controller only", "controllers"
    # Korean: "1 partition is being reassigned"
    assert "&lt;zone-2&gt;" in page.html and "파티션 1개를 재할당하고 있습니다." in page.text
    # Korean: "leader →", "removing", "adding"
    assert re.findall(r'class="tile [^"]*"><b>([^<]*)', page.html) == ["리더 →", "제거 중", "추가 중"]
    assert guest.get("/console/quorum").text.count("컨트롤러 전용") == 2
