"""Extends the kombu channel with what Celery's remote control and monitoring need beyond AMQP's operations.

Revocations are stored, and a worker reads them before it takes a task (`revocations`). A worker's events and replies leave
through a buffer (`send_buffer`): Celery sends them from its main loop, which also enforces time limits and handles signals,
and so must not wait for a broker that is down.
"""

import os
import sys
import time
from collections.abc import Callable
from copy import deepcopy
from functools import partial
from typing import Any

from celery import current_app  # type: ignore[import-untyped]
from kombu.exceptions import OperationalError

from tinykraft_celery.channels import revocations
from tinykraft_celery.channels.channel import Channel
from tinykraft_celery.channels.send_buffer import SendBuffer, is_unreachable
from tinykraft_celery.errors import TransportError, Unavailable
from tinykraft_celery.link import within
from tinykraft_celery.loop import NEVER

HURRIED_CLOSE_S = 0.5  # The deadline for closing when no broker responds.


class WorkerChannel(Channel):
    """The channel of every connection. Outside a Celery worker it only stores revocations and timestamps each task."""

    _buffer: SendBuffer | None = None
    _takes_tasks = False

    def basic_consume(self, queue: str, no_ack: bool, callback: Callable[[Any], None], *args: Any, **kwargs: Any) -> None:
        # Only a Celery worker has imported `celery.worker.consumer`.
        if "celery.worker.consumer" in sys.modules:
            # A queue without a mailbox (the in-process buffer of a temporary queue) is a durable queue of tasks.
            is_task_queue = self._mailbox(queue) is None
            is_control_queue = revocations.CONTROL_EXCHANGE.fullmatch(queue) and ".reply." not in queue
            # Load revocations before the first task and also at the control queue, which gevent and eventlet may consume later.
            if (is_task_queue and not self._takes_tasks) or is_control_queue:
                self._recall_revocations()
            if is_task_queue:  # Each task then passes through `deliver`, which checks it against the revocations.
                self._takes_tasks = True
                self._client.workers.add(self.connection)
                callback = partial(self._client.revocations.deliver, sys.modules["celery.worker.state"].revoked, callback)
        super().basic_consume(queue, no_ack, callback, *args, **kwargs)

    def _recall_revocations(self) -> None:
        if current_app.conf.worker_enable_remote_control:
            state, exchange = sys.modules["celery.worker.state"], current_app.control.mailbox.exchange.name
            self._client.revocations.recall(state.revoked, revocations.stored(self._client.cluster, exchange, state.REVOKES_MAX))

    def basic_publish(self, message: dict[str, Any], exchange: str, routing_key: str, **kwargs: Any) -> Any:
        publish = super().basic_publish
        if "task" in (message.get("headers") or {}):
            message["properties"][revocations.SENT_AT] = round(time.time(), 3)
        if self._client.workers and self._process == os.getpid() and self._is_buffered(message, exchange or ""):
            self._buffer = self._buffer or SendBuffer(self._client.cluster)
            # Publishing encodes the message in place, so each attempt gets a copy.
            return self._buffer.add(lambda: publish(deepcopy(message), exchange, routing_key, **kwargs))
        if revocations.CONTROL_EXCHANGE.fullmatch(exchange or ""):
            try:
                revocations.store(self._client.producer, exchange, message)
            except Unavailable as error:
                raise OperationalError(f"the brokers did not confirm the revocation: {error}") from error
        return publish(message, exchange, routing_key, **kwargs)

    def _is_buffered(self, message: dict[str, Any], exchange: str) -> bool:
        """Return whether to buffer the message: always events and control replies ("pidbox"), and results in an outage."""
        if exchange:
            return exchange == current_app.conf.event_exchange or (exchange.startswith("reply.") and exchange.endswith(".pidbox"))
        # The main loop must not block on an `rpc://` result either, such as that of a task killed for its time limit.
        is_result = "correlation_id" in message["properties"] and not message.get("headers")
        return is_result and is_unreachable(self._client.cluster)

    def close(self) -> None:
        if self._buffer is not None and self._process == os.getpid():
            self._buffer.close()
        self._buffer = None
        with within(HURRIED_CLOSE_S if self._takes_tasks and self._is_cut_off() else NEVER):  # `within` sets a deadline.
            super().close()

    def _is_cut_off(self) -> bool:
        """Return whether no broker responds, so that it is useless to wait for acknowledgements."""
        if self.closed or not is_unreachable(self._client.cluster):
            return False
        try:
            with within(HURRIED_CLOSE_S):
                self._client.cluster.metadata()
        except TransportError:
            return True
        return False
