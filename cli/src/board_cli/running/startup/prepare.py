"""Creates and checks the Kafka topics and the cluster before the services start. Each step is idempotent.

"The history" is the topic that tells the producers (outbox relays) from when on each number of partitions applies, so that adding
partitions moves no key; see `partitions`. Periodic jobs are queued through Kafka's share groups (KIP-932); on a cluster without
them, each service has a "classic queue" instead, which is a plain topic.
"""

from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, wait
from contextlib import suppress
from typing import TypeVar

from confluent_kafka import ElectionType, KafkaError, KafkaException, TopicCollection
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    ConfigSource,
    NewPartitions,
    NewTopic,
    ResourceType,
    TopicDescription,
)

from board_cli.deployment import broker_count, kafka_clients
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.files import write_atomically
from board_cli.installation import PROGRAM
from board_cli.running.startup import partition_recovery, partitions
from board_cli.running.startup.preconditions import CLUSTER_FILE
from board_cli.running.startup.steps import POLL_SECONDS, REQUEST_TIMEOUT_SECONDS, Check
from board_cli.services import SERVICES, TOPICS, dead_letter_topics
from board_cli.waiting import StallTimeout, wait_until

PARTITIONS = partitions.DEFAULT
REPLICAS = 3
# Settings of event topics: projections are rebuilt from the whole log, so only a purge may delete events.
RETENTION_SETTINGS = {"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"}
# Apache Kafka acknowledges a record before its fsync, unless the topic has this. A hosted cluster may refuse it.
FSYNC_SETTINGS = {"flush.messages": "1"}
_FSYNC_NEVER = str(2**63 - 1)  # Apache Kafka's default.
# Settings of the classic queues for periodic jobs. A job that has waited for more than a day is obsolete.
JOBS_RETENTION_MS = 24 * 3600 * 1000
CREATE_TIMEOUT_SECONDS = 15
# A cluster that responds gets longer. Overloaded brokers learn of a topic long after their controller has created it.
_SLOW_CLUSTER_TIMEOUT_SECONDS = 120
_RETRY_SECONDS = 0.2

T = TypeVar("T")
_REFUSED_SETTINGS = (KafkaError.POLICY_VIOLATION, KafkaError.INVALID_CONFIG)
_FORBIDDEN = (KafkaError.TOPIC_AUTHORIZATION_FAILED, KafkaError.CLUSTER_AUTHORIZATION_FAILED)
_NOT_READY = (
    *(KafkaError.UNKNOWN_TOPIC_OR_PART, KafkaError.LEADER_NOT_AVAILABLE, KafkaError.NOT_LEADER_FOR_PARTITION),
    *(KafkaError.REQUEST_TIMED_OUT, KafkaError._TIMED_OUT),
)


def create_topics(
    bootstrap_servers: str,
    check: Check,
    warn: Callable[[str], None] = print,
    classic_queues: Sequence[str] | None = None,
    *,
    is_stopped: bool = False,
) -> None:
    """Create missing topics, check the others, and raise their partitions to BOARD_PARTITIONS. Raises CliError if a step fails.

    `is_stopped` promises that no service runs, so new partitions can be used at once. `classic_queues` selects the topics for
    periodic jobs without share groups (default: all); with share groups, a worker creates its own. The topics are described
    first, because Kafka checks the right to create a topic even if it exists.
    """
    admin = AdminClient(kafka_clients.for_producer(bootstrap_servers))
    brokers = 0
    timeout = StallTimeout(CREATE_TIMEOUT_SECONDS, _SLOW_CLUSTER_TIMEOUT_SECONDS)
    for _ in timeout.attempts(_RETRY_SECONDS, check):
        try:
            brokers = len(_wait(admin.describe_cluster(request_timeout=REQUEST_TIMEOUT_SECONDS), check).nodes)
            delay_seconds = 0 if is_stopped else partitions.NOTICE_SECONDS
            count = _settle_partitions(admin, bootstrap_servers, _replicas(brokers), check, warn, delay_seconds=delay_seconds)
            topics = _wanted_topics(brokers, classic_queues, count)
            descriptions = _describe(admin, [topic.topic for topic in topics], check)
            if missing := [topic for topic in topics if topic.topic not in descriptions]:
                _create(admin, missing, check, warn)
                descriptions = _describe(admin, [topic.topic for topic in topics], check)
            if unknown := [topic.topic for topic in topics if topic.topic not in descriptions]:
                why = f"it has accepted {unknown[0]}, but does not list it yet. It may be overloaded; try again"
                timeout.restart()
                continue
            history = [partitions.HISTORY_TOPIC] if count > PARTITIONS else []
            _check_retention(admin, bootstrap_servers, [*TOPICS, *history], check, warn)
            created = {topic.topic for topic in missing}
            _turn_on_fsync(
                admin, [name for name in (*TOPICS, *dead_letter_topics(), *history) if name not in created], check, warn
            )
            break
        except KafkaException as error:
            why = error.args[0].str()
            if brokers and error.args[0].code() in _NOT_READY:
                timeout.restart()
    else:
        raise CliError(f"the topics could not be created on the broker at {bootstrap_servers}: {why}")
    events = [descriptions[name] for name in TOPICS if name in descriptions]
    if count > partitions.configured():
        warn(f"the topics keep their {count} partitions, because {partitions.VARIABLE} can only raise the number")
    elif count > PARTITIONS:
        warn(f"each event topic has {count} partitions")
    unreplicated = [topic.name for topic in events if any(len(partition.replicas) == 1 for partition in topic.partitions)]
    if brokers > 1 and unreplicated:
        warn(
            f"warning: topics with one replica on a cluster of {brokers} brokers: {', '.join(unreplicated)}. One lost disk loses "
            "the board's history; add replicas with kafka-reassign-partitions.sh"
        )


def _replicas(brokers: int) -> int:
    """Return the replication factor: 3 (Apache Kafka's default is only 1), or with fewer brokers -1, the broker's default."""
    return REPLICAS if brokers >= REPLICAS else -1


def _wanted_topics(brokers: int, queues: Sequence[str] | None = None, count: int = PARTITIONS) -> list[NewTopic]:
    replicas = _replicas(brokers)
    counts = dict.fromkeys(TOPICS, count) | dict.fromkeys(dead_letter_topics(), PARTITIONS)
    events = [NewTopic(name, number, replicas, config=RETENTION_SETTINGS | FSYNC_SETTINGS) for name, number in counts.items()]
    if queues is None:
        queues = [service.jobs_topic for service in SERVICES.values() if service.jobs]
    return events + [NewTopic(name, 1, replicas, config={"retention.ms": str(JOBS_RETENTION_MS)}) for name in queues]


def _describe(admin: AdminClient, names: list[str], check: Check) -> dict[str, TopicDescription]:
    """Describe the topics that exist. Raises CliError if the board may not use one, and KafkaException for any other error."""
    descriptions = {}
    for name, future in admin.describe_topics(TopicCollection(names), request_timeout=REQUEST_TIMEOUT_SECONDS).items():
        try:
            descriptions[name] = _wait(future, check)
        except KafkaException as error:
            if error.args[0].code() in _FORBIDDEN:
                raise CliError(f"the board may not use the topic {name}; grant it DESCRIBE, READ and WRITE") from error
            if error.args[0].code() != KafkaError.UNKNOWN_TOPIC_OR_PART:
                raise
    return descriptions


def _create(admin: AdminClient, topics: list[NewTopic], check: Check, warn: Callable[[str], None]) -> None:
    """Create the topics. Raises CliError if the board may not, and KafkaException for any other error."""
    futures = admin.create_topics(topics, request_timeout=REQUEST_TIMEOUT_SECONDS)
    forbidden = []
    for topic in topics:
        try:
            _wait(futures[topic.topic], check)
        except KafkaException as error:
            config = topic.config or {}
            if error.args[0].code() in _FORBIDDEN:
                settings = " ".join(f"--config {name}={value}" for name, value in config.items())
                forbidden.append(f"--topic {topic.topic} --partitions {topic.num_partitions} {settings}")
            elif error.args[0].code() in _REFUSED_SETTINGS and FSYNC_SETTINGS.items() <= config.items():
                topic.config = {name: value for name, value in config.items() if name not in FSYNC_SETTINGS}
                _create(admin, [topic], check, warn)
                warn(f"warning: {topic.topic} lacks flush.messages=1, so a power cut may lose events: {error.args[0].str()}")
            elif error.args[0].code() != KafkaError.TOPIC_ALREADY_EXISTS:
                raise
    if forbidden:
        remedy = "the board may not create its missing topics; grant it CREATE, or run kafka-topics.sh --create with each of"
        raise CliError("\n    ".join([remedy, *forbidden]))


def _partition_count(descriptions: Mapping[str, TopicDescription], bootstrap_servers: str) -> int:
    """Return how many partitions the event topics should have. Raises CliError if one has fewer than any board."""
    counts = {name: len(descriptions[name].partitions) for name in TOPICS if name in descriptions}
    for name, count in counts.items():
        if count < PARTITIONS:
            raise CliError(
                f"{name} on the broker at {bootstrap_servers} needs {PARTITIONS} partitions, and has {count}. "
                f"Fix it with\n    {_alter_command(bootstrap_servers, name, PARTITIONS)}"
            )
    return max([partitions.configured(), *counts.values()])


def _alter_command(bootstrap_servers: str, topic: str, count: int) -> str:
    return f"kafka-topics.sh --bootstrap-server {bootstrap_servers} --alter --topic {topic} --partitions {count}"


def _raise_partitions(admin: AdminClient, bootstrap_servers: str, names: Sequence[str], count: int, check: Check) -> None:
    """Give the topics `count` partitions. Raises CliError if the board may not, and KafkaException for any other error."""
    futures = admin.create_partitions([NewPartitions(name, count) for name in names], request_timeout=REQUEST_TIMEOUT_SECONDS)
    try:
        for future in futures.values():
            _wait(future, check)
    except KafkaException as error:
        if error.args[0].code() not in _FORBIDDEN:
            raise
        commands = [_alter_command(bootstrap_servers, name, count) for name in names]
        raise CliError("\n    ".join(["the board may not add partitions; grant it ALTER, or run", *commands])) from error


def _settle_partitions(
    admin: AdminClient, bootstrap_servers: str, replicas: int, check: Check, warn: Callable[[str], None], *, delay_seconds: float
) -> int:
    """Bring the existing event topics and the history to one number of partitions, and return it.

    The relays use new partitions only when the history names them, so an interrupted call does no harm, and the next finishes it.
    Raises CliError if the history is lost.
    """
    descriptions = _describe(admin, list(TOPICS), check)
    count = _partition_count(descriptions, bootstrap_servers)
    counts = {name: len(topic.partitions) for name, topic in descriptions.items()}
    # Unlike describing, listing does not fail on a forbidden topic, so a board with the default number needs no ACL for it.
    has_history_topic = partitions.HISTORY_TOPIC in admin.list_topics(timeout=REQUEST_TIMEOUT_SECONDS).topics
    history = partitions.read(bootstrap_servers) if has_history_topic else partitions.History()
    if not history.explains(counts.values()):
        periods = _recover_history(bootstrap_servers, counts, warn)
    else:  # A history that has lost its beginning passes only with the default number, so one period restores it.
        periods = () if history.has_beginning else (partitions.Period(0, PARTITIONS),)
    if not has_history_topic and count > PARTITIONS:
        _create(admin, [NewTopic(partitions.HISTORY_TOPIC, 1, replicas, config=RETENTION_SETTINGS | FSYNC_SETTINGS)], check, warn)
    # Rewrite a damaged history. Its first period starts at time 0, which makes readers discard all earlier records.
    for period in periods:
        partitions.append(bootstrap_servers, period._asdict())
    recorded_count = periods[-1].partitions if periods else history.recorded
    count = max(count, recorded_count)
    if count > recorded_count:  # Announce first: topics with more partitions than announced would look like a lost history.
        partitions.announce(bootstrap_servers, count)
    if small_topics := [name for name in counts if counts[name] < count]:
        _raise_partitions(admin, bootstrap_servers, small_topics, count, check)
    if count > recorded_count:
        # Without existing topics no key has a partition yet, so the number applies to all ids (None), even those of a backup.
        partitions.record(bootstrap_servers, count, delay_seconds if descriptions else None)
    return count


def _recover_history(
    bootstrap_servers: str, counts: Mapping[str, int], warn: Callable[[str], None]
) -> tuple[partitions.Period, ...]:
    """Return the periods that fit the events. Raises CliError if there are events and the operator has not asked for that."""
    ranges = partition_recovery.offsets(bootstrap_servers, counts)
    has_records = any(offsets.stop for offsets in ranges.values())  # An end offset of 0 means an unused partition.
    if has_records and not partitions.is_recovery_wanted():
        raise CliError(partitions.LOST)
    best = partition_recovery.reconstruct(partition_recovery.placed_keys(bootstrap_servers, ranges), counts)
    if has_records:
        misplaced = f"{best.misplaced} keys have events in another partition; run {PROGRAM} republish"
        warn(f"{partitions.HISTORY_TOPIC} is reconstructed from the events: {misplaced if best.misplaced else 'no key moves'}")
    return best.periods


def _check_retention(
    admin: AdminClient, bootstrap_servers: str, topics: Sequence[str], check: Check, warn: Callable[[str], None]
) -> None:
    """Check the event topics' retention, without changing it. Raises CliError if one loses old events, or KafkaException."""
    resources = [ConfigResource(ResourceType.TOPIC, topic) for topic in topics]
    for resource, future in admin.describe_configs(resources, request_timeout=REQUEST_TIMEOUT_SECONDS).items():
        try:
            config = _wait(future, check)
        except KafkaException as error:
            if error.args[0].code() not in _FORBIDDEN:
                raise
            warn(f"warning: the board may not read the settings of {resource.name}; make sure that it has retention.ms=-1")
            continue
        for name, value in RETENTION_SETTINGS.items():
            if config[name].value != value:
                raise CliError(
                    f"{resource.name} on the broker at {bootstrap_servers} has {name}={config[name].value} and loses old events, "
                    f"but the board's pages are built from all of them. Fix it with\n    kafka-configs.sh --bootstrap-server "
                    f"{bootstrap_servers} --alter --entity-type topics --entity-name {resource.name} --add-config {name}={value}"
                )


def _turn_on_fsync(admin: AdminClient, topics: Sequence[str], check: Check, warn: Callable[[str], None]) -> None:
    """Give FSYNC_SETTINGS to the topics that have Apache Kafka's default, or warn. A topic's own value is somebody's choice."""
    resources = [ConfigResource(ResourceType.TOPIC, topic) for topic in topics]
    settings = [ConfigEntry(*setting, incremental_operation=AlterConfigOpType.SET) for setting in FSYNC_SETTINGS.items()]
    futures = admin.describe_configs(resources, request_timeout=REQUEST_TIMEOUT_SECONDS) if resources else {}
    changes = []
    for resource, future in futures.items():
        with suppress(KafkaException):  # The right to read settings is optional, and `_check_retention` has warned of its lack.
            entry = _wait(future, check).get("flush.messages")
            if entry and entry.value == _FSYNC_NEVER and ConfigSource(entry.source) != ConfigSource.DYNAMIC_TOPIC_CONFIG:
                changes.append(ConfigResource(ResourceType.TOPIC, resource.name, incremental_configs=settings))
    futures = admin.incremental_alter_configs(changes, request_timeout=REQUEST_TIMEOUT_SECONDS) if changes else {}
    refused, why = [], ""
    for resource, future in futures.items():
        try:
            _wait(future, check)
        except KafkaException as error:
            refused.append(resource.name)
            why = error.args[0].str()
    if refused:
        warn(f"warning: a power cut may lose events, because {', '.join(refused)} could not get flush.messages=1: {why}")


def check_cluster(layout: Layout) -> None:
    """Check that the brokers, once they listen, are the data directory's original cluster: stored offsets fit no other.

    Any cluster is accepted if it is about to be refilled from the databases (a republish). Raises CliError on a mismatch.
    """
    admin = AdminClient(kafka_clients.for_producer(layout.bootstrap_servers))
    try:
        cluster_id = str(admin.describe_cluster(request_timeout=REQUEST_TIMEOUT_SECONDS).result().cluster_id)
    except KafkaException as error:
        raise CliError(f"the broker at {layout.bootstrap_servers} does not answer: {error.args[0].str()}") from error
    path = layout.data / CLUSTER_FILE
    if not path.exists() or layout.paths.republish_marker.exists():
        write_atomically(path, cluster_id + "\n")
    stored_id = path.read_text().strip()
    if stored_id != cluster_id:
        raise CliError(
            f"the data in {layout.data} belongs to the cluster {stored_id}, the broker at {layout.bootstrap_servers} is of the "
            f"cluster {cluster_id}; use another data directory with --data DIR. If that cluster is lost for good, "
            f"create the empty file {layout.paths.republish_marker}: the next start fills this one from the databases"
        )
    if not layout.external_broker and layout.brokers == 1 and not (layout.data / broker_count.SINGLE_FILE).exists():
        write_atomically(layout.data / broker_count.SINGLE_FILE, "")
    if not layout.external_broker and not layout.paths.cluster_id_file.exists():
        # With this file, a single broker that loses its directory comes back with the same cluster id, as three brokers do.
        write_atomically(layout.paths.cluster_id_file, cluster_id + "\n")


def spread_leaders(layout: Layout, check: Check) -> None:
    """Elect the preferred leaders, because after a start the fastest broker leads nearly every partition."""
    if len(layout.broker_ids) > 1:
        admin = AdminClient(kafka_clients.for_producer(layout.bootstrap_servers))
        # Failure is harmless: the controller does this within five minutes. Passing `request_timeout` here raises a SystemError.
        wait_until(admin.elect_leaders(ElectionType.PREFERRED).done, REQUEST_TIMEOUT_SECONDS, POLL_SECONDS, check)


def _wait(future: "Future[T]", check: Check) -> T:
    while not wait([future], POLL_SECONDS).done:
        check()
    return future.result()
