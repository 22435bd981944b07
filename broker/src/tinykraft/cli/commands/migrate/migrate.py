"""`tinykraft migrate check [--back] [--config server.properties]…`: report what prevents a move to Apache Kafka, or back.

The nodes move one by one, on their own directories (docs/migration.md). The check changes nothing and uses only the Kafka
protocol, so it works with both kinds of broker. The exit status is 0 if the next node can move.
"""

import argparse
import contextlib
from collections.abc import Iterator, Mapping

from tinykraft_wire.client.login import MECHANISMS, OAUTHBEARER
from tinykraft_wire.client.security import ClientSecurity, SecurityError
from tinykraft_wire.protocol.acls import AclOperation, AclPermissionType, PatternType, ResourceType
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.api_versions import ApiVersionsResponse
from tinykraft_wire.protocol.messages.describe_acls import DescribeAclsRequest, DescribeAclsResponse
from tinykraft_wire.protocol.messages.describe_cluster import DescribeClusterRequest, DescribeClusterResponse
from tinykraft_wire.protocol.messages.describe_configs import DescribeConfigsResourceResult
from tinykraft_wire.protocol.messages.describe_log_dirs import DescribeLogDirsRequest, DescribeLogDirsResponse
from tinykraft_wire.protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from tinykraft_wire.protocol.messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
)
from tinykraft_wire.protocol.messages.metadata import MetadataResponse

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.configs import MIN_ISR, min_isr_of, topic_settings
from tinykraft.cli.client.retrying import with_retries
from tinykraft.cli.commands.migrate.migrate_controllers import controller_api_versions, lagging_controllers
from tinykraft.cli.commands.migrate.migrate_stores import store_problems_on_kafka, store_problems_on_tinykraft
from tinykraft.cli.commands.node.start import load_config
from tinykraft.cli.commands.quorum.features import api_versions
from tinykraft.cli.commands.quorum.metadata_quorum import MOVED, quorum_of
from tinykraft.cli.failures import Unavailable, UsageError, check
from tinykraft.cli.options import Parser, client_settings, connect, make_parser, read_properties, run
from tinykraft.config import BrokerConfig, ConfigError
from tinykraft.config.definitions import parse_topic
from tinykraft.config.entries import ConfigSource
from tinykraft.config.group_definitions import outside_bounds
from tinykraft.config.listeners import override_name
from tinykraft.config.sources import ANY_HOST
from tinykraft.metadata.records import SUPPORTED_FEATURES
from tinykraft.sasl.listeners import JAAS_CONFIG, SERVER_HANDLER, checks_signatures, enabled_mechanisms

CHECK = "check"
OTHER_GROUPS = ("Streams",)  # The group types that tinykraft does not support.
# Settings that must be explicit for Apache Kafka, which has no default for them, or a different one.
TOLD_TO_KAFKA = ("node.id", "process.roles", "listeners", "controller.listener.names", "controller.quorum.voters", "log.dirs")
# On Apache Kafka, listeners with these names need no listener.security.protocol.map.
PROTOCOLS = {"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}
VALIDATOR = "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler"
SHOWN = 5  # How many names a message lists.
Settings = dict[str, list[DescribeConfigsResourceResult]]  # By topic.


def main(argv: list[str]) -> int:
    return run(_parser(), argv, _run)


def _parser() -> Parser:
    parser = make_parser("migrate", __doc__)
    parser.add_argument("command", choices=(CHECK,), metavar=CHECK)
    parser.add_argument("--back", action="store_true", help="check the way from Apache Kafka to tinykraft")
    parser.add_argument(
        "-c", "--config", action="append", default=[], metavar="FILE", help="also check this server.properties of a node"
    )
    parser.add_argument(
        "--controller-config", metavar="FILE", help="client settings for controller-only nodes (default: --command-config)"
    )
    return parser


def _run(options: argparse.Namespace) -> int:
    client = client_settings(options.command_config, [])
    try:
        security = ClientSecurity.of(client_settings(options.controller_config, []) if options.controller_config else client)
    except SecurityError as error:
        raise UsageError(str(error)) from None
    with connect(options, "migrate", client) as cluster:
        cluster_id = cluster.describe().cluster_id
        metadata = cluster.metadata(None)
        quorum, endpoints = with_retries(lambda: quorum_of(cluster, controllers=False), MOVED)
        brokers = _registered_brokers(cluster)
        controllers = sorted({voter.replica_id for voter in quorum.current_voters} - set(brokers))  # Controller-only nodes.
        problems = [*_out_of_sync(metadata, brokers), *lagging_controllers(quorum, controllers), *_reassignments(cluster)]
        running = {node_id: api_versions(cluster.node(node_id)) for node_id in cluster.node_ids()}
        for node_id in controllers:
            try:
                running[node_id] = controller_api_versions(endpoints.get(node_id, []), security)
            except Unavailable as error:
                problems.append(f"controller {node_id}: {error}; start it, or give its security settings in --controller-config")
        settings = topic_settings(cluster, [str(topic.name) for topic in metadata.topics])
        notes = [*_unwritable_during_restart(metadata, settings)]
        if options.back:
            problems += [*_features(cluster), *_directories(cluster), *_groups(cluster)]
            notes += _settings_without_effect(settings)
        for path in options.config:
            problems += _settings_for_tinykraft(path) if options.back else _settings_for_kafka(path)
            problems += _missing_authorizer(cluster, path)
    nodes = sorted([*brokers, *controllers])
    # The nodes that still have to move: those that run tinykraft, or with --back those that run Apache Kafka.
    left = [node_id for node_id in nodes if node_id not in running or _is_apache_kafka(running[node_id]) == options.back]
    kind = "tinykraft" if options.back else "Apache Kafka"
    print(f"cluster {cluster_id}, nodes {_listed(nodes)}; node {quorum.leader_id} has the active controller")
    for text in problems:
        print(f"fix first: {text}")
    for text in notes:
        print(f"note: {text}")
    if problems:
        return 1
    if not left:
        print(f"done: every node is {kind}")
        return 0
    order = sorted(left, key=lambda node_id: (node_id == quorum.leader_id, node_id))
    print(f"order: {_listed(order)} (the active controller last, so that it moves once)")
    print(f"next: stop node {order[0]}, start {kind} with its server.properties, do not format, and run this check again")
    return 0


def _listed(items: list[int]) -> str:
    return ", ".join(map(str, items))


# Checks for both directions.


def _registered_brokers(cluster: Cluster) -> list[int]:
    """The ids of all brokers, including those that are stopped."""
    response = cluster.any().ask(DescribeClusterRequest(include_fenced_brokers=True), DescribeClusterResponse)
    check(response.error_code, "the brokers", response.error_message)
    return sorted(broker.broker_id for broker in response.brokers)


def _out_of_sync(metadata: MetadataResponse, brokers: list[int]) -> Iterator[str]:
    """Yield problems for stopped brokers and under-replicated partitions. The ISRs reveal a dead node that is still listed."""
    missing = sorted(set(brokers) - {broker.node_id for broker in metadata.brokers})
    if missing:
        yield f"node {_listed(missing)} is not running as a broker: start it and wait until it is in sync, or decommission it"
    behind = [
        f"{topic.name}-{state.partition_index}"
        for topic in metadata.topics
        for state in topic.partitions
        if state.leader_id < 0 or len(state.isr_nodes) < len(state.replica_nodes)
    ]
    if behind:
        yield f"{len(behind)} partitions are not in sync: {_first_few(behind)}; wait until every replica is in its ISR"


def _first_few(names: list[str]) -> str:
    return ", ".join(names[:SHOWN]) + (", …" if len(names) > SHOWN else "")


def _reassignments(cluster: Cluster) -> Iterator[str]:
    response = cluster.any().ask(ListPartitionReassignmentsRequest(topics=None), ListPartitionReassignmentsResponse)
    check(response.error_code, "partitions that move", response.error_message)
    if response.topics:
        names = _first_few([topic.name for topic in response.topics])
        yield f"partitions of {names} are being reassigned: wait until that is done"


def _missing_authorizer(cluster: Cluster, path: str) -> Iterator[str]:
    """Yield a problem if the cluster has an authorizer and this file has none, since that node would allow every request."""
    # The request matches no ACL. Only its error code matters, which is SECURITY_DISABLED if there is no authorizer.
    request = DescribeAclsRequest(
        resource_type_filter=ResourceType.ANY,
        pattern_type_filter=PatternType.ANY,
        operation=AclOperation.ANY,
        permission_type=AclPermissionType.ANY,
    )
    is_guarded = cluster.any().ask(request, DescribeAclsResponse).error_code != ErrorCode.SECURITY_DISABLED
    if is_guarded and not read_properties(path).get("authorizer.class.name"):
        yield f"{path} lacks authorizer.class.name, which the cluster has: this node would ignore all ACLs"


def _is_apache_kafka(node: ApiVersionsResponse) -> bool:
    """Recognize Apache Kafka by its support for features that tinykraft lacks."""
    return any(feature.name not in SUPPORTED_FEATURES for feature in node.supported_features)


def _unwritable_during_restart(metadata: MetadataResponse, settings: Settings) -> Iterator[str]:
    """Yield a note about the topics that fall below min.insync.replicas while one node restarts."""
    names = [
        str(topic.name)
        for topic in metadata.topics
        if any(len(partition.replica_nodes) <= min_isr_of(settings[str(topic.name)]) for partition in topic.partitions)
    ]
    if names:
        yield f"{_first_few(names)} reject writes while a node restarts: they need more replicas than {MIN_ISR}"


# Checks for the move to Apache Kafka.


def _settings_for_kafka(path: str) -> Iterator[str]:
    """Yield the problems that Apache Kafka would have with this server.properties, mostly settings that it needs spelled out."""
    given = read_properties(path)
    given.setdefault("log.dirs", given.get("log.dir", ""))
    needed = list(TOLD_TO_KAFKA)
    is_dynamic = bool(given.get("controller.quorum.bootstrap.servers"))  # A quorum whose voters can change (KIP-853).
    is_broker = given.get("process.roles", "").strip() != "controller"
    if is_dynamic:
        needed.remove("controller.quorum.voters")
    listeners = [text.strip().partition("://") for text in given.get("listeners", "PLAINTEXT://localhost:9092").split(",")]
    names = {name for name, _, _ in listeners}
    names -= {given.get("controller.listener.names", "CONTROLLER")}
    # A controller of a static quorum is found through controller.quorum.voters, whatever it advertises.
    if (is_broker or is_dynamic) and any(address.rpartition(":")[0] in ANY_HOST for _, _, address in listeners):
        needed += ["advertised.listeners"]
    if names - PROTOCOLS or names & PROTOCOLS - {"PLAINTEXT"}:  # Some listener has a custom name, or a secured protocol.
        needed += ["listener.security.protocol.map"]
    if is_broker and given.get("security.inter.broker.protocol", "PLAINTEXT") not in names:
        needed += ["inter.broker.listener.name"]
    for name in needed:
        if not given.get(name):
            yield f"{path} lacks {name}, which Apache Kafka requires"
    endings = tuple(f".{mechanism.lower()}.{JAAS_CONFIG}" for mechanism in MECHANISMS)
    for name in given:
        if name.endswith(JAAS_CONFIG) and not name.endswith(endings):
            yield f"{path} has {name}, which Apache Kafka ignores: name it listener.name.LISTENER.MECHANISM.{JAAS_CONFIG}"
    if given.get("inter.broker.listener.name") and given.get("security.inter.broker.protocol"):
        yield f"{path} has inter.broker.listener.name and security.inter.broker.protocol; Apache Kafka takes only one"
    # These checks need tinykraft's parser, and are skipped for a file that only Apache Kafka accepts.
    with contextlib.suppress(ConfigError):
        config = load_config(path, [])
        yield from (f"{path}: {problem}" for problem in _unsigned_on_kafka(config, given))
        yield from (f"{path}: {problem}" for problem in dict.fromkeys(store_problems_on_kafka(config)))
        yield from (f"{path}: on Apache Kafka, {problem}" for problem in outside_bounds(config.value))


def _unsigned_on_kafka(config: BrokerConfig, given: Mapping[str, str]) -> Iterator[str]:
    """Yield a problem where Kafka would accept unsigned tokens. Besides the JWKS URL, it needs the validator's class name."""
    for listener in filter(config.listens_on, config.sasl_listener_names):
        name = override_name(listener, SERVER_HANDLER, OAUTHBEARER)
        if checks_signatures(config, listener) and not given.get(name):
            yield f"on Apache Kafka, anybody could log in at {listener} with an unsigned token: add {name}={VALIDATOR}"


# Checks for the move back to tinykraft.


def _settings_for_tinykraft(path: str) -> Iterator[str]:
    try:
        config = load_config(path, [])
        yield from (f"{path}: {problem}" for problem in dict.fromkeys(store_problems_on_tinykraft(config)))
        for listener in config.sasl_listener_names:
            enabled_mechanisms(config, listener)  # Raises ConfigError for an unsupported SASL mechanism.
    except ConfigError as error:
        yield f"{path}: {error}"


def _features(cluster: Cluster) -> Iterator[str]:
    """Yield a problem if the cluster has finalized feature levels that this release does not support."""
    levels = {feature.name: feature.max_version_level for feature in api_versions(cluster.any()).finalized_features}
    here = {name: SUPPORTED_FEATURES.get(name, (0, 0))[1] for name in sorted(levels)}  # tinykraft's highest levels.
    higher = [name for name, highest in here.items() if levels[name] > highest]
    if higher:
        options = " ".join(f"--feature {name}={here[name]}" for name in higher)
        yield f"the cluster uses features that this release lacks: kafka-features.sh --bootstrap-server … downgrade {options}"


def _directories(cluster: Cluster) -> Iterator[str]:
    for node_id in cluster.node_ids():
        response = cluster.node(node_id).ask(DescribeLogDirsRequest(topics=[]), DescribeLogDirsResponse)
        if len(response.results) > 1:
            yield f"node {node_id} has {len(response.results)} log directories, and tinykraft supports one"


def _groups(cluster: Cluster) -> Iterator[str]:
    found = []
    for node_id in cluster.node_ids():
        response = cluster.node(node_id).ask(ListGroupsRequest(types_filter=list(OTHER_GROUPS)), ListGroupsResponse)
        check(response.error_code, f"groups of broker {node_id}")
        found += [f"{group.group_id} ({group.group_type})" for group in response.groups]
    if found:
        yield (
            f"groups of unsupported types would lose their offsets: {_first_few(sorted(found))}; "
            "stop their members, and restart them with group.protocol=classic"
        )


def _settings_without_effect(settings: Settings) -> Iterator[str]:
    for topic, given in settings.items():
        for setting in given:
            if setting.config_source == ConfigSource.TOPIC and setting.value is not None:
                try:
                    parse_topic(setting.name, setting.value)
                except ConfigError:
                    yield f"{setting.name}={setting.value} of topic {topic} has no effect in tinykraft, and is kept"
