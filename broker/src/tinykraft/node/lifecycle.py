"""Runs this broker's side of its life cycle at the controller: registration, heartbeats, and controlled shutdown.

One request is in flight at a time. A heartbeat carries the broker epoch of its registration, and a stale epoch leads to a new
registration. A broker starts fenced (it may lead no partition), and `on_unfenced` is called each time the controller lifts that.
Source: ``BrokerLifecycleManager``.
"""

import logging
from collections.abc import Callable
from enum import Enum
from typing import Any, Protocol
from uuid import UUID

from tinykraft_wire.client.retriable import error_of
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages.broker_heartbeat import BrokerHeartbeatRequest, BrokerHeartbeatResponse, ReplicaLogEnd
from tinykraft_wire.protocol.messages.broker_registration import BrokerRegistrationRequest, BrokerRegistrationResponse

from tinykraft.clock.port import Clock, Timer

log = logging.getLogger("tinykraft.node")
REGISTRATION_VERSION = 4
HEARTBEAT_VERSION = 2
# The pause after an error, or while the broker is unregistered or fenced.
RETRY_MS = 50
# A broker that shuts down stops waiting for permission when no controller has responded for this long.
NOBODY_MS = 700
RETRY_MS_MAX = 1000  # The most that one retry counts toward the wait for a duplicate's session; the rest was a freeze.
NO_EPOCH = -1
# Errors that no retry resolves, and what to change.
FATAL = {
    ErrorCode.INCONSISTENT_CLUSTER_ID: "log.dirs holds the directory of another cluster; name an empty one, or correct "
    "controller.quorum.voters",
    ErrorCode.INVALID_REGISTRATION: "another broker has registered the same log directory, of which this one may be a copy; let "
    "log.dirs name a directory of its own",
    ErrorCode.UNSUPPORTED_VERSION: "the cluster uses features that this release lacks; run the same release as the other brokers",
}


class Phase(Enum):
    REGISTERING = "registering"
    FENCED = "fenced"
    SERVING = "serving"
    STOPPING = "stopping"
    STOPPED = "stopped"


class Controller(Protocol):
    """The active controller, wherever it is."""

    def submit(self, request: Request, version: int, on_done: Callable[[Any], None]) -> None: ...


class Lifecycle:
    """Registers this broker with the controller, sends its heartbeats, and requests its controlled shutdown.

    Callbacks fill each heartbeat: `metadata_offset()` is how far this broker has replayed the metadata, `log_ends()` where its
    logs of leaderless partitions end (for elections), `cordoned()` the ids of its log directories that take no new replicas or
    None while they are unknown, and `wants_fence()` whether it should be fenced although it runs.
    """

    def __init__(
        self,
        node_id: int,
        clock: Clock,
        controller: Controller,
        *,
        registration: Callable[[], BrokerRegistrationRequest],
        heartbeat_interval_ms: int,
        registration_timeout_ms: int,
        metadata_offset: Callable[[], int],
        on_registered: Callable[[], None],
        on_unfenced: Callable[[], None],
        on_fatal: Callable[[str], None],
        log_ends: Callable[[], list[ReplicaLogEnd]] = list,
        cordoned: Callable[[], list[UUID] | None] = lambda: None,
        wants_fence: Callable[[], bool] = lambda: False,
    ) -> None:
        self._node_id = node_id
        self._clock = clock
        self._controller = controller
        self._registration = registration
        self._interval_ms = heartbeat_interval_ms
        self._registration_timeout_ms = registration_timeout_ms
        self._metadata_offset = metadata_offset
        self._on_registered = on_registered
        self._on_unfenced = on_unfenced
        self._on_fatal = on_fatal
        self._log_ends = log_ends
        self._cordoned = cordoned
        self._wants_fence = wants_fence
        # Whether log ends or cordons have changed since the last heartbeat was sent.
        self._has_update = False
        self._timer: Timer | None = None
        self._in_flight = False
        self._on_stopped: Callable[[], None] = lambda: None
        self._last_heard_ms = 0
        # Since when the controller says that there is another broker with this id.
        self._duplicate_since_ms: int | None = None
        self.phase = Phase.REGISTERING
        self.epoch = NO_EPOCH

    def start(self) -> None:
        """Register as soon as there is a controller."""
        self._schedule_request(0)

    def hurry(self) -> None:
        """Send the next request now, because the controller has changed or more metadata has arrived."""
        if self._timer is not None and self.phase is not Phase.STOPPED:
            self._schedule_request(0)

    def report(self) -> None:
        """Send changed `log_ends()` or `cordoned()` now, or right after the heartbeat in flight."""
        self._has_update = True
        self.hurry()

    def leave(self, timeout_ms: int, on_stopped: Callable[[], None]) -> None:
        """Request a controlled shutdown, which moves the leaders away first. `on_stopped` is called within `timeout_ms`."""
        self._on_stopped = on_stopped
        if self.phase is not Phase.SERVING:
            self._finish_shutdown()
            return
        self.phase = Phase.STOPPING
        self._last_heard_ms = self._clock.monotonic_ms()
        self._clock.call_at(self._last_heard_ms + timeout_ms, self._finish_shutdown)
        self._schedule_request(0)

    def stop(self) -> None:
        self.phase = Phase.STOPPED
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _finish_shutdown(self) -> None:
        if self.phase is not Phase.STOPPED:
            self.stop()
            self._on_stopped()

    def _schedule_request(self, delay_ms: int) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = self._clock.call_at(self._clock.monotonic_ms() + delay_ms, self._on_timer)

    def _on_timer(self) -> None:
        self._timer = None
        if self._in_flight or self.phase is Phase.STOPPED:
            return
        self._in_flight = True
        if self.phase is Phase.REGISTERING:
            self._controller.submit(self._registration(), REGISTRATION_VERSION, self._on_registration_response)
            return
        request = BrokerHeartbeatRequest(
            broker_epoch=self.epoch,
            broker_id=self._node_id,
            current_metadata_offset=self._metadata_offset(),
            want_fence=self._wants_fence(),
            want_shut_down=self.phase is Phase.STOPPING,
            log_ends=self._log_ends(),
            cordoned_log_dirs=self._cordoned(),
        )
        self._has_update = False
        self._controller.submit(request, HEARTBEAT_VERSION, self._on_heartbeat_response)

    def _on_registration_response(self, response: BrokerRegistrationResponse) -> None:
        self._in_flight = False
        code = error_of(response.error_code)
        if self.phase is not Phase.REGISTERING:
            return
        if code in FATAL:
            self._on_fatal(f"the controller rejected the registration of this broker: {code.name}: {FATAL[code]}")
        elif code is not ErrorCode.NONE:
            if code is ErrorCode.DUPLICATE_BROKER_REGISTRATION and not self._may_wait_for_duplicate():
                self._on_fatal(f"another broker with node.id={self._node_id} is registered; give this one an id of its own")
                return
            self._schedule_request(RETRY_MS)
        else:
            self._duplicate_since_ms = None
            self.epoch, self.phase = response.broker_epoch, Phase.FENCED
            log.info("registered with broker epoch %d", self.epoch)
            self._on_registered()
            self._schedule_request(0)

    def _may_wait_for_duplicate(self) -> bool:
        """Return whether to keep waiting. Our registration from before a restart expires, but another broker's stays."""
        now = self._clock.monotonic_ms()
        if self._duplicate_since_ms is None:
            self._duplicate_since_ms = self._last_heard_ms = now
            log.warning("a broker with node.id=%d is already registered; waiting for its session to expire", self._node_id)
        self._duplicate_since_ms += max(0, now - self._last_heard_ms - RETRY_MS_MAX)
        self._last_heard_ms = now
        return now - self._duplicate_since_ms < self._registration_timeout_ms

    def _on_heartbeat_response(self, response: BrokerHeartbeatResponse) -> None:
        self._in_flight = False
        code = error_of(response.error_code)
        if self.phase is Phase.STOPPED:
            return
        if code is ErrorCode.STALE_BROKER_EPOCH:
            log.warning("broker epoch %d is stale; registering again", self.epoch)
            if self.phase is Phase.STOPPING:
                self._finish_shutdown()
                return
            self.phase = Phase.REGISTERING
            self._schedule_request(0)
        elif self.phase is Phase.STOPPING:
            self._on_response_while_stopping(code, response)
        elif code is not ErrorCode.NONE:
            self._schedule_request(RETRY_MS)
        elif response.is_fenced:
            self.phase = Phase.FENCED
            self._schedule_request(RETRY_MS)
        else:
            if self.phase is Phase.FENCED:
                self.phase = Phase.SERVING
                self._on_unfenced()
            self._schedule_request(0 if self._has_update else self._interval_ms)

    def _on_response_while_stopping(self, code: ErrorCode, response: BrokerHeartbeatResponse) -> None:
        """Stop when the controller allows it, or when none responds, since the other nodes may have stopped as well."""
        if code is ErrorCode.NONE:
            self._last_heard_ms = self._clock.monotonic_ms()
        no_controller = self._clock.monotonic_ms() - self._last_heard_ms > NOBODY_MS
        if (code is ErrorCode.NONE and response.should_shut_down) or no_controller:
            self._finish_shutdown()
        else:
            self._schedule_request(RETRY_MS)
