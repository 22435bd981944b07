"""Chooses the Kafka settings of each of a board's own brokers: its listeners, its quorum, and the replication of topics."""

from board_cli.deployment.board_config import BoardConfig
from board_cli.deployment.membership import BROKERS, MIN_ISR, Membership
from board_cli.deployment.ports import HOST
from board_cli.deployment.secret_paths import PROTOCOL

# Under the consumer protocol the brokers decide how soon a killed consumer is replaced (ADR 0069); Kafka's default is 45 s.
CONSUMER_GROUP_SETTINGS = {
    "group.consumer.session.timeout.ms": "5000",
    "group.consumer.min.session.timeout.ms": "5000",
    "group.consumer.heartbeat.interval.ms": "2000",
    "group.consumer.min.heartbeat.interval.ms": "2000",
    "group.consumer.assignment.interval.ms": "0",
}
# The partitions of the state topic of share groups, which are Celery's queues. Kafka's 50 would cost memory and startup time.
SHARE_STATE_PARTITIONS = 3


def broker_settings(config: BoardConfig, broker_id: int) -> dict[str, str]:
    """Return the settings that apply to both tinykraft and Apache Kafka."""
    name, port = config.broker_name(broker_id), config.port_numbers.broker_port(broker_id)
    membership = config.membership
    is_controller = broker_id in membership.controllers
    listeners = f"{PROTOCOL if config.secure else 'PLAINTEXT'}://{HOST}:{port}"
    if is_controller:
        listeners += f",CONTROLLER://{HOST}:{config.port_numbers.controller_port(broker_id)}"
    overrides = {
        "node.id": str(broker_id),
        "process.roles": "broker,controller" if is_controller else "broker",
        "listeners": listeners,
        "advertised.listeners": listeners,
        "controller.listener.names": "CONTROLLER",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
        **_quorum_settings(config, membership, broker_id),
        "log.dir": str(config.data / name),
        "group.initial.rebalance.delay.ms": "0",
        **CONSUMER_GROUP_SETTINGS,
        "share.coordinator.state.topic.num.partitions": str(SHARE_STATE_PARTITIONS),
        # Apache Kafka removes deleted segments only at this check, and `./board purge` waits for that.
        "log.retention.check.interval.ms": "10000",
        # This is our broker's default, but Apache Kafka gets the same settings when it takes a broker's place.
        "log.flush.interval.messages": "1",
    }
    if len(membership.controllers) >= BROKERS:
        replicas = str(BROKERS)
        overrides |= {"default.replication.factor": replicas, "offsets.topic.replication.factor": replicas}
        overrides["min.insync.replicas"] = str(MIN_ISR)
    if config.secure:
        overrides |= {"inter.broker.listener.name": PROTOCOL, **config.secrets.broker_settings((PROTOCOL, "CONTROLLER"))}
    return overrides


def _quorum_settings(config: BoardConfig, membership: Membership, broker_id: int) -> dict[str, str]:
    addresses = {node: f"{HOST}:{config.port_numbers.controller_port(node)}" for node in membership.controllers}
    # `quorum_port_base` is None for a static quorum, which lists its voters. So does a dynamic one whose ports have changed.
    if membership.quorum_port_base != config.port_base:
        return {"controller.quorum.voters": ",".join(f"{node}@{address}" for node, address in addresses.items())}
    settings = {"controller.quorum.bootstrap.servers": ",".join(addresses.values())}
    # Auto-join also gives a controller its vote back after it has lost its directory.
    if broker_id in addresses and broker_id != membership.removing:
        settings["controller.quorum.auto.join.enable"] = "true"
    return settings
