"""Threads, locks and events for the transport's background work: those of `threading`, except under gevent's monkey patching.

Under gevent a `threading.Thread` is a greenlet, and a Celery task that blocks in C (a database driver, say) stops all greenlets.
Nothing would renew the task's lock at the broker, and another worker would run the task again. So the background work uses OS
threads there. They cannot use gevent's locks, whose wake-ups pass through the hub (gevent's event loop) that the task blocks.

Under eventlet the threads stay green: its locks, which `logging` uses too, hang when two real threads contend for them.
"""

import atexit
import os
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

POLL_S = 0.001
EXIT_TIMEOUT_S = 5.0


def _has_gevent() -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched("threading"))


def _unpatched(name: str) -> Any:
    return sys.modules["gevent.monkey"].get_original("_thread", name)


def socket_owner() -> int:
    """Return an id that is equal for callers that may share sockets. A gevent socket belongs to the thread that opened it."""
    return int(_unpatched("get_ident")()) if _has_gevent() else 0


def new_thread(name: str, run: Callable[[], None], stop: Callable[[], None]) -> "threading.Thread | _NativeThread":
    """Return a daemon thread that has not been started. `stop` must make `run` return."""
    return _NativeThread(run, stop) if _has_gevent() else threading.Thread(target=run, name=name, daemon=True)


def new_event() -> "threading.Event | _NativeEvent":
    """Return an event that any thread may set, and that one background thread waits for."""
    return _NativeEvent() if _has_gevent() else threading.Event()


def new_mutex() -> threading.Condition:
    """Return a reentrant lock with a condition, which works between the application's greenlets and background threads."""
    return _PollingCondition() if _has_gevent() else threading.Condition()


def setter_of(event: threading.Event) -> Callable[[], None]:
    """Return a function with which any thread can set an event that the calling thread waits for."""
    if _has_gevent():
        return partial(sys.modules["gevent"].get_hub().loop.run_callback_threadsafe, event.set)
    return event.set


class _NativeThread:
    """An operating system thread under gevent. It is stopped at exit, since waking during shutdown crashes the interpreter."""

    def __init__(self, run: Callable[[], None], stop: Callable[[], None]) -> None:
        self._run, self._stop = run, stop
        self._process = os.getpid()
        self._gevent = sys.modules["gevent"]
        # Guards `_abort`, which must not be called once the thread's event loop is destroyed.
        self._lock = _unpatched("allocate_lock")()
        self._abort: Callable[[], None] | None = None

    def start(self) -> None:
        self._gevent.get_hub()  # the first hub imports modules, which several new threads should not do at once
        _running.add(self)
        _unpatched("start_new_thread")(self._main, ())

    def _main(self) -> None:
        hub = self._gevent.get_hub()
        self._abort = partial(hub.loop.run_callback_threadsafe, self._gevent.getcurrent().throw)
        try:
            with suppress(self._gevent.GreenletExit):
                self._run()
        finally:
            with self._lock:
                self._abort = None
            hub.destroy(destroy_loop=True)  # or its file descriptors would leak
            _running.discard(self)

    def is_alive(self) -> bool:
        return self in _running and self._process == os.getpid()

    def join(self, timeout: float) -> None:
        deadline = time.monotonic() + timeout
        while self.is_alive() and time.monotonic() < deadline:
            time.sleep(POLL_S)

    def cancel(self) -> None:
        """Stop the thread, even in the middle of a request or a backoff."""
        self._stop()
        with self._lock:
            if self._abort is not None:
                self._abort()


_running: set[_NativeThread] = set()


@atexit.register
def _end_native_threads() -> None:
    deadline = time.monotonic() + EXIT_TIMEOUT_S
    threads = [thread for thread in _running.copy() if thread.is_alive()]
    for thread in threads:
        thread.cancel()
    for thread in threads:
        thread.join(deadline - time.monotonic())
    if _has_gevent():
        time.sleep(10 * POLL_S)  # for the last of them to leave the interpreter


class _NativeEvent:
    """An event made of an operating system lock, which is free while the event is set."""

    def __init__(self) -> None:
        self._lock = _unpatched("allocate_lock")()
        self.clear()

    def is_set(self) -> bool:
        return not self._lock.locked()

    def set(self) -> None:
        with suppress(RuntimeError):  # it was set already
            self._lock.release()

    def clear(self) -> None:
        self._lock.acquire(blocking=False)

    def wait(self, timeout: float | None) -> None:
        if self._lock.acquire(timeout=-1 if timeout is None else timeout):
            self.set()


class _CooperativeLock:
    """A reentrant operating system lock whose waiters let other greenlets run, since its holder may be one of them."""

    def __init__(self) -> None:
        self._lock = _unpatched("allocate_lock")()
        self._owner: int | None = None
        self._depth = 0

    def acquire(self) -> bool:
        if self._owner != threading.get_ident():
            while not self._lock.acquire(timeout=POLL_S):
                time.sleep(POLL_S)
            self._owner = threading.get_ident()
        self._depth += 1
        return True

    def release(self) -> None:
        self._depth -= 1
        if not self._depth:
            self._owner = None
            self._lock.release()

    __enter__ = acquire

    def __exit__(self, *_: object) -> None:
        self.release()


class _PollingCondition(threading.Condition):
    """A condition whose `wait_for` polls and whose `notify` does nothing. That is cheap enough, since only a shutdown waits."""

    def __init__(self) -> None:
        super().__init__(_CooperativeLock())  # type: ignore[arg-type]

    def wait(self, timeout: float | None = None) -> bool:
        self.release()
        try:
            time.sleep(POLL_S)
        finally:
            self.acquire()
        return True

    def notify(self, n: int = 1) -> None:
        pass
