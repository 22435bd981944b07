"""The base of the simulation's Kafka clients, whose logic is written as generators ("scripts") that run on the virtual clock.

A script yields the steps that it waits for, much like `await`. A `Step` is a function that takes a callback and calls it once,
later, with the outcome; `yield step` evaluates to that outcome. No asyncio event loop is involved.
"""

from collections.abc import Callable, Generator, Mapping, Sequence
from typing import Any
from uuid import UUID

from tinykraft.client import ClientConnection
from tinykraft.network.simulated import SimulatedNetwork
from tinykraft_wire.client.exchange import RequestFailed
from tinykraft_wire.client.retriable import RETRIABLE, error_of
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.messages.create_topics import CreatableTopic, CreatableTopicConfig, CreateTopicsRequest
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse

from simulation.oracle import InvariantBroken, Oracle
from simulation.routes import Leader, Routes
from simulation.world import PORT, Simulation

Step = Callable[[Callable[[Any], None]], None]
Script = Generator[Step, Any, Any]
REQUEST_TIMEOUT_MS = 15_000
CLUSTER_TIMEOUT_MS = 4_000  # the request timeout in a cluster is shorter, because another broker may succeed
CONNECT_MS = 10_000
RETRY_MS = (20, 200)  # the range of the backoff before a retry
GROUP_KEY, TRANSACTION_KEY = 0, 1  # the key types of FindCoordinator
# A stopping broker gets no new partitions, so creating a topic fails with this error until that broker has restarted.
STOPPING = frozenset({ErrorCode.INVALID_REPLICATION_FACTOR})


def all_of(steps: Sequence[Step]) -> Step:
    """Return a step that runs all steps concurrently, and gives the list of their outcomes in order."""

    def start(resume: Callable[[Any], None]) -> None:
        outcomes: list[Any] = [None] * len(steps)
        left = len(steps)

        def done(number: int, outcome: Any) -> None:
            nonlocal left
            outcomes[number] = outcome
            left -= 1
            if not left:
                resume(outcomes)

        for number, step in enumerate(steps):
            step(lambda outcome, number=number: done(number, outcome))  # type: ignore[misc]

    return start


class Client:
    """A client on a host of its own. `brokers` names the only broker, or the bootstrap brokers of a cluster."""

    def __init__(self, simulation: Simulation, name: str, brokers: str | Sequence[str]) -> None:
        self.simulation = simulation
        self.name = name
        self.brokers = (brokers,) if isinstance(brokers, str) else tuple(brokers)
        self.rng = simulation.rng(name)
        self.network = SimulatedNetwork(simulation.wires, name)
        self.request_timeout_ms = REQUEST_TIMEOUT_MS if len(self.brokers) == 1 else CLUSTER_TIMEOUT_MS
        # The broker for requests that any broker can answer or forward.
        self.host = self.brokers[0] if len(self.brokers) == 1 else self.rng.choice(self.brokers)
        self.routes = Routes()
        self._connections: dict[tuple[str, str], ClientConnection] = {}
        self._refreshing = False
        self.doing = "nothing"  # what the script waits for, to report when it does not finish

    @property
    def is_alone(self) -> bool:
        """Whether there is only one broker, which leads all partitions."""
        return len(self.brokers) == 1

    def to(self, host: str, purpose: str = "") -> ClientConnection:
        """The connection to a broker, one for each purpose."""
        connection = self._connections.get((host, purpose))
        if connection is None:
            connection = ClientConnection(self.network, self.simulation.clock, host, PORT, self.name, connect_ms=CONNECT_MS)
            self._connections[host, purpose] = connection
        return connection

    def disconnect(self, host: str, purpose: str = "") -> None:
        """Close one connection; the next request opens another."""
        self.to(host, purpose).close()
        del self._connections[host, purpose]

    def close(self) -> None:
        for connection in self._connections.values():
            connection.close()

    def ask_another(self) -> None:
        """Choose another broker, because the current one cannot answer."""
        if not self.is_alone:
            self.host = self.rng.choice([host for host in self.brokers if host != self.host])

    def note(self, what: str) -> None:  # writes a line to the run's event log
        self.simulation.note(self.name, what)

    @property
    def wall_ms(self) -> int:
        return self.simulation.clock.wall_ms()

    def spawn(self, script: Script) -> None:
        """Start a script, which then runs concurrently with the others."""
        clock = self.simulation.clock

        def advance(outcome: Any) -> None:
            try:
                step = script.send(outcome)
            except StopIteration:
                return
            step(lambda result: clock.call_soon(lambda: advance(result)))

        clock.call_soon(lambda: advance(None))

    def sleep(self, first_ms: int, last_ms: int | None = None) -> Step:
        """Return a step that waits for `first_ms`, or for a random time up to `last_ms`."""
        duration = self.rng.randint(first_ms, last_ms if last_ms is not None else first_ms)
        return lambda resume: self.simulation.later(duration, lambda: resume(None))

    def send_request(
        self, request: Request, *, version_max: int | None = None, host: str | None = None, purpose: str = ""
    ) -> Step:
        """Return a step that sends a request. Its outcome is the response, or a RequestFailed."""
        connection = self.to(host or self.host, purpose)

        def start(resume: Callable[[Any], None]) -> None:
            def done(outcome: Any) -> None:
                if host is None and isinstance(outcome, RequestFailed):
                    self.ask_another()
                resume(outcome)

            connection.submit(request, self.request_timeout_ms, done, version_max=version_max)

        return start

    def retried(
        self,
        what: str,
        request: Callable[[], Request],
        code_of: Callable[[Any], int],
        *,
        also: frozenset[ErrorCode] = frozenset(),
    ) -> Generator[Step, Any, tuple[Any, ErrorCode]]:
        """Repeat a request until its error (`code_of`) is neither retriable nor in `also`; returns the response and the error."""
        while True:
            self.doing = what
            outcome = yield self.send_request(request())
            if isinstance(outcome, Response):
                code = error_of(code_of(outcome))
                if code not in RETRIABLE | also:
                    self.doing = "nothing"
                    return outcome, code
                self.note(f"{what}: {code.name}")
                self.ask_another()
            elif not isinstance(outcome, RequestFailed):
                raise InvariantBroken(f"{what}: the outcome is {outcome!r}")
            yield self.sleep(*RETRY_MS)

    def leader_of(self, topic_id: UUID, index: int) -> Generator[Step, Any, Leader | None]:
        """The leader of a partition, if any broker reports one now."""
        if self.is_alone:
            return Leader(self.host)
        leader = self.routes.leader(topic_id, index)
        if leader is None:
            yield from self.refresh()
            leader = self.routes.leader(topic_id, index)
        return leader

    def refresh(self) -> Generator[Step, Any, None]:
        """Request metadata from any broker; one request at a time."""
        if self._refreshing:
            yield self.sleep(*RETRY_MS)
            return
        self._refreshing = True
        response = yield self.send_request(MetadataRequest(topics=None), host=self.rng.choice(self.brokers))
        self._refreshing = False
        if isinstance(response, MetadataResponse):
            self.routes.learn(response)

    def coordinator_of(self, group: str, key_type: int = GROUP_KEY) -> Generator[Step, Any, str | None]:
        """The host of the coordinator of a group or a transactional id, if any broker reports one now."""
        request = FindCoordinatorRequest(key_type=key_type, coordinator_keys=[group])
        response = yield self.send_request(request)
        if not isinstance(response, FindCoordinatorResponse):
            return None
        coordinator = response.coordinators[0]
        if coordinator.error_code != ErrorCode.NONE:
            self.note(f"the coordinator of {group}: {error_of(coordinator.error_code).name}")
            self.ask_another()
            return None
        return coordinator.host

    def create_topic(self, name: str, partitions: int = 3, settings: Mapping[str, str] | None = None) -> Script:
        """Create a topic and return its id.

        Raises KafkaError if the broker refuses. An earlier request, whose response was lost, may have created it.
        """
        configs = [CreatableTopicConfig(name=key, value=value) for key, value in (settings or {}).items()]
        topic = CreatableTopic(name=name, num_partitions=partitions, replication_factor=-1, configs=configs)
        request = CreateTopicsRequest(topics=[topic], timeout_ms=10_000)
        response, code = yield from self.retried(
            f"topic {name}", lambda: request, lambda r: r.topics[0].error_code, also=STOPPING
        )
        if code is ErrorCode.TOPIC_ALREADY_EXISTS:
            return (yield from self.id_of(name))
        if code is not ErrorCode.NONE:
            raise KafkaError(code, f"topic {name!r}: {response.topics[0].error_message}")
        return response.topics[0].topic_id

    def id_of(self, name: str) -> Script:
        request = MetadataRequest(topics=[MetadataRequestTopic(name=name)], allow_auto_topic_creation=False)
        response, code = yield from self.retried(f"the id of {name}", lambda: request, lambda r: r.topics[0].error_code)
        if code is not ErrorCode.NONE:
            raise InvariantBroken(f"topic {name} exists, and its id is answered with {code.name}")
        return response.topics[0].topic_id


class CheckedClient(Client):
    """A client that reports its responses to the oracle, which checks them against the broker's guarantees."""

    def __init__(self, simulation: Simulation, oracle: Oracle, name: str, brokers: str | Sequence[str]) -> None:
        super().__init__(simulation, name, brokers)
        self.oracle = oracle
        self.routes = Routes(oracle.told_leader)

    def send_request(
        self, request: Request, *, version_max: int | None = None, host: str | None = None, purpose: str = ""
    ) -> Step:
        """Return a step that sends a request. A response in flight during a power cut guarantees nothing, and counts as lost."""
        step = super().send_request(request, version_max=version_max, host=host, purpose=purpose)

        def start(resume: Callable[[Any], None]) -> None:
            deaths = self.oracle.machine_deaths  # the number of power cuts so far

            def done(outcome: Any) -> None:
                late = self.oracle.machine_deaths != deaths
                resume(RequestFailed("the answer of a machine that has died since") if late else outcome)

            step(done)

        return start
