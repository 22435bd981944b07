"""Runs a broker on a thread of this process. It starts quickly, and uses a real port and a real directory."""

import asyncio
import threading
from collections.abc import Mapping
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from types import TracebackType

from tinykraft.config import BrokerConfig
from tinykraft.config.sources import SHIPPED
from tinykraft.config.unknown import show_ignored
from tinykraft.node.broker import Broker
from tinykraft.node.runtime import real_world, run_loop, serve
from tinykraft.testing.access import Access
from tinykraft.testing.directories import TemporaryDirectory
from tinykraft.testing.faults.control import Faults
from tinykraft.testing.faults.interceptor import Interceptor
from tinykraft.testing.security import Security
from tinykraft.testing.settings import test_settings

START_TIMEOUT_S = 60.0
STOP_TIMEOUT_S = 30.0


class BrokerThread(Access):
    """One broker on a thread of this process. Entering the context starts it; leaving stops it.

    ```python
    with BrokerThread() as broker:
        print(broker.bootstrap_servers)
    ```

    `overrides` are broker settings, and `security` secures all listeners. `directory` is kept afterwards; without it, a temporary
    one is used and removed. To kill or restart a broker, use `BrokerProcess`.
    """

    def __init__(
        self, overrides: Mapping[str, str] | None = None, directory: Path | str | None = None, *, security: Security | None = None
    ) -> None:
        show_ignored(overrides or ())  # Warns about settings that tinykraft ignores.
        self._temporary: TemporaryDirectory | None = None
        if directory is None:
            self._temporary = TemporaryDirectory(prefix="broker-")
            directory = self._temporary.name
        super().__init__(security, Path(directory))
        settings = test_settings(Path(directory) / "data", 0, overrides)
        self._settings = settings if self.credentials is None else self.credentials.secure(settings)
        self._config = BrokerConfig(SHIPPED | self._settings)  # SHIPPED: the values of Kafka's own server.properties.
        self._faults_directory = Path(directory) / "faults"
        self._thread = threading.Thread(target=self._run, name="broker", daemon=True)
        self._ready = threading.Event()
        self._error: Exception | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        self._stop: asyncio.Event | None = None
        self._bootstrap_servers = ""

    @property
    def bootstrap_servers(self) -> str:
        """The broker's address, as a value for `bootstrap.servers`. It is empty until the broker has started."""
        return self._bootstrap_servers

    def __enter__(self) -> "BrokerThread":
        if self.credentials is not None:
            self.credentials.format(self._settings)  # Formats the log directory with the SCRAM users, if there are any.
        self._thread.start()
        if not self._ready.wait(START_TIMEOUT_S):
            raise RuntimeError(f"the broker did not start within {START_TIMEOUT_S} s")
        if self._error is not None:
            raise self._error
        try:
            self._grant_first_rights()  # Creates the ACLs that `security` asks for.
        except BaseException as error:
            self.__exit__(type(error), error, None)
            raise
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        if self._loop is not None and self._stop is not None and self._thread.is_alive():
            self._loop.call_soon_threadsafe(self._stop.set)
        self._thread.join(STOP_TIMEOUT_S)
        if self._temporary is not None:
            self._temporary.cleanup()
        if self._thread.is_alive():
            raise RuntimeError(f"the broker did not stop within {STOP_TIMEOUT_S} s")
        if self._error is not None and error is None:
            raise self._error

    def faults(self) -> Faults:
        """Return a context manager in which the test can make the broker fail, delay or drop client requests."""
        return Faults(self._faults_directory)

    def _run(self) -> None:
        try:
            run_loop(self._serve())
        except Exception as error:  # noqa: BLE001 - handed to the thread that waits
            self._error = error
        self._ready.set()

    async def _serve(self) -> None:
        self._loop, self._stop = asyncio.get_running_loop(), asyncio.Event()
        hook = Interceptor(self._faults_directory)  # It injects the faults into requests.
        with closing(hook.switch):
            await serve(self._config, None, self._on_ready, self._stop, lambda loop: replace(real_world(loop), intercept=hook))

    def _on_ready(self, broker: Broker) -> None:
        self._bootstrap_servers = broker.bootstrap_servers
        self._ready.set()
