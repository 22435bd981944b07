"""Every setting as data: name, type, default, bounds, meaning, and the topic setting for which it is the default.

Names and defaults are those of Apache Kafka 4.3 (``KafkaConfig``, ``LogConfig``, ``GroupCoordinatorConfig``). Kafka's settings
that this broker lacks are in `later.LATER`. In a `Setting`, `dynamic` means changeable at run time, `coarser` names the fallback
in a larger unit, `when_negative` replaces a negative value, and `without_effect` says why the setting is accepted but unused.
"""

from typing import Any

from tinykraft.config.group_definitions import GROUP_COORDINATOR_SETTINGS
from tinykraft.config.later import LATER
from tinykraft.config.security import SECURITY_SETTINGS, SecurityProtocol
from tinykraft.config.setting import ConfigError, Setting, nearest

LONG_MAX = 2**63 - 1
INT_MAX = 2**31 - 1
MINUTE_MS = 60_000
HOUR_MS = 60 * MINUTE_MS
DAY_MS = 24 * HOUR_MS
ONLY_TIERED = "as in Kafka, it applies only to tiered storage"
CORDONED_LOG_DIRS = "cordoned.log.dirs"
RACK_AWARE_SELECTOR = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
# Internal settings of Kafka, with which tests shorten a wait. DescribeConfigs shows them only where they are given.
TEST_SETTINGS = {
    setting.name: setting
    for setting in (
        Setting("producer.id.expiration.check.interval.ms", "int", 600_000, "Interval of checks for expired producers.", low=1),
        Setting("log.initial.task.delay.ms", "long", 30_000, "If given, when retention and checkpoints first run.", low=0),
        Setting("internal.metadata.delete.delay.millis", "long", 60_000, "file.delete.delay.ms of the metadata log.", low=0),
    )
}


# Apache Kafka's default, with which a record is acknowledged before it is fsynced.
WITHOUT_FSYNC = {"log.flush.interval.messages": str(LONG_MAX)}

BROKER_SETTINGS = (
    Setting("node.id", "int", -1, "The id of this node within the cluster.", low=0),
    Setting("broker.rack", "string", "", "The rack of this broker."),
    Setting("process.roles", "list", ("broker", "controller"), "The roles of this process.", choices=("broker", "controller")),
    Setting("listeners", "list", ("PLAINTEXT://:9092", "CONTROLLER://:9093"), "Where to listen: NAME://host:port."),
    Setting("advertised.listeners", "list", (), "The addresses that clients connect to; default: listeners."),
    Setting(
        "listener.security.protocol.map",
        "list",
        (),
        "NAME:PROTOCOL, with PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL.",
        skips_empty=True,
    ),
    Setting("inter.broker.listener.name", "string", "", "The listener other brokers use."),
    Setting(
        "security.inter.broker.protocol",
        "string",
        "PLAINTEXT",
        "The protocol between brokers; it chooses their listener when inter.broker.listener.name does not.",
        choices=tuple(protocol.value for protocol in SecurityProtocol),
    ),
    Setting("controller.listener.names", "list", ("CONTROLLER",), "The listeners of the controller."),
    Setting("controller.quorum.voters", "list", (), "id@host:port of every voter."),
    Setting(
        "controller.quorum.election.timeout.ms",
        "int",
        1000,
        "Minimum time without a leader before a voter starts an election.",
        low=1,
    ),
    Setting(
        "controller.quorum.fetch.timeout.ms",
        "int",
        2000,
        "How long a voter waits for its leader before an election.",
        low=1,
    ),
    Setting(
        "controller.quorum.election.backoff.max.ms",
        "int",
        1000,
        "Maximum pause between a lost election and the next.",
        low=0,
    ),
    Setting("controller.quorum.request.timeout.ms", "int", 2000, "Maximum wait for a response from another voter.", low=1),
    Setting("controller.quorum.retry.backoff.ms", "int", 20, "Pause before a failed request to another voter is retried.", low=0),
    Setting(
        "controller.quorum.append.linger.ms",
        "int",
        25,
        "How long records wait for others before they are written.",
        low=0,
        without_effect="records are written at once; those that arrive during an fsync share the next one",
    ),
    Setting("metadata.log.dir", "string", "", "The directory of the metadata log; on a broker, that of all data."),
    Setting("metadata.log.segment.bytes", "int", 2**30, "Size of a segment of the metadata log.", low=8 * 2**20),
    Setting("metadata.log.segment.ms", "long", 7 * DAY_MS, "Age at which a segment of the metadata log is closed.", low=1),
    Setting(
        "metadata.max.retention.bytes",
        "long",
        100 * 2**20,
        "Size limit of metadata log and snapshots; -1 for none.",
        low=-1,
        when_negative=-1,
    ),
    Setting(
        "metadata.max.retention.ms",
        "long",
        7 * DAY_MS,
        "Age at which a metadata snapshot is deleted, -1: never.",
        low=-1,
        when_negative=-1,
    ),
    Setting(
        "metadata.log.max.record.bytes.between.snapshots",
        "long",
        20 * 2**20,
        "Bytes of new metadata records that trigger a snapshot.",
        low=1,
    ),
    Setting(
        "metadata.log.max.snapshot.interval.ms",
        "long",
        HOUR_MS,
        "Age of records that triggers a snapshot; 0: never.",
        low=0,
    ),
    Setting(
        "metadata.max.idle.interval.ms",
        "int",
        500,
        "Interval between the no-op records of an idle controller; 0 for none.",
        low=0,
    ),
    Setting("controller.quorum.bootstrap.servers", "list", (), "The endpoints of a quorum with dynamic voters."),
    Setting("controller.quorum.auto.join.enable", "boolean", False, "Whether this controller adds itself to a dynamic quorum."),
    Setting("log.dirs", "list", (), "The directory of all data; one for now."),
    # This default is Kafka's. The commands never use it, but a directory of the user (`cli.commands.node.data_directory`).
    Setting("log.dir", "string", "/tmp/kafka-logs", "The data directory when log.dirs is not set."),  # noqa: S108
    Setting("num.partitions", "int", 1, "Default number of partitions of a topic.", low=1),
    Setting("default.replication.factor", "int", 1, "Default number of replicas of a partition.", low=1),
    Setting("auto.create.topics.enable", "boolean", True, "Create a topic when a client first requests it."),
    Setting("delete.topic.enable", "boolean", True, "Allow the deletion of topics."),
    Setting(
        "min.insync.replicas",
        "int",
        1,
        "Minimum number of in-sync replicas for a write with acks=all.",
        low=1,
        topic="min.insync.replicas",
        dynamic=True,
    ),
    Setting("message.max.bytes", "int", 1048588, "The largest record batch.", low=0, topic="max.message.bytes", dynamic=True),
    Setting("log.segment.bytes", "int", 2**30, "Size of a segment.", low=1024 * 1024, topic="segment.bytes", dynamic=True),
    Setting(
        "log.roll.ms",
        "long",
        None,
        "Age at which a segment is closed; default: log.roll.hours.",
        low=1,
        topic="segment.ms",
        dynamic=True,
        coarser="log.roll.hours",
    ),
    Setting("log.roll.hours", "int", 168, "Age in hours at which a segment is closed.", low=1, unit_ms=HOUR_MS),
    Setting(
        "log.roll.jitter.ms",
        "long",
        None,
        "Up to how much earlier a segment is closed, so that not all are at once; default: log.roll.jitter.hours.",
        low=0,
        topic="segment.jitter.ms",
        dynamic=True,
        coarser="log.roll.jitter.hours",
    ),
    Setting("log.roll.jitter.hours", "int", 0, "Up to how many hours earlier a segment is closed.", low=0, unit_ms=HOUR_MS),
    Setting(
        "log.retention.ms",
        "long",
        None,
        "Age at which a segment is deleted, -1 for never; default: log.retention.minutes or .hours.",
        low=-1,
        when_negative=-1,
        topic="retention.ms",
        dynamic=True,
        coarser="log.retention.minutes",
    ),
    Setting(
        "log.retention.minutes",
        "int",
        None,
        "Age in minutes at which a segment is deleted, -1 for never; default: log.retention.hours.",
        low=-1,
        when_negative=-1,
        coarser="log.retention.hours",
        unit_ms=MINUTE_MS,
    ),
    Setting(
        "log.retention.hours",
        "int",
        168,
        "Age in hours at which a segment is deleted, -1: never.",
        low=-1,
        when_negative=-1,
        unit_ms=HOUR_MS,
    ),
    Setting(
        "log.retention.bytes",
        "long",
        -1,
        "Size beyond which a partition's oldest segments are deleted; -1 for no limit.",
        topic="retention.bytes",
        dynamic=True,
    ),
    Setting("log.retention.check.interval.ms", "long", 300_000, "Interval between checks for segments to delete.", low=1),
    Setting(
        "log.index.interval.bytes", "int", 4096, "Bytes between index entries.", low=0, topic="index.interval.bytes", dynamic=True
    ),
    Setting("log.index.size.max.bytes", "int", 10 * 2**20, "Size of an index.", low=4, topic="segment.index.bytes", dynamic=True),
    Setting(
        "log.segment.delete.delay.ms",
        "long",
        60_000,
        "Delay before the files of deleted segments are removed.",
        low=0,
        topic="file.delete.delay.ms",
        dynamic=True,
    ),
    Setting(
        "log.cleanup.policy",
        "list",
        ("delete",),
        "What becomes of old records: delete removes old segments, compact keeps the newest record of each key.",
        choices=("delete", "compact"),
        topic="cleanup.policy",
        dynamic=True,
    ),
    Setting(
        "log.cleaner.backoff.ms", "long", 15_000, "How often logs are looked for that are to be compacted.", low=0, dynamic=True
    ),
    Setting(
        "log.cleaner.min.cleanable.ratio",
        "double",
        0.5,
        "The part of a log that must be new before it is compacted.",
        high=1,
        topic="min.cleanable.dirty.ratio",
        dynamic=True,
    ),
    Setting(
        "log.cleaner.delete.retention.ms",
        "long",
        DAY_MS,
        "How long compaction keeps a tombstone after it has removed what that replaces.",
        low=0,
        topic="delete.retention.ms",
        dynamic=True,
    ),
    Setting(
        "log.cleaner.min.compaction.lag.ms",
        "long",
        0,
        "How long a record is not compacted.",
        low=0,
        topic="min.compaction.lag.ms",
        dynamic=True,
    ),
    Setting(
        "log.cleaner.max.compaction.lag.ms",
        "long",
        LONG_MAX,
        "How long a record may wait for compaction, however small the new part of the log is.",
        low=1,
        topic="max.compaction.lag.ms",
        dynamic=True,
    ),
    Setting(
        "log.message.timestamp.type",
        "string",
        "CreateTime",
        "Whether a record's timestamp is set by the producer or by the broker.",
        choices=("CreateTime", "LogAppendTime"),
        topic="message.timestamp.type",
        dynamic=True,
    ),
    Setting(
        "log.message.timestamp.before.max.ms",
        "long",
        LONG_MAX,
        "How far a timestamp may lie in the past.",
        low=0,
        topic="message.timestamp.before.max.ms",
        dynamic=True,
    ),
    Setting(
        "log.message.timestamp.after.max.ms",
        "long",
        HOUR_MS,
        "How far a timestamp may lie in the future.",
        low=0,
        topic="message.timestamp.after.max.ms",
        dynamic=True,
    ),
    Setting(
        "compression.type",
        "string",
        "producer",
        "The codec of stored batches; producer keeps the one that they arrive with.",
        choices=("producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"),
        topic="compression.type",
        dynamic=True,
    ),
    Setting(
        "compression.gzip.level",
        "int",
        -1,
        "The level at which batches are converted to gzip; -1 for the codec's default.",
        choices=("-1", *"123456789"),
        topic="compression.gzip.level",
        dynamic=True,
    ),
    Setting(
        "compression.lz4.level",
        "int",
        9,
        "The level at which batches are converted to lz4.",
        low=1,
        high=17,
        topic="compression.lz4.level",
        dynamic=True,
    ),
    Setting(
        "compression.zstd.level",
        "int",
        3,
        "The level at which batches are converted to zstd; 20 to 22 compress as 19 does.",
        low=-131072,
        high=22,
        topic="compression.zstd.level",
        dynamic=True,
    ),
    Setting(
        "log.preallocate",
        "boolean",
        False,
        "Whether a new segment takes its full size on disk at once.",
        topic="preallocate",
        dynamic=True,
        without_effect="segments grow as they are written",
    ),
    Setting(
        "log.local.retention.ms",
        "long",
        -2,
        "Age at which the local copy of a segment in tiered storage is deleted; -2: retention.ms.",
        low=-2,
        topic="local.retention.ms",
        dynamic=True,
        without_effect=ONLY_TIERED,
    ),
    Setting(
        "log.local.retention.bytes",
        "long",
        -2,
        "Size beyond which local copies of segments in tiered storage are deleted; -2: retention.bytes.",
        low=-2,
        topic="local.retention.bytes",
        dynamic=True,
        without_effect=ONLY_TIERED,
    ),
    Setting(
        "unclean.leader.election.enable",
        "boolean",
        False,
        "Whether a replica that may lack records can become leader when no other is available.",
        topic="unclean.leader.election.enable",
        dynamic=True,
    ),
    Setting(
        "log.flush.interval.messages",
        "long",
        1,  # Apache Kafka's default is LONG_MAX, with which a power cut loses acknowledged records (docs/adr/0004).
        "How many records that are not fsynced make a replica fsync before it acknowledges them; 1: every record.",
        low=1,
        topic="flush.messages",
        dynamic=True,
    ),
    Setting(
        "log.flush.interval.ms",
        "long",
        None,
        "How long after a record was written its fsync begins at the latest; default: log.flush.scheduler.interval.ms.",
        low=0,
        topic="flush.ms",
        dynamic=True,
        coarser="log.flush.scheduler.interval.ms",
    ),
    Setting("log.flush.scheduler.interval.ms", "long", LONG_MAX, "The default of log.flush.interval.ms.", low=0),
    Setting(
        "log.flush.offset.checkpoint.interval.ms", "int", 60_000, "How often logs are fsynced and recovery points written.", low=1
    ),
    Setting("replica.high.watermark.checkpoint.interval.ms", "long", 5_000, "How often high watermarks are written.", low=1),
    Setting("replica.lag.time.max.ms", "long", 30_000, "How long a replica may lag before it leaves the ISR.", low=1),
    Setting("replica.fetch.max.bytes", "int", 2**20, "Bytes of one partition in a follower's fetch.", low=1),
    Setting("replica.fetch.response.max.bytes", "int", 10 * 2**20, "Bytes of a follower's fetch.", low=1),
    Setting("replica.fetch.min.bytes", "int", 1, "Bytes that a leader waits for in a follower's fetch.", low=1),
    Setting("replica.fetch.wait.max.ms", "int", 500, "Maximum time a follower's fetch waits at the leader.", low=0),
    Setting("replica.fetch.backoff.ms", "int", 1000, "Pause before a follower fetches a partition again after an error.", low=0),
    Setting(
        "producer.id.expiration.ms", "int", DAY_MS, "Time after which the state of an idle producer expires.", low=1, dynamic=True
    ),
    Setting("socket.request.max.bytes", "int", 100 * 2**20, "The largest request.", low=1),
    Setting("queued.max.requests", "int", 500, "Requests in flight on one connection before reading pauses.", low=1),
    Setting("queued.max.request.bytes", "long", 256 * 2**20, "Bytes of large requests in memory; -1 or 0: the default.", low=-1),
    Setting(
        "connections.max.idle.ms", "long", 600_000, "Idle time after which a connection is closed.", low=1, when_negative=LONG_MAX
    ),
    Setting(
        "max.connections",
        "int",
        10_000,
        "Client connections before the least recently used are closed.",
        low=1,
        dynamic=True,
        per_listener=True,
    ),
    Setting(
        "max.connections.per.ip",
        "int",
        INT_MAX,
        "Client connections from one address, as in max.connections.",
        low=1,
        dynamic=True,
    ),
    Setting("fetch.max.bytes", "int", 55 * 2**20, "Maximum bytes of one fetch response.", low=1024),
    Setting("max.incremental.fetch.session.cache.slots", "int", 1000, "Maximum number of fetch sessions.", low=0),
    Setting("max.request.partition.size.limit", "int", 2000, "Partitions in one DescribeTopicPartitions response.", low=1),
    Setting(
        "num.network.threads",
        "int",
        3,
        "Threads that read and write.",
        low=1,
        dynamic=True,
        per_listener=True,
        without_effect="one event loop does the work",
    ),
    Setting(
        "num.io.threads",
        "int",
        8,
        "Threads that do what requests ask for.",
        low=1,
        dynamic=True,
        without_effect="one event loop does the work",
    ),
    Setting("socket.send.buffer.bytes", "int", 102400, "SO_SNDBUF.", low=-1, without_effect="the operating system decides"),
    Setting("socket.receive.buffer.bytes", "int", 102400, "SO_RCVBUF.", low=-1, without_effect="the operating system decides"),
    Setting(
        "num.recovery.threads.per.data.dir",
        "int",
        2,
        "Threads that check logs at the start.",
        low=1,
        dynamic=True,
        without_effect="one thread checks them",
    ),
    Setting("offsets.topic.num.partitions", "int", 50, "Partitions of __consumer_offsets.", low=1),
    Setting("offsets.topic.replication.factor", "int", 3, "Replicas of __consumer_offsets.", low=1),
    Setting("offsets.topic.segment.bytes", "int", 100 * 2**20, "Segment size of __consumer_offsets.", low=2**20),
    Setting(
        "offsets.load.buffer.size",
        "int",
        5 * 2**20,
        "Compaction keeps a partition of __consumer_offsets below this size, plus twice its live records.",
        low=1,
    ),
    Setting("offsets.retention.minutes", "int", 10080, "How long the offsets of an empty group are kept.", low=1),
    Setting("offsets.retention.check.interval.ms", "long", 600_000, "Interval between checks for expired offsets.", low=1),
    Setting("offsets.commit.timeout.ms", "int", 5000, "How long a commit may wait for the replicas.", low=1),
    Setting("offset.metadata.max.bytes", "int", 4096, "Maximum size of the metadata committed with an offset.", low=0),
    Setting("group.initial.rebalance.delay.ms", "int", 3000, "How long a first rebalance waits for more members.", low=0),
    Setting("group.min.session.timeout.ms", "int", 6000, "The shortest session time-out.", low=0),
    Setting("group.max.session.timeout.ms", "int", 1_800_000, "The longest session time-out.", low=1),
    Setting("group.max.size", "int", INT_MAX, "Maximum number of members of a group.", low=1),
    Setting(
        "transaction.state.log.replication.factor",
        "int",
        3,
        "Replicas of __transaction_state. Unless it is given: as many as __consumer_offsets has.",
        low=1,
    ),
    Setting(
        "transaction.state.log.min.isr",
        "int",
        2,
        "min.insync.replicas of __transaction_state. Unless it is given: at most its replicas.",
        low=1,
    ),
    Setting("transaction.state.log.num.partitions", "int", 50, "Partitions of __transaction_state.", low=1),
    Setting("transaction.state.log.segment.bytes", "int", 100 * 2**20, "Segment size of __transaction_state.", low=1),
    Setting(
        "transaction.state.log.load.buffer.size", "int", 5 * 2**20, "As offsets.load.buffer.size, for __transaction_state.", low=1
    ),
    Setting("transaction.max.timeout.ms", "int", 900_000, "The longest time-out that a producer may ask for.", low=1),
    Setting("transactional.id.expiration.ms", "int", 7 * DAY_MS, "Time after which an idle transactional id expires.", low=1),
    Setting(
        "transaction.abort.timed.out.transaction.cleanup.interval.ms",
        "int",
        10_000,
        "Interval between checks for transactions that have timed out.",
        low=1,
    ),
    Setting(
        "transaction.remove.expired.transaction.cleanup.interval.ms",
        "int",
        3_600_000,
        "Interval between checks for expired transactional ids.",
        low=1,
    ),
    Setting(
        "transaction.partition.verification.enable",
        "boolean",
        True,
        "Whether a leader asks the coordinator before it takes the first records of a transaction.",
        dynamic=True,
    ),
    Setting(
        "add.partitions.to.txn.retry.backoff.ms",
        "int",
        20,
        "Pause before a leader asks again while the producer's previous transaction is ending.",
        low=1,
    ),
    Setting(
        "add.partitions.to.txn.retry.backoff.max.ms",
        "int",
        100,
        "How long a leader keeps asking before it leaves the retry to the producer.",
        low=0,
    ),
    *GROUP_COORDINATOR_SETTINGS,
    Setting("unclean.leader.election.interval.ms", "long", 300_000, "Interval of checks for unclean leader elections.", low=1),
    Setting(
        "unclean.recovery.timeout.ms",
        "long",
        30_000,
        "How long an unclean election waits for replicas to report their logs; not in Apache Kafka.",
        low=0,
    ),
    Setting("log.record.validation.enable", "boolean", True, "Check every produced record, as Apache Kafka always does."),
    Setting("request.strict.enable", "boolean", False, "Refuse harmless requests and cut fetches, as Apache Kafka does."),
    Setting("auto.leader.rebalance.enable", "boolean", True, "Move leadership back to preferred leaders."),
    Setting("leader.imbalance.check.interval.seconds", "long", 300, "Interval of checks for preferred leaders.", low=1),
    Setting("controlled.shutdown.enable", "boolean", True, "Move leadership to other brokers before a shutdown."),
    Setting("broker.heartbeat.interval.ms", "int", 2000, "Interval between a broker's heartbeats to the controller.", low=1),
    Setting(
        "initial.broker.registration.timeout.ms",
        "int",
        MINUTE_MS,
        "Maximum wait at the start for another registration of the same node.id to expire.",
        low=0,
    ),
    Setting("broker.session.timeout.ms", "int", 9000, "Time without a heartbeat after which a broker is fenced.", low=1),
    Setting("replica.selector.class", "string", "", f"{RACK_AWARE_SELECTOR} lets consumers fetch from a replica in their rack."),
    Setting(
        CORDONED_LOG_DIRS,
        "list",
        (),
        "The log directories that get no new replicas; * for all.",
        dynamic=True,
        wildcard_or=(".+", "log directories"),
    ),
    *(
        Setting(
            f"{side}.replication.throttled.rate",
            "long",
            LONG_MAX,
            f"Bytes per second for all replicas in {side}.replication.throttled.replicas together.",
            low=0,
            dynamic=True,
        )
        for side in ("leader", "follower")
    ),
    Setting(
        "replica.alter.log.dirs.io.max.bytes.per.second",
        "long",
        LONG_MAX,
        "Bytes per second for moves between the log directories of one broker.",
        low=0,
        dynamic=True,
        without_effect="a broker has one log directory",
    ),
    *TEST_SETTINGS.values(),
    *SECURITY_SETTINGS,
)
BY_NAME = {setting.name: setting for setting in BROKER_SETTINGS}
# Topic settings for which a broker has no default of its own.
TOPIC_ONLY = (
    Setting("remote.storage.enable", "boolean", False, "Use tiered storage.", unsupported="there is no tiered storage"),
    Setting("remote.log.copy.disable", "boolean", False, "Copy no more to tiered storage.", without_effect=ONLY_TIERED),
    Setting(
        "remote.log.delete.on.disable", "boolean", False, "Empty tiered storage when it is disabled.", without_effect=ONLY_TIERED
    ),
    *(
        Setting(
            f"{side}.replication.throttled.replicas",
            "list",
            (),
            f"The replicas whose replication is throttled at the {side}.",
            wildcard_or=("[0-9]{1,10}:[0-9]{1,10}", "partition:broker"),
            skips_empty=True,
        )
        for side in ("leader", "follower")
    ),
)
# Topic settings under their topic-level names; the broker setting gives type, bounds and default.
TOPIC_SETTINGS = {setting.topic: setting for setting in BROKER_SETTINGS if setting.topic is not None}
TOPIC_SETTINGS |= {setting.name: setting for setting in TOPIC_ONLY}


def find(name: str) -> Setting:
    """The broker setting of that name; raises ConfigError with the nearest name if there is none."""
    setting = BY_NAME.get(name)
    if name in LATER:
        raise ConfigError(f"{name} is a setting of Apache Kafka that is not supported yet; leave it out to do without")
    if setting is None:
        raise ConfigError(f"{name} is not a setting of this broker{nearest(name, list(BY_NAME))}")
    return setting


def find_topic(name: str) -> Setting:
    """The setting behind a topic-level name; raises ConfigError with the nearest name if there is none."""
    setting = TOPIC_SETTINGS.get(name)
    if setting is None:
        raise ConfigError(f"Unknown topic config name: {name}{nearest(name, [key for key in TOPIC_SETTINGS if key])}")
    return setting


def parse_topic(name: str, text: str) -> Any:
    """The typed value of a topic setting; raises ConfigError, under the topic-level key, if it is invalid."""
    setting = find_topic(name)
    try:
        return setting.parse_change(text)
    except ConfigError as error:
        raise ConfigError(str(error).replace(setting.name, name, 1)) from None
