"""What is said of a cluster: only what changed, within a bound, and that nobody answers as well."""

from collections.abc import Iterator
from dataclasses import replace

import pytest
from board_cli.drills import view
from board_cli.drills.view import ClusterView
from board_cli.errors import CliError
from board_cli.services import GROUPS
from board_lessons.text import Text
from tinykraft_cluster.snapshots import OFFSETS_TOPIC, NoResponse
from tinykraft_cluster.values import Broker, Cluster, Group, Partition, Position, Quorum

ALL = (1, 2, 3)
PARTITION = ("article-topic", 0)
State = tuple[int | None, tuple[int, ...]]
# Leader and ISR.
WHOLE: State = (1, ALL)
MOVED: State = (2, (2, 3))
SILENT = Cluster()


def seen(alive: tuple[int, ...], states: dict[tuple[str, int], State]) -> Cluster:
    return Cluster(
        brokers={one: Broker(one, "127.0.0.1", 9091 + one, fenced=False, answers=one in alive) for one in ALL},
        partitions={key: Partition(*key, leader, 0, ALL, isr) for key, (leader, isr) in states.items()},
    )


@pytest.fixture
def said() -> list[str]:
    return []


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch, said: list[str]) -> ClusterView:
    monkeypatch.setattr(view, "POLL_SECONDS", 0.0)

    def tell(text: Text, **values: object) -> None:
        said.append(text.of("en", **values))

    # Never connected: the snapshots are given.
    return ClusterView("127.0.0.1:1", tell, "article-topic")


def show(cluster: ClusterView, monkeypatch: pytest.MonkeyPatch, *snapshots: Cluster) -> None:
    """These snapshots, one after the other, and then the last one again and again."""
    left: Iterator[Cluster] = iter(snapshots)
    monkeypatch.setattr(cluster, "snapshot", lambda: next(left, snapshots[-1]))


def test_differences_alone_are_said(cluster: ClusterView, monkeypatch: pytest.MonkeyPatch, said: list[str]) -> None:
    other = ("article-topic", 1)
    whole = seen((1, 2, 3), {PARTITION: WHOLE, other: WHOLE})
    show(cluster, monkeypatch, whole, whole, seen((2, 3), {PARTITION: MOVED, other: MOVED}), whole)
    cluster.tell_changes()
    cluster.tell_changes()
    assert said == []
    cluster.tell_changes()
    assert said == [
        "broker 1 does not answer",
        "leader 1 → 2: article-topic-0, article-topic-1",
        "broker 1 left the ISR (watched partitions: 2)",
    ]
    said.clear()
    cluster.tell_changes()
    assert said[0] == "broker 1 answers again"
    assert said[-1] == "broker 1 is back in the ISR (watched partitions: 2)"


def test_the_leaders_of_the_many_partitions_with_offsets_are_not_said(
    cluster: ClusterView, monkeypatch: pytest.MonkeyPatch, said: list[str]
) -> None:
    before, after = (seen(ALL, {(OFFSETS_TOPIC, number): state for number in range(50)}) for state in (WHOLE, MOVED))
    show(cluster, monkeypatch, before, after)
    cluster.tell_changes()
    cluster.tell_changes()
    assert said == ["broker 1 left the ISR (watched partitions: 50)"]


def test_silence_is_said_once_and_then_what_is_different(
    cluster: ClusterView, monkeypatch: pytest.MonkeyPatch, said: list[str]
) -> None:
    show(cluster, monkeypatch, seen((1,), {PARTITION: WHOLE}), SILENT, SILENT, seen((1,), {PARTITION: (None, ALL)}))
    for _ in range(4):
        cluster.tell_changes()
    assert said == ["no broker answers", "a broker answers again", "leader 1 → –: article-topic-0"]


def test_a_new_controller_is_said_after_a_time_without_one(
    cluster: ClusterView, monkeypatch: pytest.MonkeyPatch, said: list[str]
) -> None:
    snapshots = [replace(seen(ALL, {PARTITION: WHOLE}), quorum=one) for one in (Quorum(1, 4, ()), None, Quorum(3, 5, ()))]
    show(cluster, monkeypatch, *snapshots)
    cluster.tell_changes()
    assert cluster.tell_changes().quorum is None
    cluster.tell_changes()
    assert said == ["controller 1 → 3, epoch 5"]


@pytest.mark.parametrize(
    ("snapshot", "in_sync"),
    [
        (seen((1, 2, 3), {PARTITION: WHOLE}), True),
        (seen((1, 2, 3), {PARTITION: WHOLE, ("comment-topic", 0): MOVED}), False),
        (seen((1, 2, 3), {PARTITION: (None, ALL)}), False),
        (seen((1, 2, 3), {}), False),
        (SILENT, False),
    ],
)
def test_in_sync_is_a_leader_and_a_whole_isr_everywhere(snapshot: Cluster, in_sync: bool) -> None:
    assert snapshot.in_sync is in_sync


def test_watching_ends_when_it_is_so(cluster: ClusterView, monkeypatch: pytest.MonkeyPatch) -> None:
    show(cluster, monkeypatch, SILENT, seen((1,), {PARTITION: MOVED}), seen((1,), {PARTITION: WHOLE}))
    cluster.watch(lambda snapshot: snapshot.in_sync, 30, "every replica is in the ISR")


def test_watching_has_a_bound(cluster: ClusterView, monkeypatch: pytest.MonkeyPatch) -> None:
    show(cluster, monkeypatch, seen((1,), {PARTITION: MOVED}))
    with pytest.raises(CliError, match=r"after 0 s it is not so that every replica is in the ISR; see ./board status"):
        cluster.watch(lambda snapshot: snapshot.in_sync, 0, "every replica is in the ISR")


def looks_at(monkeypatch: pytest.MonkeyPatch, *found: Cluster | None) -> None:
    """What the library sees, the last one again and again; None: no broker answers."""
    left = iter(found)

    async def snapshot(bootstrap_servers: str, *, with_seconds: bool, security: object) -> Cluster:
        now = next(left, found[-1])
        if now is None:
            raise NoResponse("nobody")
        return now

    monkeypatch.setattr(view, "take_snapshot", snapshot)


def test_a_look_takes_the_boards_topics_and_the_offsets(cluster: ClusterView, monkeypatch: pytest.MonkeyPatch) -> None:
    ours = {PARTITION: MOVED, (OFFSETS_TOPIC, 0): WHOLE}
    looks_at(monkeypatch, seen(ALL, {**ours, ("of-somebody-else", 0): WHOLE}))
    assert cluster.snapshot() == seen(ALL, ours)


def test_a_look_without_an_answer_is_silence(cluster: ClusterView, monkeypatch: pytest.MonkeyPatch) -> None:
    looks_at(monkeypatch, None)
    assert cluster.snapshot() == SILENT


def behind(lag: int, committed: int = 10) -> Cluster:
    """read-view has read everything, popular all but these; one partition has no committed offset, and no record."""
    positions = (
        Position("popular", "article-topic", 0, committed, committed + lag),
        Position("popular", "article-topic", 1, None, 0),
    )
    groups = {name: Group(name, "Stable", 1) for name in GROUPS} | {"popular": Group("popular", "Stable", 1, (), positions)}
    partitions = {PARTITION: Partition(*PARTITION, 1, 0, ALL, ALL, log_end=committed + lag)}
    return Cluster(partitions=partitions, groups=groups, groups_complete=True)


def test_the_lag_is_said_when_it_changes_until_it_is_gone(
    cluster: ClusterView, monkeypatch: pytest.MonkeyPatch, said: list[str]
) -> None:
    """Only of the records that existed at first: meanwhile more are written."""
    looks_at(monkeypatch, behind(20), behind(20), None, behind(25), behind(9, committed=23), behind(6, committed=31))
    cluster.watch_lag(30)
    assert said == ["records that the groups have not read yet: 20", "records that the groups have not read yet: 7"]


@pytest.mark.parametrize("found", [behind(3), None])
def test_a_lag_that_stays_is_an_error(cluster: ClusterView, monkeypatch: pytest.MonkeyPatch, found: Cluster | None) -> None:
    looks_at(monkeypatch, behind(3), found)
    with pytest.raises(CliError, match="after 0 s the groups have not caught up"):
        cluster.watch_lag(0)


def test_what_is_asked_for_is_waited_for(cluster: ClusterView, monkeypatch: pytest.MonkeyPatch) -> None:
    looks_at(monkeypatch, None, behind(4))
    assert cluster.ends("article-topic") == {PARTITION: 14}
    assert cluster.known_lag("popular") == 4
    assert cluster.committed("popular", PARTITION) == 10
    assert (cluster.readers_of(PARTITION, 9), cluster.readers_of(PARTITION, 10)) == ({"popular"}, set())
    monkeypatch.setattr(view, "KNOWN_SECONDS", 0.0)
    with pytest.raises(CliError, match=r"the offset of popular in article-topic-2 cannot be read; see ./board status"):
        cluster.committed("popular", ("article-topic", 2))


def test_one_broker_with_old_metadata_does_not_speak_for_all(monkeypatch: pytest.MonkeyPatch) -> None:
    views = {"a:1": seen(ALL, {PARTITION: WHOLE}), "b:1": seen(ALL, {PARTITION: MOVED}), "c:1": None}

    async def snapshot(servers: str, **options: object) -> Cluster:
        if views[servers] is None:
            raise NoResponse("down")
        return views[servers]

    monkeypatch.setattr(view, "take_snapshot", snapshot)
    cluster = ClusterView(",".join(views), print, "article-topic")
    assert not cluster.all_say(lambda one: one.in_sync)
    views["b:1"] = views["a:1"]
    assert cluster.all_say(lambda one: one.in_sync)
