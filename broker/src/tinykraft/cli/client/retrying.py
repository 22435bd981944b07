"""Retries the command line's Kafka requests after transient errors, until a deadline. `ask` is the function that sends one."""

import sys
import time
from collections.abc import Callable, Collection
from typing import Protocol, TypeVar

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.cli.failures import Unavailable

RETRY_S = 30.0
FAILOVER_S = 90.0
PAUSE_S = 0.1
NOTICE_S = 5.0  # How often a wait for a failover is reported.
T = TypeVar("T")


class Clock(Protocol):
    """The module `time`, or the virtual clock of a simulation test."""

    def monotonic(self) -> float: ...

    def sleep(self, seconds: float, /) -> None: ...


def with_retries(ask: Callable[[], T], retriable: Collection[ErrorCode], seconds: float = RETRY_S, clock: Clock = time) -> T:
    """Call `ask` until it raises no KafkaError with a `retriable` code. After `seconds`, the last error is raised."""
    deadline = clock.monotonic() + seconds
    while True:
        try:
            return ask()
        except KafkaError as error:
            if error.code not in retriable or clock.monotonic() > deadline:
                raise
            clock.sleep(PAUSE_S)


def through_failover(ask: Callable[[], T], clock: Clock = time) -> T:
    """Call `ask`, retrying for up to `FAILOVER_S` while a broker or the controller is unavailable. `ask` must be idempotent."""
    began = noticed_at = clock.monotonic()
    deadline = began + FAILOVER_S

    def ask_with_notice() -> T:
        nonlocal noticed_at
        if clock.monotonic() - noticed_at >= NOTICE_S:
            noticed_at = clock.monotonic()
            print(f"Waiting for a broker or the controller to answer ({noticed_at - began:.0f} s).", file=sys.stderr)
        return ask()

    retriable = (ErrorCode.NOT_CONTROLLER, ErrorCode.REQUEST_TIMED_OUT, ErrorCode.LEADER_NOT_AVAILABLE)
    while True:
        try:
            return with_retries(ask_with_notice, retriable, deadline - clock.monotonic(), clock)
        except Unavailable:  # No response at all, as opposed to a response with an error code.
            if clock.monotonic() > deadline:
                raise
            clock.sleep(PAUSE_S)
