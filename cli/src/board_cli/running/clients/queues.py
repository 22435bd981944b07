"""Names the topics, groups and ACLs of the board's Celery queues, and checks whether the Kafka cluster can host such queues.

A queue needs a share group (KIP-932); without one, periodic jobs use a "classic" topic. Names match `servicekit.tasks.queues`.
"""

from tinykraft_wire.client.client_file import ClientFile
from tinykraft_wire.client.exchange import ConnectionFailed
from tinykraft_wire.client.offers import offers_share_groups
from tinykraft_wire.client.rights import Right, missing_rights
from tinykraft_wire.protocol.acls import AclOperation, ResourceType

from board_cli.deployment import kafka_clients
from board_cli.errors import CliError
from board_cli.services import SERVICES

NAMESPACE = "board"
ASK_SECONDS = 5.0
_READ_WRITE = (AclOperation.READ, AclOperation.WRITE)


def url(bootstrap_servers: str) -> str:
    return f"tinykraft://{bootstrap_servers}/{NAMESPACE}"


def group(queue: str) -> str:
    return f"{NAMESPACE}.queue.{queue}"


def topics(queue: str) -> list[str]:
    """Return the queue's topics for ready tasks, delayed tasks and dead letters."""
    return [f"{NAMESPACE}.{kind}.{queue}" for kind in ("queue", "delayed", "dead")]


def rights_to_use(queue: str) -> list[Right]:
    on_topics = [Right(operation, ResourceType.TOPIC, name) for name in topics(queue) for operation in _READ_WRITE]
    return [*on_topics, Right(AclOperation.READ, ResourceType.GROUP, group(queue))]


def rights_to_create(queue: str) -> list[Right]:
    """Return the rights that a worker needs to create and configure the topics and the group, and to delete finished tasks."""
    operations = (AclOperation.DESCRIBE_CONFIGS, AclOperation.ALTER_CONFIGS)
    on_group = [Right(operation, ResourceType.GROUP, group(queue)) for operation in operations]
    on_topics = [
        Right(operation, ResourceType.TOPIC, name) for name in topics(queue) for operation in (AclOperation.CREATE, *operations)
    ]
    return [*on_topics, *on_group, Right(AclOperation.DELETE, ResourceType.TOPIC, topics(queue)[0])]


def classic_topics(bootstrap_servers: str) -> list[str]:
    """Return the topics for the periodic jobs that cannot use share groups, or for all jobs if that is unknown."""
    names = [service.jobs_topic for service in SERVICES.values() if service.jobs]
    return [name for name in names if not is_usable(bootstrap_servers, name)]


def is_usable(bootstrap_servers: str, queue: str) -> bool:
    """Return whether the cluster has share groups, and lets the board use this queue."""
    try:
        file, security = kafka_clients.file_of(bootstrap_servers), kafka_clients.security(bootstrap_servers)
        if not offers_share_groups(bootstrap_servers, security, ASK_SECONDS):
            return False
        if file.properties and not _can_create(bootstrap_servers, file, queue):  # A cluster with logins needs properties.
            return False
        return not missing_rights(bootstrap_servers, security, rights_to_use(queue))
    except (CliError, ConnectionFailed):
        return False


def _can_create(bootstrap_servers: str, file: ClientFile, queue: str) -> bool:
    # Imported late: it loads kombu, which would stay in the memory of the long-running `./board up`.
    from tinykraft_celery import admin, errors, options  # noqa: PLC0415

    try:
        return admin.can_create(options.Options.parse(url(bootstrap_servers), {"client_file": file}), queue)
    except errors.TransportError:
        return False
