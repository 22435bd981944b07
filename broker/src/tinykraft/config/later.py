"""Apache Kafka 4.3's broker settings (``KafkaConfig``) that this broker does not support yet.

`LATER` has all their names. Most (`TUNING`) only tune features that this broker lacks, and are ignored with a warning, so that a
node can start with its Kafka file. The rest are refused unless set to their default, because the user would rely on their effect.
"""

import re
import sys
from dataclasses import replace
from functools import cache

from tinykraft.config.setting import Setting

# By type, as `name=default`, or the name alone if the default is null. Kafka does not describe its internal settings.
_BY_TYPE = {
    "boolean": """
log.cleaner.enable=true remote.log.storage.system.enable=false sasl.oauthbearer.assertion.claim.jti.include=false
transaction.two.phase.commit.enable=false
""",
    "class": """
alter.config.policy.class.name client.quota.callback.class create.topic.policy.class.name
principal.builder.class=org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder
sasl.client.callback.handler.class sasl.login.class
sasl.oauthbearer.jwt.retriever.class=org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever
sasl.oauthbearer.jwt.validator.class=org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator ssl.engine.factory.class
""",
    "double": """
sasl.kerberos.ticket.renew.jitter=0.05 sasl.kerberos.ticket.renew.window.factor=0.8 sasl.login.refresh.window.factor=0.8
sasl.login.refresh.window.jitter=0.05
""",
    "int": """
alter.log.dirs.replication.quota.window.num=11 alter.log.dirs.replication.quota.window.size.seconds=1
controller.quorum.fetch.max.bytes=1048576 controller.quorum.fetch.snapshot.max.bytes=1048576 controller.quota.window.num=11
controller.quota.window.size.seconds=1 controller.socket.timeout.ms=30000 delete.records.purgatory.purge.interval.requests=1
fetch.purgatory.purge.interval.requests=1000 group.coordinator.append.linger.ms=-1 group.coordinator.background.threads=2
group.coordinator.threads=4 group.streams.heartbeat.interval.ms=5000 group.streams.initial.rebalance.delay.ms=3000
group.streams.max.assignment.interval.ms=15000 group.streams.max.heartbeat.interval.ms=15000
group.streams.max.session.timeout.ms=60000 group.streams.max.size=2147483647 group.streams.max.standby.replicas=2
group.streams.min.assignment.interval.ms=0 group.streams.min.heartbeat.interval.ms=5000 group.streams.min.session.timeout.ms=45000
group.streams.num.standby.replicas=0 group.streams.session.timeout.ms=45000 kafka.metrics.polling.interval.secs=10
log.flush.start.offset.checkpoint.interval.ms=60000 max.connection.creation.rate=2147483647 metrics.num.samples=2
num.replica.alter.log.dirs.threads offsets.topic.compression.codec=0 producer.purgatory.purge.interval.requests=1000
remote.log.manager.copy.quota.window.num=11 remote.log.manager.copy.quota.window.size.seconds=1
remote.log.manager.fetch.quota.window.num=11 remote.log.manager.fetch.quota.window.size.seconds=1
remote.log.manager.thread.pool.size=2 remote.log.metadata.custom.metadata.max.bytes=128 remote.log.reader.max.pending.tasks=100
replica.socket.receive.buffer.bytes=65536 replica.socket.timeout.ms=30000 replication.quota.window.num=11
replication.quota.window.size.seconds=1 request.timeout.ms=30000 sasl.login.connect.timeout.ms sasl.login.read.timeout.ms
sasl.oauthbearer.assertion.claim.exp.seconds=300 sasl.oauthbearer.assertion.claim.nbf.seconds=60
share.coordinator.append.linger.ms=-1 share.coordinator.load.buffer.size=5242880 share.coordinator.state.topic.compression.codec=0
share.coordinator.threads=1 share.fetch.purgatory.purge.interval.requests=1000 socket.listen.backlog.size=50
telemetry.max.bytes=1048576
""",
    "internal": """
controller.performance.always.log.threshold.ms controller.performance.sample.period.ms group.share.persister.class.name
internal.metadata.log.segment.bytes internal.metadata.max.batch.size.in.bytes
remote.log.index.file.cache.ttl.ms
remote.log.manager.task.retry.backoff.max.ms remote.log.manager.task.retry.backoff.ms remote.log.manager.task.retry.jitter
server.max.startup.time.ms unstable.api.versions.enable unstable.feature.versions.enable
""",
    "list": """
config.providers= early.start.listeners kafka.metrics.reporters= sasl.kerberos.principal.to.local.rules=DEFAULT
""",
    "long": """
delegation.token.expiry.check.interval.ms=3600000 delegation.token.expiry.time.ms=86400000
delegation.token.max.lifetime.ms=604800000 log.dir.failure.timeout.ms=30000 metrics.sample.window.ms=30000
remote.log.manager.task.interval.ms=30000 sasl.kerberos.min.time.before.relogin=60000 sasl.login.retry.backoff.max.ms=10000
sasl.login.retry.backoff.ms=100 sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms=10000
sasl.oauthbearer.jwks.endpoint.retry.backoff.ms=100 socket.connection.setup.timeout.max.ms=30000
socket.connection.setup.timeout.ms=10000
""",
    "password": """
delegation.token.secret.key sasl.oauthbearer.assertion.private.key.passphrase
""",
    "short": """
sasl.login.refresh.buffer.seconds=300 sasl.login.refresh.min.period.seconds=60
""",
    "string": """
max.connections.per.ip.overrides= metrics.recording.level=INFO
remote.log.metadata.manager.class.name=org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager
remote.log.metadata.manager.class.path remote.log.metadata.manager.impl.prefix=rlmm.config.
remote.log.metadata.manager.listener.name remote.log.storage.manager.class.name remote.log.storage.manager.class.path
remote.log.storage.manager.impl.prefix=rsm.config. sasl.kerberos.kinit.cmd=/usr/bin/kinit sasl.kerberos.service.name
sasl.oauthbearer.assertion.algorithm=RS256 sasl.oauthbearer.assertion.claim.aud sasl.oauthbearer.assertion.claim.iss
sasl.oauthbearer.assertion.claim.sub sasl.oauthbearer.assertion.file sasl.oauthbearer.assertion.private.key.file
sasl.oauthbearer.assertion.template.file security.providers ssl.keymanager.algorithm=SunX509 ssl.provider
ssl.secure.random.implementation ssl.trustmanager.algorithm=PKIX
""",
}
# More unsupported settings, which Kafka can change at run time for all brokers: name, type, default and lowest value.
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
# Refused: they restrict access, protect records, say where data is stored, or load the user's own classes.
_RELIED_ON = """
alter.config.policy.class.name client.quota.callback.class config.providers
create.topic.policy.class.name delegation.token.secret.key log.cleaner.enable
max.connection.creation.rate max.connections.per.ip.overrides
principal.builder.class remote.log.storage.system.enable security.providers ssl.engine.factory.class ssl.provider
"""
_ROWS = {row.partition("=")[0]: (kind, row) for kind, rows in _BY_TYPE.items() for row in rows.split()}
LATER = frozenset({*_ROWS, *DYNAMIC_TUNING})
# Unlike the rest, these are supported. Kafka has them only at run time, so DescribeConfigs shows them only where they are set.
THROTTLES = (
    "follower.replication.throttled.rate",
    "leader.replication.throttled.rate",
    "replica.alter.log.dirs.io.max.bytes.per.second",
)
# The only SASL settings that are safe to ignore: timeouts, retries, and those of Kerberos, which no listener can use.
_SASL_TUNING = (
    *("sasl.kerberos.", "sasl.login.connect.", "sasl.login.read.", "sasl.login.refresh.", "sasl.login.retry."),
    "sasl.oauthbearer.jwks.endpoint.retry.",
)
TUNING = frozenset(name for name in LATER if not name.startswith("sasl.") or name.startswith(_SASL_TUNING))
TUNING -= frozenset(_RELIED_ON.split())
# Kafka's defaults of the refused settings, where they are not empty.
DEFAULTS = {name: text for name in LATER - TUNING if (text := _ROWS[name][1].partition("=")[2])}
# Files of earlier releases have these, and Kafka 4.3 ignores them.
_REMOVED = """
auto.include.jmx.reporter broker.id.generation.enable control.plane.listener.name controlled.shutdown.max.retries
controlled.shutdown.retry.backoff.ms inter.broker.protocol.version leader.imbalance.per.broker.percentage
log.message.downconversion.enable log.message.format.version log.message.timestamp.difference.max.ms
offsets.commit.required.acks reserved.broker.max.id
advertised.host.name advertised.port group.coordinator.new.enable group.share.enable host.name port
"""
REMOVED = frozenset(_REMOVED.split())
# Client settings that Bitnami's broker file and many guides put next to message.max.bytes.
OF_CLIENTS = ("fetch.message.max.bytes", "max.partition.fetch.bytes", "max.request.size")


def later_setting(name: str) -> Setting | None:
    """Return the type and the default that one of `LATER` has in Kafka, or None for any other name."""
    return _from_row(name) if name in _ROWS else DYNAMIC_TUNING.get(name)


@cache
def _from_row(name: str) -> Setting:
    kind, row = _ROWS[name]
    setting = Setting(name, kind, None, f"Without effect: {NO_FEATURE}.", without_effect=NO_FEATURE)
    return replace(setting, default=setting.parse(row.partition("=")[2])) if "=" in row else setting


def is_tuning(name: str) -> bool:
    """Whether this is one of `TUNING`, for the broker or for one listener or mechanism."""
    return base_name(name) in TUNING


def can_do_without(name: str, text: str) -> bool:
    """Return whether this is an unsupported Kafka setting that can safely be ignored with this value."""
    name = base_name(name)
    return name in TUNING or (name in LATER and "".join(text.split()).lower() == DEFAULTS.get(name, "").lower())


def base_name(name: str) -> str:
    """Return the name without the prefix `listener.name.LISTENER.` or `listener.name.LISTENER.MECHANISM.`."""
    # Before an SSL, SASL or re-login setting, the prefix may include a mechanism. Otherwise it ends after the listener's name.
    return re.sub(r"^listener\.name\.(.+\.(?=(ssl|sasl)\.|connections\.max\.reauth)|[^.]*\.)", "", name)


def is_ignored_by_kafka(name: str) -> bool:
    """Whether this is a setting of an earlier Kafka, of its clients, or of Confluent's server."""
    return name in REMOVED or name in OF_CLIENTS or name.startswith(("zookeeper.", "confluent."))
