"""Runs the steps of one sequence on one target. The same steps can run on any target, any number of times."""

from dataclasses import dataclass, field

from differential.brokers import CLOSES, WAITS, Connection
from differential.cleaning import clean_up
from differential.messages import Values, errors, find
from differential.settling import settle
from differential.symbols import Symbols, Unbound
from differential.target import GROUP, TRANSACTION, Target, poll
from tinykraft_wire.protocol.errors import ErrorCode

# How long a request that may wait is given before it counts as waiting. Sequences ask for no wait or for `LONG_WAIT_MS`, so a
# slow machine can only make an answer look like a wait. That is why a difference counts only if it repeats with more patience.
PATIENCE_SECONDS, MORE_PATIENCE_SECONDS = 0.03, 0.4
LONG_WAIT_MS = 60_000
# A request that has no reason to wait, or that Kafka answered, is given this many rounds of four times that patience.
DUE_ROUNDS = 8
# Every client repeats a request after these.
PASSING_ERRORS = {ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, ErrorCode.CONCURRENT_TRANSACTIONS}


@dataclass
class Step:
    """One request, or one more look for the answer to a request that waits."""

    number: int
    api: str
    version: int
    values: Values = field(default_factory=dict)
    # The connection: "broker" and "controller" are super users, "alice" has logged in, and "login" is about to.
    via: str = "broker"
    # The broker's id. With 0, it is the coordinator of the request's transaction or group, or else the first broker.
    node: int = 0
    # The mutation, for the reader.
    change: str = ""
    # The number of the step whose answer this one looks for.
    resumes: int | None = None

    @property
    def may_wait(self) -> bool:
        asks_to_wait = self.values.get("max_wait_ms", 0) > LONG_WAIT_MS / 2 or self.values.get("acks") == 0
        return asks_to_wait or self.api in ("JoinGroup", "SyncGroup")


# Steps with the answers that Apache Kafka gave.
Trace = list[tuple[Step, Values]]


class Session:
    """The connections and symbols of one sequence. Closing it removes what the sequence left on the brokers."""

    def __init__(self, target: Target, patience_seconds: float = PATIENCE_SECONDS) -> None:
        self.target = target
        self.symbols = Symbols(target.symbols)
        self.waiting: dict[int, Connection] = {}  # by the number of the step
        self._patience_seconds = patience_seconds
        self._connections: dict[tuple[str, int], Connection] = {}
        self._steps: list[Step] = []

    def close(self) -> None:
        for connection in (*self._connections.values(), *self.waiting.values()):
            connection.close()
        try:
            clean_up(self.target, self.symbols.prefix, {step.api for step in self._steps})
        except (AssertionError, OSError) as error:
            error.add_note("\n".join(["The broker may have stopped. The last steps were:", *map(repr, self._steps[-3:])]))
            raise

    def run(self, step: Step, expected: Values | None = None) -> Values:
        """Return the answer, with symbols, once the brokers have settled. Raises Unbound if an earlier step is missing."""
        is_due = not step.may_wait or expected not in (None, WAITS)
        request = self.symbols.resolved(step.values)
        self._steps.append(step)
        if step.resumes is None:
            answer = self._ask(step, request, is_due)
            if PASSING_ERRORS.intersection(errors(answer)):
                answer = self._ask_again(step, request, is_due)
        elif step.resumes not in self.waiting:
            raise Unbound(step.resumes)
        elif (answer := self._receive(self.waiting[step.resumes], is_due)) != WAITS:
            self.waiting.pop(step.resumes).close()
        settle(self.target, self.symbols, step.api, request, answer)
        return self.symbols.abstracted(answer, request, step.number)

    def _ask(self, step: Step, request: Values, is_due: bool) -> Values:
        key = step.via, step.node or self._coordinator(step.api, request)
        if key not in self._connections:
            self._connections[key] = self._connect(*key)
        self._connections[key].send(step.api, step.version, request)
        answer = self._receive(self._connections[key], is_due)
        if answer == WAITS:
            self.waiting[step.number] = self._connections.pop(key)
        elif answer == CLOSES:
            self._connections.pop(key).close()
        return answer

    def _ask_again(self, step: Step, request: Values, is_due: bool) -> Values:
        answers = []

        def has_passed() -> bool:
            answers.append(self._ask(step, request, is_due))
            return PASSING_ERRORS.isdisjoint(errors(answers[-1]))

        poll(has_passed, 1)
        return answers[-1]

    def _receive(self, connection: Connection, is_due: bool) -> Values:
        """Between its waits, the brokers must finish other work, so that patience grows with the machine's load."""
        for _ in range(DUE_ROUNDS if is_due else 1):
            if (answer := connection.receive(self._patience_seconds * (4 if is_due else 1))) != WAITS:
                return answer
            self.target.await_metadata()
        return connection.receive(0)

    def _coordinator(self, api: str, request: Values) -> int:
        if len(self.target.nodes) > 1:
            transactions = find(request, "transactional_id", "transactional_ids", "v3_and_below_transactional_id")
            if any(transactions) and api != "TxnOffsetCommit":
                return max(1, self.target.coordinator(TRANSACTION, transactions[0] or ""))
            if groups := find(request, "group_id"):
                return max(1, self.target.coordinator(GROUP, groups[0] or ""))
        return 1

    def _connect(self, via: str, node: int) -> Connection:
        if via == "broker":
            return Connection(self.target.ports[node])
        connection = Connection(self.target.listeners["CONTROLLER" if via == "controller" else "USERS"])
        if via == "alice":
            connection.ask("SaslHandshake", mechanism="PLAIN")
            connection.ask("SaslAuthenticate", auth_bytes="\0alice\0secret")
        return connection
