"""Creates the `playground` topics, on which drills (failure experiments) try what would harm the board's own topics.

The first drill that needs a topic creates it. Records are kept for a day, except in the topics of the Celery queue.
"""

from board_lessons.drill import ORDERS, PLAYGROUND, SINGLE, STRICT, TASKS_QUEUE
from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient, NewTopic
from tinykraft_celery.options import Options
from tinykraft_celery.topics import QueueTopics

from board_cli.deployment import kafka_clients
from board_cli.deployment.membership import BROKERS
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.startup.prepare import PARTITIONS
from board_cli.waiting import attempts

NAME = PLAYGROUND
# SINGLE has one replica, STRICT needs all three in sync, ORDERS is for transactions; the rest are the Celery queue's topics.
TOPICS = (NAME, SINGLE, STRICT, ORDERS, *(topic.name for topic in QueueTopics.of(Options((), NAME), TASKS_QUEUE).always))
RETENTION_MS = 24 * 3600 * 1000
TIMEOUT_SECONDS = 20.0
POLL_SECONDS = 0.1


def ensure(bootstrap_servers: str, replicas: int) -> str:
    """Create and return SINGLE if `replicas` is 1, else NAME with the brokers' default replication (-1). Raises CliError."""
    name, factor = (SINGLE, 1) if replicas == 1 else (NAME, -1)
    return _create(bootstrap_servers, name, PARTITIONS, factor, {})


def ensure_strict(bootstrap_servers: str) -> str:
    """Create the topic whose min.insync.replicas needs all three brokers, and return its name. Raises CliError."""
    return _create(bootstrap_servers, STRICT, 1, BROKERS, {"min.insync.replicas": str(BROKERS)})


def ensure_orders(bootstrap_servers: str) -> str:
    """Return the name of the topic with one partition for transactions. Raises CliError if it cannot be created."""
    return _create(bootstrap_servers, ORDERS, 1, -1, {})


def _create(bootstrap_servers: str, name: str, partitions: int, factor: int, settings: dict[str, str]) -> str:
    admin = AdminClient(kafka_clients.for_producer(bootstrap_servers))
    topic = NewTopic(name, partitions, replication_factor=factor, config={"retention.ms": str(RETENTION_MS), **settings})
    try:
        try:
            admin.create_topics([topic], request_timeout=TIMEOUT_SECONDS)[name].result()
        except KafkaException as error:
            if error.args[0].code() != KafkaError.TOPIC_ALREADY_EXISTS:
                raise
        _wait_for_leaders(admin, name)
    except KafkaException as error:
        raise CliError(f"the topic {name} could not be created: {error.args[0].str()}") from error
    return name


def _wait_for_leaders(admin: AdminClient, name: str) -> None:
    for _ in attempts(TIMEOUT_SECONDS, POLL_SECONDS):
        partitions = admin.list_topics(name, timeout=TIMEOUT_SECONDS).topics[name].partitions.values()
        if partitions and all(partition.leader >= 0 for partition in partitions):
            return
    raise CliError(f"some partitions of {name} have no leader after {TIMEOUT_SECONDS:.0f} s; see {PROGRAM} status")
