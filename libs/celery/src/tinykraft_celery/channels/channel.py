"""The kombu channel, which implements AMQP's operations (declare, bind, publish, consume, acknowledge) on Kafka.

A durable queue (the connection's `lasting_queues`) is a topic with a share group, with its bindings in the cluster (`bindings`).
A temporary queue (`passing_queues`) is a `Mailbox` in this process (`broadcasts`). A queue is temporary if it is exclusive, a
reply queue, one of Celery's control or event queues, or auto-deleted and bound to a topic or fanout exchange. `Intake` is the
share group consumer that fetches the tasks of durable queues, and `connection.ring` wakes Celery's thread.
"""

import os
import re
from collections.abc import Callable
from itertools import count
from typing import Any

from amqp.protocol import queue_declare_ok_t
from celery._state import _get_active_apps, get_current_worker_task  # type: ignore[import-untyped]
from kombu.common import maybe_declare
from kombu.exceptions import ChannelError, OperationalError
from kombu.transport import virtual
from kombu.utils.json import dumps, loads
from kombu.utils.uuid import uuid

from tinykraft_celery.admin import Queue
from tinykraft_celery.channels.bindings import Binding
from tinykraft_celery.channels.broadcasts import Mailbox
from tinykraft_celery.channels.client import Client
from tinykraft_celery.channels.failures import mark_as_failed
from tinykraft_celery.errors import NotAllowed, Refused, Unavailable
from tinykraft_celery.kafka.producer import Outgoing
from tinykraft_celery.loop import log
from tinykraft_celery.tasks.in_flight import Delivery
from tinykraft_celery.tasks.intake import Intake
from tinykraft_celery.tasks.records import identify
from tinykraft_celery.topics import QueueTopics, Topic, exchange_topic

# A worker sends events and replies from its main loop, which must not block for long.
BROADCAST_TIMEOUT_S = 5.0
# Matches a UUID or a generated name. Workers never declare the reply queues of `rpc://`, so these are recognised by name.
_REPLY_QUEUE = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|amq\.gen-.*")


def _is_celerys_own(exchange: str) -> bool:
    """Return whether the exchange is for remote control, its replies or events. These have only temporary queues."""
    if exchange == "celeryev" or exchange.endswith(".pidbox"):
        return True
    return any(app.configured and app.conf.event_exchange == exchange for app in list(_get_active_apps()))


class Received(virtual.Message):  # type: ignore[misc]
    """A received message. It records a decoding error, because Celery acknowledges such a message as if it had run."""

    delivery: Delivery | None = None
    mailbox: Mailbox | None = None
    decode_error: str | None = None

    def decode(self) -> Any:
        try:
            return super().decode()
        except Exception as error:
            self.decode_error = repr(error)
            raise


class Channel(virtual.Channel):  # type: ignore[misc]
    """A kombu channel on Kafka's topics and share groups."""

    Message = Received
    do_restore = False  # kombu must not resend unacknowledged messages on close; the share group delivers them again.
    _tags = count(1)

    def __init__(self, connection: Any, **kwargs: Any) -> None:
        super().__init__(connection, **kwargs)
        self._process = os.getpid()  # To detect a forked child, which must leave the parent's consumers alone.
        self._intake: Intake | None = None
        # Maps a queue to its consumer's `no_ack` flag and callback.
        self._receivers: dict[str, tuple[bool, Callable[[Received], None]]] = {}
        self._unacked: dict[str, Received] = {}
        self._auto_deleted: set[str] = set()
        self._bound_mailboxes: set[str] = set()
        self._prefetch_count = 0

    @property
    def _client(self) -> Client:
        client: Client = self.connection.shared
        return client

    def _mailbox(self, queue: str) -> Mailbox | None:  # None means that the queue is durable.
        return self._client.broadcasts.declare(queue) if queue in self.connection.passing_queues else None

    # Declaring.

    def exchange_declare(self, exchange: str | None = None, type: str | None = "direct", *args: Any, **kwargs: Any) -> None:
        if type and type not in self.exchange_types:
            raise Refused(f"exchange {exchange!r} has the type {type!r}; use one of {', '.join(self.exchange_types)}")
        super().exchange_declare(exchange, type, *args, **kwargs)

    def queue_declare(self, queue: str | None = None, passive: bool = False, **kwargs: Any) -> Any:
        """Declare a queue. Its topics are created on first use, and only a passive declaration counts its messages."""
        name = queue or f"amq.gen-{uuid()}"
        if not queue or (_REPLY_QUEUE.fullmatch(name) and (kwargs.get("auto_delete") or kwargs.get("exclusive"))):
            self.connection.passing_queues.add(name)
            self._client.broadcasts.bind(name, "", name, name.__eq__)  # The default exchange "" routes by queue name.
        elif kwargs.get("exclusive") or name.endswith(".pidbox") or name.startswith("celeryev."):
            self.connection.passing_queues.add(name)
        elif kwargs.get("auto_delete"):
            self._auto_deleted.add(name)  # `queue_bind` decides by the exchange's type whether it is temporary.
        if mailbox := self._mailbox(name):
            return queue_declare_ok_t(name, len(mailbox.messages), 0)
        if not passive:
            self.connection.lasting_queues.add(name)
            return queue_declare_ok_t(name, 0, 0)
        durable_queue = Queue(self._client.cluster, name)
        if name not in self.connection.lasting_queues and not durable_queue.exists():
            # (50, 10) is AMQP's class and method id of Queue.Declare.
            raise ChannelError(f"NOT_FOUND - no queue {name!r}", (50, 10), "Channel.queue_declare", "404")
        return queue_declare_ok_t(name, durable_queue.counts().waiting, 0)

    def queue_bind(self, queue: str, exchange: str | None = None, routing_key: str = "", arguments: Any = None, **_: Any) -> None:
        kind = self.typeof(exchange)  # kombu's routing object for the exchange's type: direct, topic or fanout.
        if (queue in self._auto_deleted and kind.type != "direct") or _is_celerys_own(exchange or ""):
            self.connection.passing_queues.add(queue)
        if self._mailbox(queue) is None:
            self._client.bindings.add(Binding(exchange or "amq.direct", queue, routing_key or "", kind.type))
        elif exchange:
            table = [kind.prepare_bind(queue, exchange, routing_key, arguments)]
            self._bound_mailboxes.add(queue)
            self._client.broadcasts.bind(queue, exchange, routing_key, lambda key: bool(kind.lookup(table, exchange, key, None)))

    def queue_unbind(
        self, queue: str, exchange: str | None = None, routing_key: str = "", arguments: Any = None, **_: Any
    ) -> None:
        if self._mailbox(queue) is None:
            self._client.bindings.remove(lambda binding: binding[:3] == (exchange or "amq.direct", queue, routing_key or ""))
        else:
            self._client.broadcasts.unbind(queue, exchange or "", routing_key)

    def queue_delete(self, queue: str, if_unused: bool = False, if_empty: bool = False, **kwargs: Any) -> None:
        """Delete a temporary queue. A durable one is only unbound and purged; deleting topics is left to the administrator."""
        if queue in self.connection.passing_queues:
            self.connection.passing_queues.discard(queue)
            self._client.broadcasts.delete(queue)
        elif not if_unused and not (if_empty and any(Queue(self._client.cluster, queue).counts()[:3])):  # Waiting, held, delayed.
            self._client.bindings.remove(lambda binding: binding.queue == queue)
            if not if_empty:
                self._purge(queue)

    def exchange_delete(self, exchange: str, if_unused: bool = False, nowait: bool = False) -> None:
        """Delete an exchange and its bindings. The queues keep their messages."""
        if not (if_unused and self._client.bindings.of_exchange(exchange)):
            self._client.bindings.remove(lambda binding: binding.exchange == exchange)
            self.state.exchanges.pop(exchange, None)

    def get_table(self, exchange: str) -> list[tuple[str, str | None, str]]:
        """Return the bindings of an exchange in kombu's format."""
        return [self._row_of(binding) for binding in self._client.bindings.of_exchange(exchange)]

    def _row_of(self, binding: Binding) -> Any:
        return self._kind_of(binding).prepare_bind(binding.queue, binding.exchange, binding.key, None)

    def _kind_of(self, binding: Binding) -> Any:
        """Return the exchange type stored with the binding, since a sender may use an exchange without declaring it."""
        return self.exchange_types.get(binding.kind) or self.exchange_types["direct"]

    def after_reply_message_received(self, queue: str) -> None:
        if queue in self.connection.passing_queues:
            self.queue_delete(queue)

    def _purge(self, queue: str) -> int:
        if mailbox := self._mailbox(queue):
            return sum(1 for _ in iter(mailbox.take, None))
        return Queue(self._client.cluster, queue).purge()

    # Sending.

    def basic_publish(self, message: dict[str, Any], exchange: str, routing_key: str, **kwargs: Any) -> None:
        self._inplace_augment_message(message, exchange, routing_key)
        client = self._client
        value, headers = dumps(message).encode(), message.get("headers") or {}
        is_result = not exchange and "task" not in headers and bool(_REPLY_QUEUE.fullmatch(routing_key or ""))
        client.sender.check_size(value, from_worker=is_result or get_current_worker_task() is not None)
        try:
            queues, has_listeners = self._route(message, exchange, routing_key or "", bool(kwargs.get("mandatory")))
            for queue in queues:
                client.sender.send(queue, value, headers, self._get_message_priority(message))
            if has_listeners:
                options, record = client.cluster.options, Outgoing((routing_key or "").encode(), value)
                seconds = min(BROADCAST_TIMEOUT_S, options.send_timeout) if _is_celerys_own(exchange) else None
                client.producer.send(exchange_topic(options, exchange), [record], seconds)
        except Unavailable as error:
            # Not raised as a connection error: kombu would then send again, and the broker could not detect the duplicate.
            raise OperationalError(f"the brokers did not confirm the message: {error}") from error

    def _route(self, message: dict[str, Any], exchange: str, routing_key: str, mandatory: bool) -> tuple[list[str], bool]:
        """Return the durable queues that get a message, and whether it also goes to the exchange's temporary queues."""
        is_task = "task" in (message.get("headers") or {})
        options = self._client.cluster.options
        if not exchange:
            is_reply = not is_task and self._is_reply_queue(routing_key, message)
            return ([], True) if is_reply else ([routing_key], False)
        if _is_celerys_own(exchange):
            return [], True
        if is_task:
            self._declare_task_queues(exchange)
        bindings = self._client.bindings.of_exchange(exchange)
        queues = sorted(
            {
                binding.queue
                for binding in bindings
                if self._kind_of(binding).lookup([self._row_of(binding)], exchange, routing_key, None)
            }
        )
        has_listeners = self._exists(exchange_topic(options, exchange))  # Binding a temporary queue creates this topic.
        if queues or has_listeners:
            return queues, has_listeners
        if self.deadletter_queue:
            return [self.deadletter_queue], False
        # No queue matches. That is normal for publish/subscribe, but an error for a task or a message for one particular queue,
        # and when other processes' bindings cannot be read (`is_blind`), since a queue might then miss the message.
        kind = self._kind_of(bindings[0]) if bindings else self.typeof(exchange)
        if is_task or mandatory or kind.type == "direct" or self._client.bindings.is_blind:
            raise Refused(
                f"no queue is known for exchange {exchange!r}, routing key {routing_key!r}; "
                "declare a queue that is bound to it, or send with queue=NAME"
            )
        return [], False

    def _is_reply_queue(self, queue: str, message: dict[str, Any]) -> bool:
        """Return whether this is a temporary reply queue. It is if the message has a correlation id or no such topic exists."""
        if queue in self.connection.lasting_queues or not _REPLY_QUEUE.fullmatch(queue):
            return False
        topic = QueueTopics.of(self._client.cluster.options, queue).waiting[0]
        return bool(message["properties"].get("correlation_id")) or not self._exists(topic)

    def _exists(self, topic: Topic) -> bool:
        cluster = self._client.cluster
        try:
            return cluster.persist(lambda: cluster.find(topic)) is not None
        except NotAllowed:
            return False

    def _declare_task_queues(self, exchange: str) -> None:
        """Declare all of the app's queues on this exchange. Celery declares only one, but the others must get the task too."""
        for app in list(_get_active_apps()):
            if app.configured and self.connection.urls[0] in str(app.conf.broker_write_url):
                for queue in list(app.amqp.queues.values()):
                    exchanges = [bound.exchange.name for bound in (queue, *queue.bindings) if bound.exchange]
                    if exchange in exchanges and not queue.auto_delete:
                        maybe_declare(queue.bind(self), self)

    # Receiving.

    def basic_qos(self, prefetch_size: int = 0, prefetch_count: int = 0, apply_global: bool = False) -> None:
        self._prefetch_count = prefetch_count
        if self._intake is not None:
            self._intake.limit_to(prefetch_count)

    def basic_consume(self, queue: str, no_ack: bool, callback: Callable[[Received], None], consumer_tag: str, **_: Any) -> None:
        self._receivers[queue] = no_ack, callback
        self._tag_to_queue[consumer_tag] = queue
        if mailbox := self._mailbox(queue):
            mailbox.on_ready = self.connection.ring
            self.connection.ring()
            return
        if self._intake is None:
            self._intake = Intake(self._client.producer, self.connection.ring)
            self._intake.limit_to(self._prefetch_count)
        self._intake.consume(queue)

    def basic_cancel(self, consumer_tag: str) -> None:
        queue = self._tag_to_queue.pop(consumer_tag, None)
        if queue is None or queue in self._tag_to_queue.values() or self._process != os.getpid():
            return
        del self._receivers[queue]
        if mailbox := self._client.broadcasts.mailboxes.get(queue):
            mailbox.on_ready = None
        elif self._intake is not None:
            self._intake.cancel(queue)

    def basic_get(self, queue: str, no_ack: bool = False, **kwargs: Any) -> Received | None:
        mailbox = self._mailbox(queue)
        if mailbox is None:
            raise Refused(f"queue {queue!r} cannot be polled with get(), since a share group must be joined first; consume it")
        return self._from_mailbox(queue, mailbox, no_ack)

    def deliver_one(self) -> bool:
        """Pass the next message to its consumer, remote control before tasks. Return whether there was one."""
        for queue, (no_ack, callback) in list(self._receivers.items()):
            if (mailbox := self._mailbox(queue)) and (message := self._from_mailbox(queue, mailbox, no_ack)):
                callback(message)
                return True
        self._report_dead()
        while self._intake is not None and (delivery := self._intake.next()):
            try:
                message = self._message(delivery.subscription.queue, delivery.value, delivery.count)
            except Exception as error:  # noqa: BLE001 - anybody may have written the record
                self._intake.dead_letter(delivery, f"it cannot be parsed: {error!r}")
                continue
            message.delivery = delivery
            no_ack, callback = self._receivers[delivery.subscription.queue]
            self._unacked[message.delivery_tag] = message
            if no_ack:
                self.basic_ack(message.delivery_tag)
            try:
                callback(message)
            except Exception:
                # Requeuing raises the delivery count, so a message that breaks its consumer is not retried for ever.
                self.basic_reject(message.delivery_tag, requeue=True)
                raise
            return True
        return False

    def _report_dead(self) -> None:
        """Mark dead tasks as failed. This runs in the worker's main thread, where Celery also reports lost tasks."""
        while self._intake is not None and self._intake.dead:
            delivery, reason = self._intake.dead.popleft()
            try:
                mark_as_failed(self._message(delivery.subscription.queue, delivery.value, delivery.count), reason)
            except Exception:  # noqa: BLE001 - the task is safe in the dead-letter topic, and the worker must go on
                log.exception("Could not mark the dead task %s as failed in the result backend", identify(delivery.value)[0])

    def _from_mailbox(self, queue: str, mailbox: Mailbox, no_ack: bool) -> Received | None:
        while (value := mailbox.take()) is not None:
            try:
                message = self._message(queue, value, None)
            except Exception as error:  # noqa: BLE001 - anybody may have written the record
                log.warning("Skipped a message for %s that cannot be parsed: %r", queue, error)
                continue
            if not no_ack:
                message.mailbox = mailbox
                self._unacked[message.delivery_tag] = message
            return message
        return None

    def _message(self, queue: str, value: bytes, deliveries: int | None) -> Received:
        envelope = loads(value)
        properties = envelope["properties"]
        properties["delivery_tag"] = str(next(self._tags))
        route = properties.setdefault("delivery_info", {"exchange": "", "routing_key": queue})
        if deliveries is not None:
            route["redelivered"] = deliveries > 1
            envelope["headers"] = {**(envelope.get("headers") or {}), "x-delivery-count": deliveries}
        return Received(envelope, channel=self)

    def basic_ack(self, delivery_tag: str, multiple: bool = False) -> None:
        if multiple:
            for earlier in [tag for tag in self._unacked if int(tag) < int(delivery_tag)]:
                self.basic_ack(earlier)
        message = self._unacked.pop(delivery_tag, None)
        if message is None or message.delivery is None or self._intake is None:
            return
        if message.decode_error or message.errors:
            self._intake.dead_letter(
                message.delivery, f"it cannot be parsed: {message.decode_error or repr(message.errors[0][1])}"
            )
        else:
            self._intake.finish(message.delivery)

    def basic_reject(self, delivery_tag: str, requeue: bool = False) -> None:
        message = self._unacked.pop(delivery_tag, None)
        if message is None:
            return
        if message.delivery is None or self._intake is None:
            if requeue and message.mailbox is not None:
                message.mailbox.put(dumps(message._raw).encode())
        elif requeue:
            self._intake.requeue(message.delivery)
        elif self._client.cluster.outage_at > message.delivery.since:
            # Celery also rejects a task if it cannot send its retry. After an outage that may be the cause, so requeue the task.
            self._intake.requeue(message.delivery)
        else:
            self._intake.dead_letter(message.delivery, "the worker rejected it, or does not know such a task")

    def basic_recover(self, requeue: bool = False) -> None:
        for delivery_tag in list(self._unacked):
            self.basic_reject(delivery_tag, requeue=True)

    def close(self) -> None:
        """Close the channel. In a forked child this does not touch the consumers and queues, which belong to the parent."""
        if not self.closed and self._process == os.getpid():
            for consumer_tag in list(self._tag_to_queue):
                self.basic_cancel(consumer_tag)
            if self._intake is not None:
                self._intake.close()
            for queue in self._bound_mailboxes & self.connection.passing_queues:
                self.queue_delete(queue)
        self._intake = None
        self._unacked.clear()
        super().close()
