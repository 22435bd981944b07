"""The shell commands that do the same as the console's actions, under `./board up` or Docker Compose."""

import shlex
from datetime import UTC, datetime

from board_lessons.actions import LOAD_OPTIONS
from django.conf import settings
from tinykraft_cluster.values import SHARE, Group

from board_web.base.deployment import board_command
from board_web.kafka.learn.kafka_writes import OFFSET


def stop_worker(service: str) -> str:
    command = "docker compose stop" if settings.COMPOSE_BROKERS else board_command("stop")
    return f"{command} {service}-worker"


def start_worker(service: str) -> str:
    command = "docker compose restart" if settings.COMPOSE_BROKERS else board_command("restart")
    return f"{command} {service}-worker"


def manage(service: str, name: str) -> str:
    return f"{board_command('manage')} {service} {name}"


def traffic() -> str:
    return f"{board_command('load')} {shlex.join(LOAD_OPTIONS)}"


def reset(group: str, to: str, offset: int | None, scope: str = "", time: datetime | None = None) -> str:
    partitions = ["--topic", scope] if scope else ["--all-topics"]
    target = [f"--to-{to}"]
    if to == OFFSET:
        target.append(str(offset))
    elif time is not None:
        target.append(time.astimezone(UTC).isoformat(timespec="milliseconds"))
    return _tool("consumer-groups", "--group", group, "--reset-offsets", *partitions, *target, "--execute")


def delete(group: Group, topic: str) -> str:
    tool = "share-groups" if group.type == SHARE else "consumer-groups"
    action = ["--delete-offsets", "--topic", topic] if topic else ["--delete"]
    return _tool(tool, "--group", group.group_id, *action)


def send(topic: str, key: str, value: str) -> str:
    line = " ".join(value.splitlines())  # The tool would send each line as a record.
    producer = _tool("console-producer", "--topic", topic)
    if not key:
        return rf"printf '%s\n' {shlex.quote(line)} | {producer}"
    return rf"printf '%s\t%s\n' {shlex.join([key, line])} | {producer} --reader-property parse.key=true"


def _tool(name: str, *options: str) -> str:
    in_compose = f"docker compose run --rm -T kafka kafka-{name}.sh"
    program = in_compose if settings.COMPOSE_BROKERS else f"{board_command()} broker {name}"
    broker = settings.KAFKA_BOOTSTRAP_SERVERS.partition(",")[0]
    return f"{program} --bootstrap-server {broker} {shlex.join(options)}"
