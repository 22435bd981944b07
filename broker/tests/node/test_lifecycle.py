"""Tests of `Lifecycle`, a broker's side of registration, heartbeats, fencing and controlled shutdown, with a fake controller.

A broker registers, stays fenced until a heartbeat response unfences it, and then serves. `hurry()` sends the next request at
once, and `leave()` asks for a controlled shutdown. That shutdown goes ahead without approval if no controller answers for
`NOBODY_MS`. `FATAL` maps the registration errors that stop a broker to their explanations.
"""

from collections.abc import Callable
from typing import Any

import pytest
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.node.lifecycle import FATAL, NOBODY_MS, RETRY_MS, Lifecycle, Phase
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages.broker_heartbeat import BrokerHeartbeatRequest, BrokerHeartbeatResponse
from tinykraft_wire.protocol.messages.broker_registration import BrokerRegistrationRequest, BrokerRegistrationResponse

REGISTRATION_TIMEOUT_MS = 30_000
INTERVAL_MS = 2000
EPOCH = 7
UNKNOWN_ERROR_CODE: Any = 30_000


class World:
    """The fake controller: requests wait in `asked` until the test answers them. `heard` records the callbacks."""

    def __init__(self) -> None:
        self.clock = SimulatedClock()
        self.asked: list[tuple[Any, Callable[[Any], None]]] = []
        self.heard: list[str] = []
        self.offset = 5
        self.lifecycle = Lifecycle(
            1,
            self.clock,
            self,
            registration=lambda: BrokerRegistrationRequest(broker_id=1),
            heartbeat_interval_ms=INTERVAL_MS,
            registration_timeout_ms=REGISTRATION_TIMEOUT_MS,
            metadata_offset=lambda: self.offset,
            on_registered=lambda: self.heard.append("registered"),
            on_unfenced=lambda: self.heard.append("unfenced"),
            on_fatal=self.heard.append,
        )
        self.lifecycle.start()
        self.turn()

    def submit(self, request: Request, version: int, on_done: Callable[[Any], None]) -> None:
        self.asked.append((request, on_done))

    def turn(self, milliseconds: int = 0) -> None:
        """Advance the simulated clock, and run what is due."""
        self.clock.run_until(self.clock.now_ms + milliseconds)

    def request(self) -> Any:
        ((request, _),) = self.asked
        return request

    def answer(self, response: Any) -> None:
        ((_, on_done),) = self.asked
        self.asked.clear()
        on_done(response)
        self.turn()

    def register(self, code: ErrorCode = ErrorCode.NONE, epoch: int = EPOCH) -> None:
        """Answer the pending registration request."""
        assert isinstance(self.request(), BrokerRegistrationRequest)
        self.answer(BrokerRegistrationResponse(error_code=code, broker_epoch=epoch))

    def beat(self, code: ErrorCode = ErrorCode.NONE, *, fenced: bool = False, shut_down: bool = False) -> None:
        """Answer the pending heartbeat request."""
        assert isinstance(self.request(), BrokerHeartbeatRequest)
        self.answer(BrokerHeartbeatResponse(error_code=code, is_fenced=fenced, should_shut_down=shut_down))

    def leave(self, timeout_ms: int = 3000) -> None:
        self.lifecycle.leave(timeout_ms, lambda: self.heard.append("left"))
        self.turn()


@pytest.fixture
def world() -> World:
    return World()


@pytest.fixture
def serving(world: World) -> World:
    """A world whose broker is registered and unfenced. `heard[2:]` is what happens after that."""
    world.register()
    world.beat()
    assert world.heard == ["registered", "unfenced"]
    return world


def test_broker_registers_and_sends_heartbeats_until_it_is_unfenced(world: World) -> None:
    world.register()
    assert (world.lifecycle.epoch, world.lifecycle.phase, world.heard) == (EPOCH, Phase.FENCED, ["registered"])
    beat = world.request()
    assert (beat.broker_id, beat.broker_epoch, beat.current_metadata_offset, beat.want_shut_down) == (1, EPOCH, 5, False)
    world.beat(fenced=True)
    assert world.asked == []
    world.turn(RETRY_MS)
    world.beat()
    assert (world.lifecycle.phase, world.heard) == (Phase.SERVING, ["registered", "unfenced"])


def test_serving_broker_sends_a_heartbeat_every_interval(serving: World) -> None:
    for _ in range(3):
        serving.turn(INTERVAL_MS - 1)
        assert serving.asked == []
        serving.turn(1)
        serving.beat()
    assert serving.heard == ["registered", "unfenced"]


def test_request_is_retried_after_an_unknown_error_code(world: World) -> None:
    world.register(UNKNOWN_ERROR_CODE)
    world.turn(RETRY_MS)
    world.register()
    world.beat(UNKNOWN_ERROR_CODE)
    world.turn(RETRY_MS)
    world.beat()
    assert world.heard == ["registered", "unfenced"]


def test_only_one_request_is_in_flight(world: World) -> None:
    world.lifecycle.hurry()
    world.turn(60_000)
    assert len(world.asked) == 1


@pytest.mark.parametrize(
    "code", [ErrorCode.NOT_CONTROLLER, ErrorCode.DUPLICATE_BROKER_REGISTRATION, ErrorCode.KAFKA_STORAGE_ERROR]
)
def test_registration_is_retried_after_a_retriable_error(world: World, code: ErrorCode) -> None:
    world.register(code)
    world.turn(RETRY_MS)
    world.register()
    assert world.heard == ["registered"]


@pytest.mark.parametrize("code", sorted(FATAL))
def test_fatal_registration_error_stops_the_broker(world: World, code: ErrorCode) -> None:
    world.register(code)
    world.turn(60_000)
    assert (world.asked, world.heard) == (
        [],
        [f"the controller rejected the registration of this broker: {code.name}: {FATAL[code]}"],
    )


def test_lasting_duplicate_registration_stops_the_broker(world: World) -> None:
    """A previous incarnation's session expires, so a duplicate that lasts longer must be another broker."""
    while world.clock.now_ms < REGISTRATION_TIMEOUT_MS:
        world.register(ErrorCode.DUPLICATE_BROKER_REGISTRATION)
        assert world.heard == []
        world.turn(RETRY_MS)
    world.register(ErrorCode.DUPLICATE_BROKER_REGISTRATION)
    assert world.heard == ["another broker with node.id=1 is registered; give this one an id of its own"]
    world.turn(60_000)
    assert world.asked == []


def test_freeze_does_not_count_toward_the_wait_for_a_duplicate(world: World) -> None:
    for pause_ms in (0, 100 * REGISTRATION_TIMEOUT_MS):
        world.turn(pause_ms)
        world.register(ErrorCode.DUPLICATE_BROKER_REGISTRATION)
        world.turn(RETRY_MS)
    world.register()
    assert world.heard == ["registered"]


def test_broker_registers_again_after_a_stale_epoch_error(serving: World) -> None:
    serving.turn(INTERVAL_MS)
    serving.beat(ErrorCode.STALE_BROKER_EPOCH)
    assert serving.lifecycle.phase is Phase.REGISTERING
    serving.register(epoch=20)
    assert serving.request().broker_epoch == 20
    serving.beat()
    assert serving.heard == ["registered", "unfenced"] * 2


def test_fenced_broker_sends_its_next_heartbeat_early(serving: World) -> None:
    serving.turn(INTERVAL_MS)
    serving.beat(fenced=True)
    assert serving.lifecycle.phase is Phase.FENCED
    serving.turn(RETRY_MS)
    serving.beat()
    assert (serving.lifecycle.phase, serving.heard[2:]) == (Phase.SERVING, ["unfenced"])


def test_heartbeat_is_retried_soon_without_a_controller(serving: World) -> None:
    serving.turn(INTERVAL_MS)
    serving.beat(ErrorCode.NOT_CONTROLLER)
    assert serving.lifecycle.phase is Phase.SERVING
    serving.turn(RETRY_MS)
    assert isinstance(serving.request(), BrokerHeartbeatRequest)


def test_hurry_sends_a_heartbeat_at_once(serving: World) -> None:
    serving.lifecycle.hurry()
    serving.turn()
    assert isinstance(serving.request(), BrokerHeartbeatRequest)


def test_shutdown_waits_for_the_controllers_approval(serving: World) -> None:
    serving.leave()
    assert serving.request().want_shut_down
    serving.beat()
    assert serving.heard[2:] == []
    serving.turn(RETRY_MS)
    assert serving.request().want_shut_down
    serving.beat(fenced=True, shut_down=True)
    assert (serving.heard[2:], serving.lifecycle.phase) == (["left"], Phase.STOPPED)
    serving.turn(60_000)
    assert (serving.asked, serving.heard[2:]) == ([], ["left"])


def test_shutdown_during_a_heartbeat_is_requested_in_the_next_one(serving: World) -> None:
    serving.turn(INTERVAL_MS)
    serving.leave()
    assert not serving.request().want_shut_down
    serving.beat()
    serving.turn(RETRY_MS)
    assert serving.request().want_shut_down
    serving.beat(shut_down=True)
    assert serving.heard[2:] == ["left"]


def test_shutdown_proceeds_after_its_timeout(serving: World) -> None:
    serving.leave(1000)
    for _ in range(3):
        serving.beat()
        serving.turn(RETRY_MS)
    serving.turn(1000)
    assert serving.heard[2:] == ["left"]
    serving.beat(shut_down=True)
    assert serving.heard[2:] == ["left"], "a late approval must not call back a second time"


def test_shutdown_proceeds_early_when_there_is_no_controller(serving: World) -> None:
    serving.leave(60_000)
    for _ in range(NOBODY_MS // RETRY_MS + 1):
        assert serving.heard[2:] == []
        serving.beat(ErrorCode.NOT_CONTROLLER)
        serving.turn(RETRY_MS)
    serving.beat(ErrorCode.NOT_CONTROLLER)
    assert serving.heard[2:] == ["left"]


def test_shutdown_proceeds_after_a_stale_epoch_error(serving: World) -> None:
    serving.leave()
    serving.beat(ErrorCode.STALE_BROKER_EPOCH)
    assert serving.heard[2:] == ["left"]


def test_unregistered_broker_shuts_down_at_once(world: World) -> None:
    world.leave()
    assert world.heard == ["left"]
    world.answer(BrokerRegistrationResponse(broker_epoch=EPOCH))
    world.turn(60_000)
    assert (world.heard, world.asked) == (["left"], [])
