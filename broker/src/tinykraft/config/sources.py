"""Combines the sources of settings: a properties file, environment variables and --override, in rising precedence.

The variables are KAFKA_* as in the apache/kafka Docker image, and then KAFKA_CFG_* as in Bitnami's. Without a file, the values of
Kafka's sample server.properties (`SHIPPED`) apply. A variable that names no broker setting (such as an application's
KAFKA_BOOTSTRAP_SERVERS) is ignored, as by the image, and `foreign` reports it.
"""

import posixpath
import re
from collections.abc import Callable, Iterable, Mapping

from tinykraft_wire.client.properties import parse_properties

from tinykraft.config.definitions import BY_NAME
from tinykraft.config.later import can_do_without
from tinykraft.config.listeners import LISTENER_PREFIX, find_override
from tinykraft.config.setting import ConfigError, shown
from tinykraft.config.unknown import is_unknown, misspelt_protection, suggestion

# The non-default values in Kafka's shipped server.properties. The other internal topics follow `__consumer_offsets`.
SHIPPED = {
    "node.id": "1",
    "process.roles": "broker,controller",
    "listeners": "PLAINTEXT://:9092,CONTROLLER://:9093",
    "controller.listener.names": "CONTROLLER",
    "controller.quorum.voters": "1@localhost:9093",
    "offsets.topic.replication.factor": "1",
}
VOTERS = "controller.quorum.voters"
ANY_HOST = ("", "0.0.0.0", "[::]", "::")  # The hosts with which a listener binds every interface.
BOOTSTRAP_SERVERS = "controller.quorum.bootstrap.servers"
# Settings with this prefix are read by `providers`, and never reach `BrokerConfig`.
PROVIDERS = "config.providers"
PREFIX = "KAFKA_"
BITNAMI_PREFIX = "KAFKA_CFG_"
# The id of the cluster: in the images of Apache and Confluent, and in Bitnami's. The first one that is set applies.
CLUSTER_IDS = ("CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID", "KAFKA_CLUSTER_ID")
OLD_NODE_ID = "broker.id"
# In the images of Apache and Confluent these name files in `SECRETS`: a store, or a file that holds its password.
SECRETS = "/etc/kafka/secrets"
STORE_FILES = {f"KAFKA_SSL_{store}_FILENAME": f"KAFKA_SSL_{store}_LOCATION" for store in ("KEYSTORE", "TRUSTSTORE")}
PASSWORD_FILES = {f"KAFKA_SSL_{store}_CREDENTIALS": f"KAFKA_SSL_{store}_PASSWORD" for store in ("KEY", "KEYSTORE", "TRUSTSTORE")}
# From these, Bitnami's image derives settings (`cli.commands.node.bitnami`).
_BITNAMI_OWN = re.compile(
    r"KAFKA_(CLIENT_(USERS|PASSWORDS|LISTENER_NAME)|(INTER_BROKER|CONTROLLER)_(USER|PASSWORD)|CERTIFICATE_PASSWORD"
    r"|TLS_(TYPE|TRUSTSTORE_FILE|(\w+_)?CLIENT_AUTH))"
)
# Variables of the images' own scripts, which are not settings (KafkaDockerWrapper), and KAFKA_HOME.
NOT_SETTINGS = frozenset(
    {
        *CLUSTER_IDS,
        *STORE_FILES,
        *PASSWORD_FILES,
        "KAFKA_ENABLE_KRAFT",
        "KAFKA_GC_LOG_OPTS",
        "KAFKA_HEAP_OPTS",
        "KAFKA_HOME",
        "KAFKA_JMX_HOSTNAME",
        "KAFKA_JMX_OPTS",
        "KAFKA_JMX_PORT",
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
    """KAFKA_LOG_RETENTION_MS or KAFKA_CFG_LOG_RETENTION_MS -> log.retention.ms; `__` is `_`, `___` is `-`."""
    return {key: environment[name] for name, key in _keys(environment).items()}


def _keys(environment: Mapping[str, str]) -> dict[str, str]:
    """Map each variable to the setting that it would name, from the lowest to the highest precedence."""
    found = {}
    for name in sorted(environment, key=lambda name: (name.startswith(BITNAMI_PREFIX), name)):
        if name.startswith(PREFIX) and name not in NOT_SETTINGS and not _BITNAMI_OWN.fullmatch(name):
            words = name.removeprefix(BITNAMI_PREFIX if name.startswith(BITNAMI_PREFIX) else PREFIX).lower()
            # "\0" stands in for a literal underscore while the others become periods.
            found[name] = words.replace("___", "-").replace("__", "\0").replace("_", ".").replace("\0", "_")
            # Bitnami's image keeps the underscore in the names SASL_SSL and SASL_PLAINTEXT.
            joined = re.sub(r"^(listener\.name\.sasl)\.(?=(ssl|plaintext)\.)", r"\1_", found[name])
            if name.startswith(BITNAMI_PREFIX) and find_override(joined):
                found[name] = joined
    return found


def is_for_bitnami(environment: Mapping[str, str]) -> bool:
    return any(name.startswith(BITNAMI_PREFIX) or _BITNAMI_OWN.fullmatch(name) for name in environment)


def with_secrets(environment: Mapping[str, str], read: Callable[[str], str | None]) -> dict[str, str]:
    """Add the store paths and passwords that Kafka's images derive from files in `SECRETS`. `read` returns a file's text."""
    found = dict(environment)
    for name, meant in (STORE_FILES | PASSWORD_FILES).items():
        if environment.get(name):
            path = posixpath.join(SECRETS, environment[name])
            text = read(path) if name in PASSWORD_FILES else path
            if text is None:
                # The message omits the value, because users often put the password itself there.
                raise ConfigError(f"{name} must name a file in {SECRETS} that holds the password; or set {meant} instead")
            found[meant] = text
    return found


def cluster_id(environment: Mapping[str, str]) -> str | None:
    return next(filter(None, (environment.get(name, "").strip() for name in CLUSTER_IDS)), None)


def unknown_variables(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the KAFKA_* variables that have a value and name no setting, each with its name as a file would have it."""
    return {name: key for name, key in _keys(environment).items() if environment[name] != "" and is_unknown(key)}


def foreign(environment: Mapping[str, str]) -> list[str]:
    """A line for every ignored KAFKA_* variable. It leaves out the value, which may be a password."""
    lines = []
    for name, key in unknown_variables(environment).items():
        meant = misspelt_protection(key, environment[name])
        advice = f"; did you mean {meant}? If so, the broker may be INSECURE until you correct it" if meant else suggestion(key)
        lines.append(f"{name} is ignored, as by Apache Kafka: {key} is not a setting of a broker{advice}")
    return lines


def _meant(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the broker settings among the variables. Raises ConfigError for an unsupported one that is unsafe to ignore."""
    found = {}
    for name, key in _keys(environment).items():
        text = environment[name]
        meant = misspelt_protection(key, text) if text and is_unknown(key) else None
        # No client has an authorizer or a listener prefix. Keep such a misspelling, so that `BrokerConfig` can refuse it.
        if meant and (key.startswith(LISTENER_PREFIX) or meant.startswith("authorizer.")):
            found[key] = text
        # Docker Compose turns `${UNSET}` into an empty variable, so empty means unset, except for strings and lists.
        if is_unknown(key) or (text == "" and not _may_be_empty(key)):
            continue
        is_served = key in BY_NAME or key == OLD_NODE_ID or key.startswith(PROVIDERS) or find_override(key)
        if not is_served and not can_do_without(key, text):
            raise ConfigError(
                f"{key} is a setting of Apache Kafka that is not supported yet; it comes from the environment variable {name}: "
                f"`unset {name}` to do without"
            )
        found[key] = text
    return found


def parse_override(text: str) -> tuple[str, str]:
    key, separator, value = text.partition("=")
    if not separator or not key.strip():
        raise ConfigError(f"--override {shown(text, text)} is not of the form key=value")
    return key.strip(), value.strip()


def combine(
    file_text: str | None,
    environment: Mapping[str, str],
    overrides: Iterable[str],
    resolve: Callable[[dict[str, str]], dict[str, str]] = dict,
) -> dict[str, str]:
    """All sources as one mapping of names to texts. `resolve` fills in the values of config providers."""
    given = {} if file_text is None else parse_properties(file_text)
    given |= _meant(environment)
    given |= dict(parse_override(text) for text in overrides)
    given = resolve(given)
    defaults = {} if file_text is not None else _shipped(given)
    if (old_id := given.pop(OLD_NODE_ID, "-1")) != "-1":  # -1 is Kafka's default, and means no id.
        given["node.id"] = _same_id(old_id, given.get("node.id"))
    # Drop empty values, which a file generated from a template has for its unset variables.
    return {name: value for name, value in (defaults | given).items() if value != "" or _counts_when_empty(name)}


def _counts_when_empty(name: str) -> bool:
    """Return whether an empty value is kept. Otherwise it is dropped, so that the default applies."""
    return _may_be_empty(name) or name in SHIPPED


def _may_be_empty(name: str) -> bool:
    setting = BY_NAME.get(name) or find_override(name)
    return setting is not None and setting.type in ("string", "list") and not setting.any_case


def _shipped(given: Mapping[str, str]) -> dict[str, str]:
    """The values of Kafka's shipped file for the node's roles: broker.properties, controller.properties or server.properties."""
    roles = given.get("process.roles", "").strip()
    for_clients, for_controllers = SHIPPED["listeners"].split(",")
    if roles == "broker":
        return SHIPPED | {"node.id": "2", "listeners": for_clients, VOTERS: ""}
    return SHIPPED | {VOTERS: _own_voter(given)} | ({"listeners": for_controllers} if roles == "controller" else {})


def _own_voter(given: Mapping[str, str]) -> str:
    """Return this node as the only voter, at its controller listener, or nothing if bootstrap servers name a quorum."""
    if given.get(BOOTSTRAP_SERVERS):
        return ""
    settings = SHIPPED | dict(given)
    address = SHIPPED[VOTERS].partition("@")[2]
    for listener in settings["listeners"].split(","):
        name, _, bound = listener.strip().partition("://")
        host, _, port = bound.rpartition(":")
        if name.upper() == settings["controller.listener.names"].split(",")[0].strip().upper() and port not in ("", "0"):
            address = f"{host if host not in ANY_HOST else 'localhost'}:{port}"
    return f"{settings['node.id'].strip()}@{address}"


def _same_id(broker_id: str, node_id: str | None) -> str:
    """Return `broker.id`, the old name of `node.id`. Raises ConfigError if both are set and differ."""
    if node_id is not None and node_id != broker_id:
        raise ConfigError(f"broker.id={broker_id} is not allowed: it must equal node.id={node_id}, or be left out")
    return broker_id
