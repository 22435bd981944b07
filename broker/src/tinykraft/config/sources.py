"""The sources of settings: a properties file, KAFKA_* variables as in the apache/kafka image, and --override.

Later ones take precedence in that order. Without a file the values of Kafka's shipped server.properties apply. A KAFKA_* variable
that names no broker setting of Kafka's (an application's KAFKA_BOOTSTRAP_SERVERS) is ignored, as by the image, and `foreign`
reports it.
"""

from collections.abc import Iterable, Mapping

from tinykraft.config.definitions import BY_NAME
from tinykraft.config.files import parse_properties
from tinykraft.config.later import LATER, TUNING
from tinykraft.config.setting import ConfigError, nearest, shown

# The values of Kafka's shipped server.properties that differ from the built-in defaults.
SHIPPED = {
    "node.id": "1",
    "process.roles": "broker,controller",
    "listeners": "PLAINTEXT://:9092,CONTROLLER://:9093",
    "controller.listener.names": "CONTROLLER",
    "controller.quorum.voters": "1@localhost:9093",
    "offsets.topic.replication.factor": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
    "share.coordinator.state.topic.replication.factor": "1",
    "share.coordinator.state.topic.min.isr": "1",
}
VOTERS = "controller.quorum.voters"
# A listener on every interface.
ANY_HOST = ("", "0.0.0.0", "[::]", "::")
PREFIX = "KAFKA_"
OLD_NODE_ID = "broker.id"
# The settings of one listener: listener.name.internal.ssl.keystore.password.
LISTENER_PREFIX = "listener.name."
# Variables of the image's own scripts, which are not settings (KafkaDockerWrapper), and KAFKA_HOME.
NOT_SETTINGS = frozenset(
    {
        "KAFKA_GC_LOG_OPTS",
        "KAFKA_HEAP_OPTS",
        "KAFKA_HOME",
        "KAFKA_JMX_HOSTNAME",
        "KAFKA_JMX_OPTS",
        "KAFKA_JVM_PERFORMANCE_OPTS",
        "KAFKA_LOG4J_LOGGERS",
        "KAFKA_LOG4J_OPTS",
        "KAFKA_LOG4J_ROOT_LOGLEVEL",
        "KAFKA_OPTS",
        "KAFKA_TOOLS_LOG4J_LOGLEVEL",
        "KAFKA_VERSION",
    }
)


def from_environment(environment: Mapping[str, str]) -> dict[str, str]:
    """KAFKA_LOG_RETENTION_MS -> log.retention.ms; `__` is `_`, `___` is `-`."""
    return {key: environment[name] for name, key in _keys(environment).items()}


def _keys(environment: Mapping[str, str]) -> dict[str, str]:
    """Variables -> the settings that they would name."""
    return {
        name: name[len(PREFIX) :].lower().replace("___", "-").replace("__", "\0").replace("_", ".").replace("\0", "_")
        for name in sorted(environment)
        if name.startswith(PREFIX) and name not in NOT_SETTINGS
    }


def _is_known(key: str) -> bool:
    """Whether Apache Kafka has a broker setting of this name."""
    return key in BY_NAME or key == OLD_NODE_ID or key in LATER or key.startswith(LISTENER_PREFIX)


def foreign(environment: Mapping[str, str]) -> list[str]:
    """A line for every ignored KAFKA_* variable. It leaves out the value, which may be a password."""
    return [
        f"{name} is ignored, as by Apache Kafka: {key} is not a setting of a broker{nearest(key, list(BY_NAME))}"
        for name, key in _keys(environment).items()
        if environment[name] != "" and not _is_known(key)
    ]


def _meant(environment: Mapping[str, str]) -> dict[str, str]:
    """The settings among the variables; ConfigError for one that users rely on and this broker lacks."""
    for name, key in _keys(environment).items():
        if environment[name] != "" and key not in BY_NAME and key not in TUNING and key != OLD_NODE_ID and _is_known(key):
            raise ConfigError(
                f"{key} is a setting of Apache Kafka that is not supported yet; it comes from the environment variable {name}: "
                f"`unset {name}` to do without"
            )
    return {key: value for key, value in from_environment(environment).items() if _is_known(key)}


def parse_override(text: str) -> tuple[str, str]:
    """`key=value` of --override."""
    key, separator, value = text.partition("=")
    if not separator or not key.strip():
        raise ConfigError(f"--override {shown(text, text)} is not of the form key=value")
    return key.strip(), value.strip()


def combine(file_text: str | None, environment: Mapping[str, str], overrides: Iterable[str]) -> dict[str, str]:
    """All sources as one mapping of names to texts."""
    given = {} if file_text is None else parse_properties(file_text)
    given |= _meant(environment)
    given |= dict(parse_override(text) for text in overrides)
    if OLD_NODE_ID in given:
        given["node.id"] = _same_id(given.pop(OLD_NODE_ID), given.get("node.id"))
    settings = given if file_text is not None else SHIPPED | _own_voter(given) | given
    return {name: value for name, value in settings.items() if name in BY_NAME or value != ""}


def _own_voter(given: Mapping[str, str]) -> dict[str, str]:
    """Without a file this node is the only voter: its address follows the configured controller listener."""
    for listener in given.get("listeners", "").split(","):
        name, _, address = listener.strip().partition("://")
        host, _, port = address.rpartition(":")
        if name == SHIPPED["controller.listener.names"] and port not in ("", "0"):
            return {VOTERS: f"{SHIPPED['node.id']}@{host if host not in ANY_HOST else 'localhost'}:{port}"}
    return {}


def _same_id(broker_id: str, node_id: str | None) -> str:
    """`broker.id` is the old name of `node.id`."""
    if node_id is not None and node_id != broker_id:
        raise ConfigError(f"broker.id={broker_id} is not allowed: it must equal node.id={node_id}, or be left out")
    return broker_id
