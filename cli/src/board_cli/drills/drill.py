"""The toolkit that each drill (failure experiment) gets: it kills, suspends and restores processes, and reports each step.

Each drill answers a multiple-choice question of a lesson. `view` polls snapshots of the cluster. `processes` reaches the board's
processes, and ensures that a fault ends even if the drill dies.
"""

import signal
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass, field

from board_lessons.drill import SINGLE
from board_lessons.facts import FACTS
from board_lessons.text import Text
from tinykraft_cluster.values import Cluster

from board_cli.deployment.layout import Layout
from board_cli.deployment.membership import BROKERS
from board_cli.deployment.state import ProcessState
from board_cli.drills import labels, observers, step_events, texts
from board_cli.drills.direct import DirectWriting
from board_cli.drills.drill_lock import DrillLock
from board_cli.drills.people import People
from board_cli.drills.picture import Picture
from board_cli.drills.posting import INTERVAL_SECONDS, Posting
from board_cli.drills.process_log import ProcessLog
from board_cli.drills.processes import Processes, SupervisedProcesses, running_pid
from board_cli.drills.tail import Place, Tail
from board_cli.drills.view import ClusterView
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.clients.api import NoResponse, Refused
from board_cli.terminal import Terminal
from board_cli.waiting import wait_until

TOPIC = "article-topic"
SHORT_SECONDS, BACK_SECONDS = 20.0, 90.0  # The timeouts for an ordinary step, and for recovering from a failure.
POLL_SECONDS = 0.05
LINGER_SECONDS = 4.0
Facts = dict[str, int | float | str]


@dataclass(frozen=True)
class Outcome:
    """The result of a drill.

    `answer` is the index of the right answer to its question, or None if none fits. `holds` is whether the result confirms the
    lesson's statement. `facts` are the measurements, by their names in `board_lessons.facts`.
    """

    answer: int | None
    holds: bool
    facts: Mapping[str, int | float | str] = field(default_factory=dict)


class Drill:
    def __init__(
        self,
        layout: Layout,
        terminal: Terminal,
        language: str,
        lock: DrillLock,
        replicas: int = BROKERS,
        *,
        topic: str = TOPIC,
        is_watched: bool = False,
        processes: Processes | None = None,
    ) -> None:
        """Leader changes are reported only for `topic`. `is_watched` means that a user follows the drill on a web page."""
        self.layout = layout
        self.replicas = replicas  # The replication factor of the topic under test: 3, or 1 for the experiment topic SINGLE.
        self.view = ClusterView(layout.bootstrap_servers, self.report, SINGLE if replicas == 1 else topic, layout.services_off)
        self.picture = Picture(lock.report.draw)
        self.view.on_snapshot = self.picture.see
        self._is_watched = is_watched
        self._terminal, self._language = terminal, language
        self.processes = processes or SupervisedProcesses(layout, lock.journal)
        self._report_file = lock.report
        self._people: People | None = None
        self._began = time.monotonic()

    def report(self, text: Text, **values: object) -> None:
        """Print one step with its time, and add it and its events to the report that the web pages read."""
        seconds = self._report_file.now() - self._began
        self._terminal.say(f"{seconds:6.1f} s  {text.of(self._language, **values)}")
        self._report_file.step(text, **values)
        self.picture.draw(*step_events.of_step(text, values))
        is_fault = text in (texts.KILL, texts.TERMINATE, texts.SUSPEND)
        if is_fault and (broker_id := step_events.broker_id_of(values["name"])) is not None:
            self.view.expect_failure(broker_id)

    def at_this_moment(self) -> AbstractContextManager[None]:
        """Date all that the block reports at its start. This is for slow checks of what has already happened."""
        return self._report_file.stopped_clock()

    def draw_roles(self, topic: str, partition: int = 0) -> None:
        """Begin a timeline with a lane for each broker, which shows its role in this partition."""
        caption = labels.ROLES_AND_POSTS if topic == TOPIC else labels.ROLES_IN  # A post's id decides its partition.
        chart = labels.filled(caption, partition=f"{topic}-{partition}")
        self.picture.follow(observers.roles(topic, partition), observers.offline, chart=chart)
        self.view.snapshot()

    def linger(self) -> None:
        """Pause if a user is watching, because a failover is over before anybody can find it in the page's cluster diagram."""
        if self._is_watched:
            self.report(texts.LOOK, seconds=LINGER_SECONDS)
            self.view.poll_until(lambda snapshot: False, LINGER_SECONDS)

    def people(self, count: int = 1) -> People:
        self._people = People(self.layout, count)
        return self._people

    @property
    def writes_posts(self) -> bool:
        """Whether the drill has written on the board, and so has given the board's consumer groups something to read."""
        return self._people is not None

    def delete_posts(self) -> int:
        """Delete the posts of this drill and of earlier ones, and return their number."""
        if self._people is None:
            return 0
        try:
            if not self._people.have_posts():
                return 0
        except (Refused, NoResponse):
            pass  # `delete_posts` asks again.
        self.report(texts.DELETE_POSTS)
        return self._people.delete_posts(lambda remaining: self.report(texts.POSTS_TO_DELETE, count=remaining))

    def remaining_posts(self) -> int | None:
        """Return how many posts `delete_posts` has left, or None if it has not run or could not list them."""
        return 0 if self._people is None else self._people.remaining

    def posting(self, writers: int = 1, interval_seconds: float = INTERVAL_SECONDS) -> Posting:
        """Return a context manager during which simulated users post continuously."""
        posting = Posting(self.people(writers), interval_seconds)
        self.picture.count(*posting.counters())
        return posting

    def tail(self, *topics: str) -> Tail:
        """Return a reader of the records that these topics get from now on."""
        return self.tail_from(self.view.ends(*topics))

    def tail_from(self, starts: Mapping[Place, int]) -> Tail:
        return Tail(self.layout.bootstrap_servers, starts)

    def log_of(self, name: str) -> ProcessLog:
        """Return a reader of the lines that this process logs from now on."""
        return self.processes.log(name)

    def process(self, name: str) -> ProcessState:
        """Return the state of the process with this name. Raises CliError if the board has stopped."""
        return self.processes.state(name)

    def pid_of(self, name: str) -> int:
        """Return the id of the process with this name. Raises CliError if it is not running."""
        return running_pid(self.process(name))

    def end(self, name: str, number: signal.Signals) -> None:
        """Send SIGKILL or SIGTERM to a process. It is started again."""
        pid = self.pid_of(name)
        self.report(texts.KILL if number == signal.SIGKILL else texts.TERMINATE, name=name, pid=pid)
        self.processes.end(name, number)

    @contextmanager
    def suspended(self, *broker_ids: int) -> Iterator[None]:
        """Stop the brokers with SIGSTOP during the block, so that they hang with their connections open."""
        names = [self.layout.broker_name(broker_id) for broker_id in broker_ids]
        pids = {name: self.pid_of(name) for name in names}
        try:
            with ExitStack() as stack:
                for name, pid in pids.items():
                    self.report(texts.SUSPEND, name=name, pid=pid)
                    stack.enter_context(self.processes.suspended(name))
                yield
        finally:
            for name in names:
                self.report(texts.RESUME, name=name)

    @contextmanager
    def held(self, name: str, number: signal.Signals = signal.SIGTERM) -> Iterator[None]:
        """End a process, and keep it from being restarted until the block ends."""
        name = self.layout.process_of(name)
        try:
            with self.processes.held(name):
                self.end(name, number)
                self._wait_for(name, lambda process: process.pid is None, "ended")
                yield
                self.linger()
        finally:
            self.report(texts.START, name=name)
        self.wait_ready(name)

    def killed(self, broker_id: int) -> AbstractContextManager[None]:
        """Kill a broker with SIGKILL, and keep it down during the block."""
        return self.held(self.layout.broker_name(broker_id), signal.SIGKILL)

    def wait_ready(self, name: str) -> None:
        self._wait_for(name, lambda process: process.status == "ready", "ready")

    def _wait_for(self, name: str, predicate: Callable[[ProcessState], bool], what: str) -> None:
        if not wait_until(lambda: predicate(self.process(name)), BACK_SECONDS, POLL_SECONDS):
            raise CliError(f"{name} is not {what} after {BACK_SECONDS:.0f} s; see {PROGRAM} status")

    def in_sync(self) -> None:
        """Wait until every broker is alive, and every replica in the ISR."""
        is_healthy, goal = self._is_healthy, "every replica is in the ISR"
        self.view.watch(lambda snapshot: is_healthy(snapshot) and self.view.all_brokers_agree(is_healthy), BACK_SECONDS, goal)

    def leader(self, topic: str = TOPIC, partition: int = 0) -> int:
        """Return the id of the broker that leads the partition. Raises CliError if it has no leader."""
        leader, _controller, _replicas = self._roles(topic, partition)
        return leader

    def follower(self, topic: str = TOPIC, partition: int = 0) -> int:
        """Return a follower to suspend. The active controller is skipped, because it is the node that fences a hanging broker."""
        leader, controller, replicas = self._roles(topic, partition)
        # A partition with one replica has no follower, and any other broker stands in for it.
        return next(node for node in (*sorted(replicas), *self.layout.broker_ids) if node not in (leader, controller))

    def _roles(self, topic: str, partition: int) -> tuple[int, int, tuple[int, ...]]:
        """Return leader, controller and replicas from one snapshot. This waits, because a busy broker may not respond in time."""

        def leader_and_controller(snapshot: Cluster) -> tuple[int | None, int | None]:
            state = snapshot.partitions.get((topic, partition))
            return (None if state is None else state.leader), snapshot.controller

        goal = f"{topic}-{partition} has a leader"
        snapshot = self.view.watch(lambda snapshot: None not in leader_and_controller(snapshot), SHORT_SECONDS, goal)
        leader, controller = leader_and_controller(snapshot)
        assert leader is not None and controller is not None
        return leader, controller, snapshot.partitions[topic, partition].replicas

    def settle(self, writing: Posting | DirectWriting) -> Facts:
        """Wait for recovery. Return the accepted ("taken"), refused and lost writes, and their longest delay ("silence")."""
        self.in_sync()
        lost = writing.lost(BACK_SECONDS)
        self.picture.count()  # Draws the last counts.
        self.report(writing.SUMMARY, taken=writing.taken, refused=writing.refused, lost=lost)
        silence = round(writing.silence_seconds, 2)
        self.report(FACTS["silence_seconds"], value=silence)
        return {"taken": writing.taken, "refused": writing.refused, "lost": lost, "silence_seconds": silence}

    def restart(self, broker_id: int, timeout_seconds: float = BACK_SECONDS) -> None:
        """Stop a broker gracefully, and wait until it has been restarted and is in sync. Raises CliError."""
        name = self.layout.broker_name(broker_id)
        pid = self.pid_of(name)

        def is_back(snapshot: Cluster) -> bool:
            process = self.process(name)
            return process.status == "ready" and process.pid != pid and self._is_healthy(snapshot)

        self.end(name, signal.SIGTERM)
        self.view.watch(is_back, timeout_seconds, f"{name} has restarted and is in the ISR")

    def _is_healthy(self, snapshot: Cluster) -> bool:
        return snapshot.in_sync and len(snapshot.unfenced) >= len(self.layout.broker_ids)
