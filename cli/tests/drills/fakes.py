"""Fakes for the drills' tests: a drill that only records its actions, scripted cluster snapshots, and users who post."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from board_cli.deployment.layout import Layout
from board_cli.drills.drill import TOPIC, Drill, Facts
from board_cli.drills.picture import Picture
from board_cli.drills.report import Report
from board_cli.drills.tail import Record
from board_cli.drills.view import ClusterView
from board_cli.running.clients.api import NoResponse
from board_lessons.events import Event
from board_lessons.text import Text
from tinykraft_cluster.snapshots import OFFSETS_TOPIC
from tinykraft_cluster.values import Broker, Cluster, Group, Partition, Position, Quorum

ALL = (1, 2, 3)


def snapshot(
    leader: int | None,
    isr: tuple[int, ...] = ALL,
    alive: tuple[int, ...] = ALL,
    *,
    controller: tuple[int, int] | None = (3, 7),
    coordinator: int = 2,
    committed: int = 40,
    topics: Sequence[str] = (TOPIC, OFFSETS_TOPIC),
) -> Cluster:
    """Return a snapshot of three brokers without lag. `controller` is the active controller's id and epoch.

    It describes partition 0, by default with all replicas in sync.
    """
    position = Position("read-view", TOPIC, 0, committed, committed)
    return Cluster(
        brokers={node: Broker(node, "127.0.0.1", 9091 + node, fenced=node not in alive, answers=True) for node in ALL},
        quorum=None if controller is None else Quorum(*controller, ()),
        partitions={(topic, 0): Partition(topic, 0, leader, 0, ALL, isr, log_end=committed) for topic in topics},
        groups={"read-view": Group("read-view", "Stable", coordinator, (), (position,))},
        groups_complete=True,
    )


class FakeView(ClusterView):
    """Returns the given snapshots in order, and then repeats the last one. A wait ends there instead of timing out."""

    def __init__(self, snapshots: Sequence[Cluster], report: Callable[..., None]) -> None:
        super().__init__("127.0.0.1:1", report, TOPIC)
        self.snapshots = list(snapshots)

    def _whole_snapshot(self) -> Cluster:
        return self.snapshots.pop(0) if len(self.snapshots) > 1 else self.snapshots[0]

    def poll_until(self, predicate: Callable[[Cluster], bool], seconds: float) -> Cluster | None:
        while not predicate(found := self.report_changes()):
            if len(self.snapshots) == 1 and found == self.snapshots[0]:
                return None
        return found


class FakePosting:
    """Given measurements of posts that were never written."""

    def __init__(
        self, *, refused: int = 0, lost: int = 0, silence_seconds: float = 0.2, newest_shown: float = 0.0, waiting: int = 0
    ) -> None:
        self.taken = 90
        self.refused, self.silence_seconds, self.waiting = refused, silence_seconds, waiting
        self.newest_shown, self._lost = newest_shown, lost
        # Whether posts are shown while something is broken.
        self.flows = True

    def __enter__(self) -> "FakePosting":
        return self

    def __exit__(self, *_: object) -> None:
        return

    def longest_wait(self, began: float, ended: float) -> float:
        return self.silence_seconds

    def stop(self) -> None:
        return

    def wait_for_next(self, timeout_seconds: float) -> bool:
        return self.flows

    def lost(self, timeout_seconds: float) -> int:
        return self._lost


class FakeDrill(Drill):
    """Touches no broker. `done` lists the actions that it would have taken, and `reported` its messages.

    It sees the given cluster snapshots in order, and repeats the last.
    """

    posts_left: int | None = 0
    writes_posts = True

    def __init__(self, *snapshots: Cluster, posting: FakePosting | None = None, data: Path = Path("/data")) -> None:
        self.layout = Layout(data)
        self._report_file = Report(data / "report")  # Only its clock is used.
        self.replicas = 3
        self.reported: list[str] = []
        self.done: list[str] = []
        self.pids = {f"broker-{node}": node for node in ALL}
        self.fake_posting = posting or FakePosting()
        self.view = FakeView(snapshots, self.report)
        self.drawn: list[Event] = []
        self.picture = Picture(self.drawn.extend)

    def report(self, text: Text, **values: object) -> None:
        self.reported.append(text.of("en", **values))

    def draw_roles(self, topic: str, partition: int = 0) -> None:
        """Take no snapshot, because each of the scripted ones is meant for a step of the drill."""

    def posting(self, writers: int = 1, interval_seconds: float = 0.1) -> Any:
        return self.fake_posting

    def settle(self, writing: Any) -> Facts:
        return {"lost": writing.lost(0)}

    def delete_posts(self) -> int:
        self.done.append("delete the posts")
        return 0

    def remaining_posts(self) -> int | None:
        return self.posts_left

    def pid_of(self, name: str) -> int:
        return self.pids[name]

    def restart(self, broker_id: int, timeout_seconds: float = 0) -> None:
        self.done.append(f"restart {broker_id}")

    @contextmanager
    def suspended(self, *broker_ids: int) -> Iterator[None]:
        self.done.append(f"suspend {', '.join(map(str, broker_ids))}")
        yield
        self.done.append("resume")

    @contextmanager
    def killed(self, broker_id: int) -> Iterator[None]:
        self.done.append(f"kill {broker_id}")
        yield
        self.done.append("start")


def record(key: str, offset: int = 0, *, partition: int = 0, topic: str = TOPIC, value: bytes = b"") -> Record:
    return Record(topic, partition, offset, key, value, 0.0)


class FakePeople:
    """One user, and services that accept every second post and list the posts once `shown` is set."""

    ids = ("7",)
    board_id = "9"

    def __init__(self) -> None:
        self.taken: list[int] = []
        self.asked = 0
        self.shown = False
        self.silent = False

    def open(self) -> "FakePeople":
        return self

    def close(self) -> None:
        return

    def create_article(self, board_id: str, title: str, content: str, writer_id: str) -> dict[str, Any]:
        assert (board_id, writer_id) == (self.board_id, *self.ids)
        self.asked += 1
        if self.asked % 2 == 0:
            raise NoResponse("POST")
        self.taken.append(len(self.taken) + 100)
        return {"id": str(self.taken[-1])}

    def pages(self, service: str, path: str, **query: str) -> Iterator[dict[str, Any]]:
        assert (service, path, query) == ("read-view", "articles", {"board_id": "9"})
        if self.silent:
            raise NoResponse("GET")
        for number in sorted(self.taken if self.shown else [], reverse=True):
            yield {"id": str(number)}
        yield {"id": "7"}
        raise AssertionError("what is older than every post that is waited for is not read")
