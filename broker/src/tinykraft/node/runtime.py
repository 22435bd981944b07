"""Runs a node as a real process: the event loop, the real clock, disk and network, signal handling, and the exit.

`tinykraft start` and `tinykraft.testing` share this code. A second signal during a stop ends the process at once. So does an
uncaught exception (`fault_handler`), in a callback of the loop or in a thread.
"""

import asyncio
import contextlib
import gc
import logging
import os
import signal
import sys
import threading
from collections.abc import Callable, Collection, Coroutine, Iterator
from typing import Any

from tinykraft.clock.randomness import Randomness
from tinykraft.clock.real import RealClock
from tinykraft.config import BrokerConfig
from tinykraft.log import walk_loader
from tinykraft.network.real import RealNetwork
from tinykraft.node.broker import START_ERRORS, Broker, World
from tinykraft.node.fault_handler import FaultHandler
from tinykraft.node.garbage import OLDEST_THRESHOLD, Freezer, stored_blocks
from tinykraft.storage.real import RealStorage, raise_descriptor_limit

try:
    import uvloop
except ImportError:  # Windows and PyPy have none.
    uvloop = None  # type: ignore[assignment]

log = logging.getLogger("tinykraft.node")
Address = tuple[str, int]  # Host and port.
MakeWorld = Callable[[asyncio.AbstractEventLoop], World]  # A `World` is a node's clock, randomness, disk and network.
SWITCH_INTERVAL_S = 0.0005  # How long a thread may keep the GIL while another one waits; Python's default is 5 ms.
# How long a broker that has failed may take to close its loop.
END_TIMEOUT_S = 10
# Only Windows has SIGBREAK, which Ctrl-Break sends.
STOP_SIGNALS = [number for number in signal.Signals if number.name in ("SIGTERM", "SIGINT", "SIGBREAK")]


class StartError(Exception):
    """The broker could not start, or had to stop. The message is one line that says why."""


def real_world(loop: asyncio.AbstractEventLoop) -> World:
    return World(RealClock(loop), Randomness(), RealStorage(loop.call_soon_threadsafe), RealNetwork(loop))


async def serve(
    config: BrokerConfig,
    cluster_id: str | None,
    on_ready: Callable[[Broker], None],
    stop: asyncio.Event,
    world: MakeWorld = real_world,
    *,
    metrics: Address | None = None,
    metrics_hosts: Collection[str] = (),
    short_waits: bool = False,
) -> None:
    """Run a broker until `stop` is set. Raises StartError if it cannot start, or its log directory or a callback fails.

    `metrics` is the address at which to serve metrics, if any. `short_waits` caps the wait of fetches, unless the broker is idle.
    """
    loop = asyncio.get_running_loop()
    fatal: list[str] = []
    stopped = asyncio.Event()

    def on_fatal(reason: str) -> None:
        fatal.append(reason)
        stop.set()
        stopped.set()

    loop.set_exception_handler(FaultHandler(on_fatal))

    broker = Broker(config, world(loop), on_fatal, cluster_id)

    def ready() -> None:
        gc.collect()
        gc.freeze()  # Objects from the start-up live long, so later collections need not visit them.
        on_ready(broker)

    with _monitored(broker, metrics, metrics_hosts) as start_monitor:
        try:
            broker.start(ready)
        except START_ERRORS as error:
            broker.abandon(str(error))
            raise StartError(str(error)) from error
        if config.is_broker:
            replicas = broker.services.replicas
            replicas.idle.is_on = replicas.long_polls.is_on = short_waits
            broker.driver.is_idle = lambda: replicas.idle.is_idle
        start_monitor()
        await stop.wait()
        if not fatal:
            broker.stop(stopped.set)
            await stopped.wait()
    if fatal:
        # The directory cannot be trusted, so write no clean marker and do not flush. Acknowledged records are in its files.
        broker.abandon(fatal[0])
        await asyncio.sleep(0)  # Closed sockets are released in the next turn of the loop.
        raise StartError(fatal[0])


@contextlib.contextmanager
def _monitored(broker: Broker, address: Address | None, hosts: Collection[str]) -> Iterator[Callable[[], None]]:
    """Bind the metrics address, and yield a function that starts serving. Raises StartError if the address is in use."""
    if address is None:
        yield lambda: None
        return
    from tinykraft.node.monitor import Monitor  # noqa: PLC0415 - a broker without metrics starts without their modules

    try:
        monitor = Monitor(broker, address, hosts)
    except OSError as error:
        raise StartError(f"{error.strerror}; metrics need another address (--metrics, TINYKRAFT_METRICS)") from None
    log.info("metrics are served at %s", monitor.listener.url)
    try:
        yield monitor.start
    finally:
        monitor.stop()


def _report_threads_to(loop: asyncio.AbstractEventLoop) -> None:
    """Re-raise the uncaught exception of any thread in a callback of the loop, so that it stops the node."""

    def hook(thread: threading.ExceptHookArgs) -> None:
        def fail() -> None:
            raise thread.exc_value or RuntimeError(f"a thread has ended with {thread.exc_type.__name__}")

        try:
            loop.call_soon_threadsafe(fail)
        except RuntimeError:  # The loop is closed.
            threading.__excepthook__(thread)

    threading.excepthook = hook


def new_loop() -> asyncio.AbstractEventLoop:
    """Return a uvloop or, if that is not installed, one of asyncio's own slower loops."""
    if sys.platform == "win32":
        from tinykraft.network.windows_loop import WindowsLoop  # noqa: PLC0415 - other systems start without it

        return WindowsLoop()
    return getattr(uvloop, "new_event_loop", asyncio.new_event_loop)()


def run_loop(main: Coroutine[Any, Any, None]) -> None:
    """Run a coroutine on a new loop."""
    with asyncio.Runner(loop_factory=new_loop) as runner:
        runner.run(main)


def run(
    config: BrokerConfig,
    cluster_id: str | None,
    on_ready: Callable[[Broker], None],
    world: MakeWorld = real_world,
    *,
    metrics: Address | None = None,
    metrics_hosts: Collection[str] = (),
    short_waits: bool = False,
) -> None:
    """Run a broker in this process until SIGTERM or SIGINT."""
    sys.setswitchinterval(SWITCH_INTERVAL_S)
    freezer, thresholds = Freezer(), gc.get_threshold()
    gc.callbacks.append(freezer)  # It keeps the pauses of the garbage collector short (`node.garbage`).
    # Raise the limit before the world is created, where logs and connections each take their share of it.
    log.info("this process can open %d files", raise_descriptor_limit())
    log.info("the record loop is %s", walk_loader.FORM)
    # After a failure, this timer kills the process if closing the loop hangs, as when the loop waits for a blocked thread.
    kill_timer = threading.Timer(END_TIMEOUT_S, os._exit, (1,))
    kill_timer.daemon = True
    thread_hook = threading.excepthook

    def ready(broker: Broker) -> None:
        gc.set_threshold(*thresholds[:2], OLDEST_THRESHOLD)
        if config.is_broker:
            freezer.stored_blocks = lambda: stored_blocks(broker.services)
        on_ready(broker)

    async def main() -> None:
        stop = asyncio.Event()
        loop = asyncio.get_running_loop()

        def on_signal() -> None:
            if stop.is_set():
                sys.exit(1)
            log.info("stopping")
            stop.set()

        for number in STOP_SIGNALS:
            loop.add_signal_handler(number, on_signal)
        _report_threads_to(loop)
        try:
            await serve(
                config, cluster_id, ready, stop, world, metrics=metrics, metrics_hosts=metrics_hosts, short_waits=short_waits
            )
        except Exception:
            kill_timer.start()
            raise

    try:
        run_loop(main())
    finally:
        kill_timer.cancel()
        gc.callbacks.remove(freezer)
        gc.set_threshold(*thresholds)
        threading.excepthook = thread_hook
