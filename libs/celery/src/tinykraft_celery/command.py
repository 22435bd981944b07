"""The command `tinykraft-celery`, which creates queues, counts their tasks, and lists, requeues or discards dead letters."""

import argparse
import sys
from collections.abc import Mapping, Sequence
from typing import Any

from tinykraft_wire import __version__

from tinykraft_celery.admin import Counts, Queue, create_topic
from tinykraft_celery.cluster import Cluster
from tinykraft_celery.errors import Refused, TransportError
from tinykraft_celery.loop import log
from tinykraft_celery.options import Options
from tinykraft_celery.topics import Topic, bindings_topic, exchange_topic, revocations_topic

# The exchanges of remote control, its replies, events, and `rpc://` results.
CELERY_EXCHANGES = ("celery.pidbox", "reply.celery.pidbox", "celeryev", "")


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="tinykraft-celery", description="Looks after the queues of Celery on Kafka.")
    parser.add_argument("--version", action="version", version=__version__)
    parser.add_argument("url", help="Celery's broker URL, such as tinykraft://localhost:9092")
    commands = parser.add_subparsers(dest="command", required=True)
    create = commands.add_parser("create", help="make topics and group settings, and raise size limits")
    create.add_argument("--priorities", action="store_true", help="also those for tasks with a priority")
    status = commands.add_parser("status", help="count the waiting, held, delayed, retried and dead tasks")
    dead = commands.add_parser("dead", help="list the dead tasks")
    for command in (create, status, dead):
        command.add_argument("queues", nargs="*", default=["celery"], metavar="QUEUE", help="default: celery")
    for name, text in (("requeue", "put dead tasks back in their queue"), ("discard", "delete dead tasks")):
        command = commands.add_parser(name, help=text)
        command.add_argument("queues", nargs=1, metavar="QUEUE")
        command.add_argument("ids", nargs="*", metavar="ID", help="as `dead` lists them")
        command.add_argument("--all", action="store_true", help="every dead task of the queue")
    return parser


def main(arguments: Sequence[str] | None = None, transport_options: Mapping[str, Any] | None = None) -> int:
    parser = _parser()
    args = parser.parse_args(arguments)
    if args.command in ("requeue", "discard") and args.all == bool(args.ids):  # exactly one of the two is required
        parser.error("name the ids of tasks, or --all")
    try:
        cluster = Cluster(Options.parse(args.url, transport_options))
        try:
            cluster.metadata()  # a wrong address is refused at once
            _run(cluster, args)
        finally:
            cluster.close()
    except TransportError as error:
        print(f"tinykraft-celery: {error}", file=sys.stderr)
        return 1
    return 0


def _create_optional(cluster: Cluster, topic: Topic, consequence: str) -> None:
    """Create a topic that queues can do without. If ACLs deny it, log `consequence` as a warning."""
    try:
        create_topic(cluster, topic)
    except Refused as error:
        log.warning("%s: %s", consequence, error)


def _run(cluster: Cluster, args: argparse.Namespace) -> None:
    if args.command == "create":
        for exchange in CELERY_EXCHANGES:
            create_topic(cluster, exchange_topic(cluster.options, exchange))
        if cluster.options.bindings:
            _create_optional(cluster, bindings_topic(cluster.options), "Bindings will not be shared")
        revoked = revocations_topic(cluster.options, "celery.pidbox")  # Stores the ids of revoked tasks for later workers.
        _create_optional(cluster, revoked, "Revocations will reach only the workers that are running")
    for queue in (Queue(cluster, name) for name in args.queues):
        if args.command == "create":
            queue.create(priorities=args.priorities)
            print(f"{queue.name}: ready, in topic and group {cluster.place(queue.topics.waiting[0]).name}")
        elif not queue.exists():
            raise Refused(f"there is no queue {queue.name!r} in namespace {cluster.options.namespace}")
        elif args.command == "status":
            print(f"{queue.name}: " + ", ".join(f"{n} {name}" for name, n in zip(Counts._fields, queue.counts(), strict=True)))
        elif args.command == "dead":
            for task in queue.dead():
                columns = (task.id, f"{task.died_at:%Y-%m-%d %H:%M:%S} UTC", task.task or "-", task.reason)
                print("  ".join(text if text.isprintable() else repr(text) for text in columns))
        else:
            if unknown := set(args.ids) - {task.id for task in queue.dead()}:
                raise Refused(f"queue {queue.name!r} has no dead task {', '.join(sorted(unknown))}; nothing was changed")
            count = (queue.requeue if args.command == "requeue" else queue.discard)(args.ids or None)
            print(f"{queue.name}: {count} {'requeued' if args.command == 'requeue' else 'discarded'}")
