"""A worker component that reports a rejected Kafka login and missing ACLs in the log and in /readyz.

It runs if BOARD_KAFKA_CONFIG names a client properties file. Without it both errors would stay unnoticed: librdkafka retries them
silently, and the outbox relay connects only for its first event. Outages after the first login are ignored: clients outwait them.
"""

import logging
import threading
from collections.abc import Collection, Iterable

from tinykraft_wire.client.client_file import ClientFile, ClientFileError
from tinykraft_wire.client.exchange import ConnectionFailed, LoginFailed
from tinykraft_wire.client.rights import Right, missing_rights
from tinykraft_wire.protocol.acls import AclOperation, ResourceType

from servicekit.config.project import bootstrap_servers

log = logging.getLogger(__name__)
INTERVAL_SECONDS = 30.0
RETRY_SECONDS = 2.0


def to_consume(group: str, topics: Iterable[str]) -> list[Right]:
    reads = [Right(AclOperation.READ, ResourceType.TOPIC, topic) for topic in topics]
    return [*reads, Right(AclOperation.READ, ResourceType.GROUP, group)]


def to_produce(topic: str) -> list[Right]:
    return [Right(AclOperation.WRITE, ResourceType.TOPIC, topic)]


class KafkaAccess:
    """Checks the login and the `needed` rights periodically, and reports what is missing as the worker's problem."""

    name = "kafka"

    def __init__(self, file: ClientFile, needed: Collection[Right]) -> None:
        self._file, self._needed, self._servers = file, needed, bootstrap_servers()
        self._problem: str | None = "it has not logged in yet"
        self._has_logged_in = False

    def problem(self) -> str | None:
        return self._problem

    def run(self, stop: threading.Event) -> None:
        # A check may wait for brokers that hang, and a worker that is stopped must not wait with it.
        threading.Thread(target=self._watch, args=(stop,), name="kafka access", daemon=True).start()
        stop.wait()

    def _watch(self, stop: threading.Event) -> None:
        while not stop.is_set():
            self.check()
            stop.wait(RETRY_SECONDS if self._problem else INTERVAL_SECONDS)

    def check(self) -> None:
        problem = self._find_problem()
        if problem is not None and problem != self._problem:
            log.error("%s", problem)
        self._problem = problem

    def _find_problem(self) -> str | None:
        try:
            missing = missing_rights(self._servers, self._file.security, self._needed)
        except ClientFileError:
            return None  # the check cannot log in, because only librdkafka has the file's SASL mechanism
        except LoginFailed as error:
            return f"{error}; check {self._file.path}, and restart this process after a change"
        except ConnectionFailed as error:
            return None if self._has_logged_in else str(error)
        self._has_logged_in = True
        return f"ACLs are missing: grant the user of {self._file.path} {', '.join(map(str, missing))}" if missing else None
