"""The names of Apache Kafka 4.3's broker settings (``KafkaConfig``) that this broker does not support yet.

Most of them tune features that it lacks: they are accepted and logged, so that a node can start with the file that it had under
Apache Kafka. The others are refused: users who set one rely on it, unless they give its default.
"""

import re
import sys

from tinykraft.config.setting import Setting

_NAMES = """
alter.config.policy.class.name
alter.log.dirs.replication.quota.window.num alter.log.dirs.replication.quota.window.size.seconds
background.threads client.quota.callback.class
config.providers
controller.performance.always.log.threshold.ms controller.performance.sample.period.ms
controller.quorum.fetch.max.bytes controller.quorum.fetch.snapshot.max.bytes controller.quota.window.num
controller.quota.window.size.seconds controller.socket.timeout.ms create.topic.policy.class.name
delegation.token.expiry.check.interval.ms delegation.token.expiry.time.ms delegation.token.max.lifetime.ms
delegation.token.secret.key delete.records.purgatory.purge.interval.requests early.start.listeners
fetch.purgatory.purge.interval.requests follower.fetch.last.tiered.offset.enable
group.coordinator.append.linger.ms group.coordinator.background.threads group.coordinator.cached.buffer.max.bytes
group.coordinator.threads group.share.persister.class.name
group.streams.assignment.interval.ms group.streams.heartbeat.interval.ms group.streams.initial.rebalance.delay.ms
group.streams.max.assignment.interval.ms group.streams.max.heartbeat.interval.ms group.streams.max.session.timeout.ms
group.streams.max.size group.streams.max.standby.replicas group.streams.min.assignment.interval.ms
group.streams.min.heartbeat.interval.ms group.streams.min.session.timeout.ms group.streams.num.standby.replicas
group.streams.session.timeout.ms internal.metadata.delete.delay.millis internal.metadata.log.segment.bytes
internal.metadata.max.batch.size.in.bytes kafka.metrics.polling.interval.secs kafka.metrics.reporters
log.cleaner.dedupe.buffer.size log.cleaner.enable
log.cleaner.io.buffer.load.factor log.cleaner.io.buffer.size log.cleaner.io.max.bytes.per.second log.cleaner.threads
log.dir.failure.timeout.ms log.flush.start.offset.checkpoint.interval.ms log.initial.task.delay.ms
max.connection.creation.rate
max.connections.per.ip.overrides metric.reporters metrics.num.samples metrics.recording.level
metrics.sample.window.ms num.replica.alter.log.dirs.threads num.replica.fetchers
offsets.topic.compression.codec principal.builder.class producer.id.expiration.check.interval.ms
producer.purgatory.purge.interval.requests remote.fetch.max.wait.ms
remote.list.offsets.request.timeout.ms remote.log.index.file.cache.total.size.bytes remote.log.index.file.cache.ttl.ms
remote.log.manager.copier.thread.pool.size remote.log.manager.copy.max.bytes.per.second
remote.log.manager.copy.quota.window.num remote.log.manager.copy.quota.window.size.seconds
remote.log.manager.expiration.thread.pool.size remote.log.manager.fetch.max.bytes.per.second
remote.log.manager.fetch.quota.window.num remote.log.manager.fetch.quota.window.size.seconds
remote.log.manager.follower.thread.pool.size remote.log.manager.task.interval.ms
remote.log.manager.task.retry.backoff.max.ms remote.log.manager.task.retry.backoff.ms remote.log.manager.task.retry.jitter
remote.log.manager.thread.pool.size remote.log.metadata.custom.metadata.max.bytes remote.log.metadata.manager.class.name
remote.log.metadata.manager.class.path remote.log.metadata.manager.impl.prefix remote.log.metadata.manager.listener.name
remote.log.reader.max.pending.tasks remote.log.reader.threads remote.log.storage.manager.class.name
remote.log.storage.manager.class.path remote.log.storage.manager.impl.prefix remote.log.storage.system.enable
replica.socket.receive.buffer.bytes replica.socket.timeout.ms replication.quota.window.num
replication.quota.window.size.seconds request.timeout.ms sasl.client.callback.handler.class sasl.kerberos.kinit.cmd
sasl.kerberos.min.time.before.relogin sasl.kerberos.principal.to.local.rules sasl.kerberos.service.name
sasl.kerberos.ticket.renew.jitter sasl.kerberos.ticket.renew.window.factor sasl.login.class sasl.login.connect.timeout.ms
sasl.login.read.timeout.ms sasl.login.refresh.buffer.seconds sasl.login.refresh.min.period.seconds
sasl.login.refresh.window.factor sasl.login.refresh.window.jitter sasl.login.retry.backoff.max.ms sasl.login.retry.backoff.ms
sasl.oauthbearer.assertion.algorithm sasl.oauthbearer.assertion.claim.aud sasl.oauthbearer.assertion.claim.exp.seconds
sasl.oauthbearer.assertion.claim.iss sasl.oauthbearer.assertion.claim.jti.include
sasl.oauthbearer.assertion.claim.nbf.seconds sasl.oauthbearer.assertion.claim.sub sasl.oauthbearer.assertion.file
sasl.oauthbearer.assertion.private.key.file sasl.oauthbearer.assertion.private.key.passphrase
sasl.oauthbearer.assertion.template.file sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms
sasl.oauthbearer.jwks.endpoint.retry.backoff.ms sasl.oauthbearer.jwt.retriever.class sasl.oauthbearer.jwt.validator.class
security.providers server.max.startup.time.ms
share.coordinator.append.linger.ms share.coordinator.cached.buffer.max.bytes share.coordinator.load.buffer.size
share.coordinator.state.topic.compression.codec share.coordinator.threads
share.fetch.purgatory.purge.interval.requests socket.connection.setup.timeout.max.ms socket.connection.setup.timeout.ms
socket.listen.backlog.size ssl.engine.factory.class ssl.keymanager.algorithm ssl.provider
ssl.secure.random.implementation ssl.trustmanager.algorithm
telemetry.max.bytes transaction.two.phase.commit.enable unstable.api.versions.enable
unstable.feature.versions.enable
"""
# Refused: they restrict access, protect records, say where data is stored, or load the user's own classes.
_RELIED_ON = """
alter.config.policy.class.name client.quota.callback.class config.providers
create.topic.policy.class.name delegation.token.secret.key
max.connection.creation.rate max.connections.per.ip.overrides
principal.builder.class remote.log.storage.system.enable security.providers ssl.engine.factory.class ssl.provider
"""
LATER = frozenset(_NAMES.split())
# These are supported. Kafka has them only at run time, so DescribeConfigs shows them only where they are set.
THROTTLES = (
    "follower.replication.throttled.rate",
    "leader.replication.throttled.rate",
    "replica.alter.log.dirs.io.max.bytes.per.second",
)
# Of SASL, only time-outs and retries are tuning, and the settings of Kerberos, which no listener can have.
_SASL_TUNING = (
    *("sasl.kerberos.", "sasl.login.connect.", "sasl.login.read.", "sasl.login.refresh.", "sasl.login.retry."),
    "sasl.oauthbearer.jwks.endpoint.retry.",
)
TUNING = frozenset(name for name in LATER if not name.startswith("sasl.") or name.startswith(_SASL_TUNING))
TUNING -= frozenset(_RELIED_ON.split())
# Kafka's defaults of the refused settings, where they are not empty.
_DEFAULTS = """
max.connection.creation.rate=2147483647
principal.builder.class=org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder
remote.log.storage.system.enable=false sasl.oauthbearer.assertion.algorithm=RS256
sasl.oauthbearer.assertion.claim.exp.seconds=300 sasl.oauthbearer.assertion.claim.jti.include=false
sasl.oauthbearer.assertion.claim.nbf.seconds=60
sasl.oauthbearer.jwt.retriever.class=org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever
sasl.oauthbearer.jwt.validator.class=org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator
"""
DEFAULTS = dict(pair.split("=") for pair in _DEFAULTS.split())
# Those of TUNING that Kafka changes at run time: name, type, default, lowest value.
_DYNAMIC = (
    ("background.threads", "int", 10, 1),
    ("follower.fetch.last.tiered.offset.enable", "boolean", False, None),
    ("group.coordinator.cached.buffer.max.bytes", "int", 1048588, 524288),
    ("group.streams.assignment.interval.ms", "int", 1000, 0),
    ("log.cleaner.dedupe.buffer.size", "long", 134217728, None),
    ("log.cleaner.io.buffer.load.factor", "double", 0.9, None),
    ("log.cleaner.io.buffer.size", "int", 524288, 0),
    ("log.cleaner.io.max.bytes.per.second", "double", sys.float_info.max, None),
    ("log.cleaner.threads", "int", 1, 1),
    ("metric.reporters", "list", ("org.apache.kafka.common.metrics.JmxReporter",), None),
    ("num.replica.fetchers", "int", 1, 1),
    ("remote.fetch.max.wait.ms", "int", 500, 1),
    ("remote.list.offsets.request.timeout.ms", "long", 30000, 1),
    ("remote.log.index.file.cache.total.size.bytes", "long", 1073741824, 1),
    ("remote.log.manager.copier.thread.pool.size", "int", 10, 1),
    ("remote.log.manager.copy.max.bytes.per.second", "long", 2**63 - 1, 1),
    ("remote.log.manager.expiration.thread.pool.size", "int", 10, 1),
    ("remote.log.manager.fetch.max.bytes.per.second", "long", 2**63 - 1, 1),
    ("remote.log.manager.follower.thread.pool.size", "int", 2, 1),
    ("remote.log.reader.threads", "int", 10, 1),
    ("share.coordinator.cached.buffer.max.bytes", "int", 1048588, 524288),
)
NO_FEATURE = "only Apache Kafka has its feature"
DYNAMIC_TUNING = {
    name: Setting(name, kind, default, f"Without effect: {NO_FEATURE}.", low=low, dynamic=True, without_effect=NO_FEATURE)
    for name, kind, default, low in _DYNAMIC
}
# Files of earlier releases have these, and Kafka 4.3 ignores them.
_REMOVED = """
auto.include.jmx.reporter broker.id.generation.enable control.plane.listener.name controlled.shutdown.max.retries
controlled.shutdown.retry.backoff.ms inter.broker.protocol.version leader.imbalance.per.broker.percentage
log.message.downconversion.enable log.message.format.version log.message.timestamp.difference.max.ms
offsets.commit.required.acks reserved.broker.max.id
advertised.host.name advertised.port group.coordinator.new.enable group.share.enable host.name port
"""
REMOVED = frozenset(_REMOVED.split())
# Bitnami's file and many guides put these next to message.max.bytes.
OF_CLIENTS = ("fetch.message.max.bytes", "max.partition.fetch.bytes", "max.request.size")


def is_tuning(name: str) -> bool:
    """Whether this is one of `TUNING`, for the broker or for one listener or mechanism."""
    return base_name(name) in TUNING


def can_do_without(name: str, text: str) -> bool:
    """Whether this is a setting of Kafka's that this broker lacks, and that is accepted with this value."""
    name = base_name(name)
    return name in TUNING or (name in LATER and "".join(text.split()).lower() == DEFAULTS.get(name, "").lower())


def base_name(name: str) -> str:
    """Return the name without the prefix `listener.name.LISTENER.` or `listener.name.LISTENER.MECHANISM.`."""
    return re.sub(r"^listener\.name\.(.+\.(?=(ssl|sasl)\.|connections\.max\.reauth)|[^.]*\.)", "", name)


def is_ignored_by_kafka(name: str) -> bool:
    """Whether this is a setting of an earlier Kafka, of its clients, or of Confluent's server."""
    return name in REMOVED or name in OF_CLIENTS or name.startswith(("zookeeper.", "confluent."))
