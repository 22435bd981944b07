"""The test's side of fault injection: `Faults`, which `faults()` of a broker or a cluster returns."""

import difflib
import secrets
from collections.abc import Iterable
from pathlib import Path
from types import TracebackType
from typing import Literal, Self

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request

from tinykraft.testing.faults.table import (
    DELAY,
    DISCONNECT_AFTER,
    DISCONNECT_BEFORE,
    FAIL,
    GROUP_FIELDS,
    REBALANCE,
    TOPIC_ARRAYS,
    FaultTable,
    Rule,
    SeenRequest,
    Selector,
)
from tinykraft.testing.waiting import wait_until

WAIT_TIMEOUT_S = 60.0
POLL_S = 0.01
DELAY_MAX_S = 3600
# Authentication happens before the interceptor sees a request, so these APIs cannot have faults.
LOGIN_APIS = ("SaslHandshake", "SaslAuthenticate")
_in_use: set[Path] = set()  # The directories of the `Faults` contexts that are open now.


class Fault:
    """A handle to one injected fault, with which a test can count or await its hits."""

    def __init__(self, table: FaultTable, rule: Rule) -> None:
        self._table = table
        self._rule = rule

    @property
    def hits(self) -> int:
        """The number of requests that this fault has affected so far."""
        with self._table.rules() as rules:
            self._rule = next((rule for rule in rules if rule.id == self._rule.id), self._rule)
        return self._rule.hits

    def clear(self) -> None:
        """End this fault and release its delayed responses. Its `hits` can still be read."""
        with self._table.rules() as rules:
            self._rule = next((rule for rule in rules if rule.id == self._rule.id), self._rule)
            self._rule.is_cleared = True
            # The brokers read all rules for each request, so one that has ended should not stay.
            rules[:] = [rule for rule in rules if rule is not self._rule]

    def wait(self, timeout_s: float = WAIT_TIMEOUT_S) -> None:
        """Wait until the fault has hit `times` requests, or one if `times` is None.

        Raises TimeoutError, which describes the requests that arrived instead, after `timeout_s` or when the fault is cleared.
        """
        wanted = self._rule.times or 1

        def has_hit() -> bool:
            # Reading `hits` refreshes `_rule`. Its count is checked again, since another thread may have refreshed it since.
            if (hits := self.hits) < wanted and self._rule.is_cleared and self._rule.hits < wanted:
                raise TimeoutError(f"the fault was cleared after {hits} of {wanted} hits; wait for it before clearing it")
            return hits >= wanted

        def message() -> str:
            rule = self._rule
            arrived = [request for request in self._table.requests() if request.api == rule.api]
            seen = sorted({f"client_id={sent.client_id!r} topics={sent.topics} groups={sent.groups}" for sent in arrived})
            return (
                f"after {timeout_s} s, '{rule.action}' has happened to {rule.hits} of {wanted} {rule.api} requests; "
                f"those that arrived had: {'; '.join(seen[:10]) or 'none arrived'}"
            )

        wait_until(has_hit, message, timeout_s, POLL_S)


class Faults:
    """Injects faults into the requests of clients. Entering the context starts recording requests; leaving ends all faults.

    ```python
    with broker.faults() as faults:
        faults.fail("Produce", "NOT_ENOUGH_REPLICAS", times=2, topic="orders")
    ```

    A fault hits the next `times` requests of its API, or all if `times` is None. `topic`, `group` and `client_id` restrict it to
    matching requests. If several faults match, the oldest applies. Requests between brokers are never affected. An unknown API or
    error, or a filter that the API cannot match, raises ValueError.
    """

    def __init__(self, directory: Path) -> None:
        self._table = FaultTable(directory)
        self._is_open = False

    def __enter__(self) -> Self:
        if self._table.directory in _in_use:
            raise RuntimeError("faults() is in use for these brokers already; use that one, or leave its `with` first")
        _in_use.add(self._table.directory)
        self._table.switch(on=True)
        self._is_open = True
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        if self._table.directory.exists():
            self.clear()
            self._table.switch(on=False)
        _in_use.discard(self._table.directory)
        self._is_open = False

    def fail(
        self,
        api: str,
        error: str | int,
        times: int | None = 1,
        *,
        topic: str | None = None,
        client_id: str | None = None,
        group: str | None = None,
    ) -> Fault:
        """Fail requests with an error, given by Kafka's name or number, without executing them.

        With `topic`, a request that has a result for each topic, such as Produce or Fetch, is still served for its other topics.
        """
        return self._add(Rule(_api(api), topic, client_id, group, action=FAIL, argument=_error(error), times=times))

    def delay(
        self,
        api: str,
        seconds: float,
        times: int | None = 1,
        *,
        topic: str | None = None,
        client_id: str | None = None,
        group: str | None = None,
    ) -> Fault:
        """Execute requests, but delay their responses by `seconds` (at most 3600). The connection's later responses wait too."""
        if not 0 <= seconds <= DELAY_MAX_S:
            raise ValueError(f"a delay is 0 to {DELAY_MAX_S} seconds, not {seconds!r}")
        return self._add(Rule(_api(api), topic, client_id, group, action=DELAY, argument=round(seconds * 1000), times=times))

    def disconnect(
        self,
        api: str,
        when: Literal["before", "after"],
        times: int | None = 1,
        *,
        topic: str | None = None,
        client_id: str | None = None,
        group: str | None = None,
    ) -> Fault:
        """Close the connection instead of responding: "before" the request is executed, or "after" it."""
        if when not in ("before", "after"):
            raise ValueError(f"disconnect 'before' or 'after' the request takes effect, not {when!r}")
        action = DISCONNECT_BEFORE if when == "before" else DISCONNECT_AFTER
        return self._add(Rule(_api(api), topic, client_id, group, action=action, times=times))

    def rebalance(self, group: str) -> Fault:
        """Make a consumer group rebalance at the next heartbeat of one of its members."""
        if not isinstance(group, str):
            raise TypeError(f"rebalance takes the group.id, not {group!r}")
        return self._add(Rule("Heartbeat", group=group, action=REBALANCE))

    def clear(self) -> None:
        """End all faults and release the delayed responses. Requests are still recorded."""
        with self._table.rules() as rules:
            for rule in rules:
                rule.is_cleared = True

    def requests(
        self, api: str | None = None, *, topic: str | None = None, client_id: str | None = None, group: str | None = None
    ) -> list[SeenRequest]:
        """Return the recorded client requests that match all given filters, oldest first."""
        selector = Selector(None if api is None else _api(api), topic, client_id, group)
        return [request for request in self._table.requests() if selector.selects(request)]

    def forget_requests(self) -> None:
        """Empty the list of recorded requests. The recording goes on."""
        self._table.forget_requests()

    def _add(self, rule: Rule) -> Fault:
        if not self._is_open:
            raise RuntimeError("faults last for a block: use `with broker.faults() as faults:`, or the fixture kafka_faults")
        if rule.times is not None and (type(rule.times) is not int or rule.times < 1):
            raise ValueError(f"times is a number from 1 on, or None for every request; not {rule.times!r}")
        for name in ("topic", "client_id", "group"):
            if not isinstance(value := getattr(rule, name), str | None):
                raise TypeError(f"{name} is one name, not {value!r}; ask for a fault for each")
        _check_filters(rule)
        rule.id = secrets.token_hex(8)
        with self._table.rules() as rules:
            rules.append(rule)
        return Fault(self._table, rule)


def _check_filters(rule: Rule) -> None:
    """Reject a filter that the API's requests cannot match, since the test would then pass without its fault."""
    fields = {field.name for field in _client_apis()[str(rule.api)].FIELDS}
    for name, places in (("topic", TOPIC_ARRAYS), ("group", GROUP_FIELDS)):
        if getattr(rule, name) is not None and fields.isdisjoint(places):
            raise ValueError(f"a {rule.api} request names no {name}; leave {name}= out, or choose the client with client_id=")


def _client_apis() -> dict[str, type[Request]]:
    from tinykraft.server.api_table import BROKER, served_on  # noqa: PLC0415 - it would delay the start of a test broker

    return {api.title: api.request for api in served_on(BROKER) if api.title not in LOGIN_APIS}


def _api(name: str) -> str:
    return _canonical_name(name, _client_apis(), "API of clients")


def _error(error: str | int) -> int:
    errors = {code.name: code.value for code in ErrorCode if code is not ErrorCode.NONE}
    if isinstance(error, str):
        return errors[_canonical_name(error, errors, "error of Kafka's protocol")]
    if error not in errors.values():
        raise ValueError(
            f"{error!r} is no error that a broker sends; give Kafka's name or number, such as 'REQUEST_TIMED_OUT' or 7"
        )
    return int(error)


def _canonical_name(name: str, known: Iterable[str], what: str) -> str:
    """Return the name in `known` that equals `name` apart from case and underscores. Raises ValueError if none does."""
    names = {spelling.replace("_", "").lower(): spelling for spelling in known}
    key = str(name).replace("_", "").lower()
    if key not in names:
        close = [names[match] for match in difflib.get_close_matches(key, names)]
        raise ValueError(
            f"{name!r} is no {what}; "
            + (f"did you mean {' or '.join(close)}?" if close else f"there are {', '.join(names.values())}")
        )
    return names[key]
