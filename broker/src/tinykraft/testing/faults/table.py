"""The files that a test shares with its brokers: the faults that are due, and the requests that have arrived.

All brokers of a cluster use the same ones, under a lock, so "the next two requests" are two in the whole cluster, whichever
broker is killed meanwhile. A broker looks at them only while the switch is on. Bound: `REQUESTS_BYTES_MAX`.
"""

import fcntl
import json
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path

from tinykraft.testing.disk import Switch, throw_switch

FAIL, DELAY, DISCONNECT_BEFORE, DISCONNECT_AFTER, REBALANCE = (
    "fail",
    "delay",
    "disconnect before",
    "disconnect after",
    "rebalance",
)
# The fields in which requests name topics and groups. OffsetFetch has its topics within its groups as well.
TOPIC_ARRAYS = ("topic_data", "topics", "topic_names", "v3_and_below_topics")
GROUP_FIELDS = ("group_id", "groups", "group_ids", "groups_names", "coordinator_keys")
# About 300,000 requests.
REQUESTS_BYTES_MAX = 64 * 1024 * 1024


@dataclass
class SeenRequest:
    """A request of a client. `api` is Kafka's name for it; `fault` is what was done to it, if anything; `time` as `time.time`."""

    api: str
    version: int
    client_id: str | None
    principal: str
    node_id: int
    topics: list[str]
    groups: list[str]
    time: float
    fault: str | None = None


@dataclass
class Selector:
    """Which requests are meant; None is any."""

    api: str | None = None
    topic: str | None = None
    client_id: str | None = None
    group: str | None = None

    def selects(self, request: SeenRequest) -> bool:
        return (
            self.api in (None, request.api)
            and self.client_id in (None, request.client_id)
            and self.topic in (None, *request.topics)
            and self.group in (None, *request.groups)
        )


@dataclass
class Rule(Selector):
    """A fault. `argument`: the error code of FAIL, the milliseconds of DELAY. `times`: None for every request."""

    id: str = ""
    action: str = FAIL
    argument: int = 0
    times: int | None = 1
    hits: int = 0
    is_cleared: bool = False

    @property
    def is_due(self) -> bool:
        return not self.is_cleared and (self.times is None or self.hits < self.times)

    def selects(self, request: SeenRequest) -> bool:
        """A rebalance is for the heartbeats of both protocols."""
        if self.action == REBALANCE and request.api == "ConsumerGroupHeartbeat":
            return self.group in request.groups
        return super().selects(request)


class FaultTable:
    """See the module. `directory` is made when it is absent."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self._switch_path, self._rules_path, self._requests_path = (directory / name for name in ("on", "rules", "requests"))
        directory.mkdir(parents=True, exist_ok=True)
        # Not by writing its byte: another broker, or the test, may have been first.
        with self._switch_path.open("ab") as file:
            file.truncate(1)
        self._switch = Switch(str(self._switch_path))
        # Rules and requests, once the switch was turned off here: the files may be gone, or belong to the next test.
        self._kept: tuple[list[Rule], bytes] | None = None

    @property
    def is_on(self) -> bool:
        return self._switch.full

    def switch(self, *, on: bool) -> None:
        """Turning it on forgets the rules and requests of before. Turning it off keeps them, for this object alone."""
        self._kept = None
        with self.rules() as rules:
            if on:
                rules.clear()
                self._requests_path.write_bytes(b"")
            throw_switch(self._switch_path, full=on)
            self._kept = None if on else (rules, self._requests_path.read_bytes())

    @contextmanager
    def rules(self) -> Iterator[list[Rule]]:
        """The rules, oldest first, under the lock; changes are kept."""
        if self._kept is not None:
            yield self._kept[0]
            return
        with self._switch_path.open("rb") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            before = self._rules_path.read_text("utf-8") if self._rules_path.exists() else "[]"
            rules = [Rule(**fields) for fields in json.loads(before)]
            yield rules
            if (after := json.dumps([asdict(rule) for rule in rules])) != before:
                # Whole or not at all: this process may be killed.
                new = self._rules_path.with_suffix(".new")
                new.write_text(after, "utf-8")
                new.replace(self._rules_path)

    def arrived(self, request: SeenRequest, applies: Callable[[Rule], bool]) -> Rule | None:
        """Note a request, and return the oldest rule that is due for it and `applies`; that counts as a hit."""
        with self.rules() as rules:
            rule = next((rule for rule in rules if rule.is_due and rule.selects(request) and applies(rule)), None)
            if rule is not None:
                rule.hits += 1
                request.fault = rule.action
            with self._requests_path.open("ab", buffering=0) as file:
                if os.fstat(file.fileno()).st_size < REQUESTS_BYTES_MAX:
                    file.write(json.dumps(asdict(request)).encode() + b"\n")
        return rule

    def requests(self) -> list[SeenRequest]:
        """In the order of their arrival. OverflowError when some are missing."""
        with self.rules():
            lines = self._requests_path.read_bytes() if self._kept is None else self._kept[1]
        if len(lines) >= REQUESTS_BYTES_MAX:
            raise OverflowError(
                f"more than {REQUESTS_BYTES_MAX >> 20} MB of requests have arrived; use faults() for a shorter time"
            )
        return [SeenRequest(**json.loads(line)) for line in lines.splitlines()]
