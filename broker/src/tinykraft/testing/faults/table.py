"""Keeps the injected faults (`Rule`) and the recorded requests in files that a test shares with its brokers.

All brokers of a cluster use the same files under a lock, so "the next two requests" means two in the whole cluster, even if a
broker is killed meanwhile. A broker reads them only while the switch is on: a memory-mapped byte in the lock file.
"""

import json
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path

from tinykraft_wire.client.file_lock import lock_file

from tinykraft.storage.system_calls import retry_while_in_use
from tinykraft.testing.disk import Switch, throw_switch

FAIL, DELAY, REBALANCE = "fail", "delay", "rebalance"
DISCONNECT_BEFORE, DISCONNECT_AFTER = "disconnect before", "disconnect after"
# The fields in which requests name topics and groups. OffsetFetch has its topics within its groups as well.
TOPIC_ARRAYS = ("topic_data", "topics", "topic_names", "v3_and_below_topics")
GROUP_FIELDS = ("group_id", "groups", "group_ids", "groups_names", "coordinator_keys")
REQUESTS_BYTES_MAX = 64 * 1024 * 1024  # The limit of the recording: about 300,000 requests.


@dataclass
class SeenRequest:
    """A recorded request: Kafka's name of its `api`, the `fault` that was applied, if any, and its `time` in Unix seconds."""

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
    """A filter for requests. A field that is None matches anything."""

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
    """An injected fault. `argument` is the error code of FAIL or the milliseconds of DELAY; `times` None means no limit."""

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
        """Return whether the rule matches the request. A rebalance matches the heartbeats of both group protocols."""
        if self.action == REBALANCE and request.api == "ConsumerGroupHeartbeat":
            return self.group in request.groups
        return super().selects(request)


class FaultTable:
    """The shared files of fault injection in `directory`, which is created if it does not exist."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self._switch_path, self._rules_path, self._requests_path = (directory / name for name in ("on", "rules", "requests"))
        directory.mkdir(parents=True, exist_ok=True)
        # Create the switch by appending: another broker, or the test, may already have set its byte.
        with self._switch_path.open("ab") as file:
            if not file.tell():  # Windows cannot truncate a file that is mapped.
                file.write(b"\0")
        # The rules and requests as of switching off, so that a test can read them after the files were removed or reused.
        self._kept: tuple[list[Rule], bytes] | None = None

    @property
    def is_on(self) -> bool:
        return self._switch_path.exists() and self._switch_path.read_bytes()[0] != 0

    def map_switch(self) -> Switch:
        """Return a faster way to read `is_on`. Windows cannot remove the directory until that is closed."""
        return Switch(str(self._switch_path))

    def switch(self, *, on: bool) -> None:
        """Turn fault injection on, which clears the rules and requests, or off, which keeps a copy in this object."""
        self._kept = None
        with self.rules() as rules:
            if on:
                rules.clear()
                self._requests_path.write_bytes(b"")
            throw_switch(self._switch_path, full=on)
            self._kept = None if on else (rules, self._requests_path.read_bytes())

    @contextmanager
    def rules(self) -> Iterator[list[Rule]]:
        """Lock the table and yield its rules, oldest first. Changes to them are written back."""
        if self._kept is not None:
            yield self._kept[0]
            return
        with self._switch_path.open("rb") as lock:
            lock_file(lock.fileno())
            before = self._rules_path.read_text("utf-8") if self._rules_path.exists() else "[]"
            rules = [Rule(**fields) for fields in json.loads(before)]
            yield rules
            if (after := json.dumps([asdict(rule) for rule in rules])) != before:
                # Replace the file atomically, because this process may be killed.
                new = self._rules_path.with_suffix(".new")
                new.write_text(after, "utf-8")
                retry_while_in_use(new.replace, self._rules_path)

    def arrived(self, request: SeenRequest, applies: Callable[[Rule], bool]) -> Rule | None:
        """Record a request. Return the oldest active rule that matches it and `applies`, and count that as a hit."""
        with self.rules() as rules:
            rule = next((rule for rule in rules if rule.is_due and rule.selects(request) and applies(rule)), None)
            if rule is not None:
                rule.hits += 1
                request.fault = rule.action
            with self._requests_path.open("ab", buffering=0) as file:
                if os.fstat(file.fileno()).st_size < REQUESTS_BYTES_MAX:
                    file.write(json.dumps(asdict(request)).encode() + b"\n")
        return rule

    def forget_requests(self) -> None:
        with self.rules() as rules:
            if self._kept is None:
                self._requests_path.write_bytes(b"")
            else:
                self._kept = (rules, b"")

    def requests(self) -> list[SeenRequest]:
        """Return the recorded requests in order of arrival. Raises OverflowError if the recording has reached its limit."""
        with self.rules():
            lines = self._requests_path.read_bytes() if self._kept is None else self._kept[1]
        if len(lines) >= REQUESTS_BYTES_MAX:
            raise OverflowError(
                f"more than {REQUESTS_BYTES_MAX >> 20} MB of requests have arrived; use faults() for a shorter time"
            )
        return [SeenRequest(**json.loads(line)) for line in lines.splitlines()]
