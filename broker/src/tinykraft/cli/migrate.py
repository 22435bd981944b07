"""`tinykraft migrate check [--back] [--config server.properties]…`: what prevents a move to Apache Kafka, or back.

The nodes move one by one, on their own directories (docs/migration.md). Seen through the Kafka protocol only, so that brokers of
either kind answer; it changes nothing. Exit status 0 when the next node can move.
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

from tinykraft.cli.cluster import Cluster
from tinykraft.cli.failures import Unavailable, UsageError, check
from tinykraft.cli.features import abilities
from tinykraft.cli.metadata_quorum import MOVED, quorum_of
from tinykraft.cli.migrate_controllers import controller_abilities, lagging_controllers
from tinykraft.cli.migrate_stores import stores_for_kafka, stores_for_us
from tinykraft.cli.options import Parser, client_settings, connect, make_parser, read_properties, run
from tinykraft.cli.retrying import with_retries
from tinykraft.cli.start import load_config
from tinykraft.cli.topics_describe import MIN_ISR, min_isr_of, topic_settings
from tinykraft.config import BrokerConfig, ConfigError
from tinykraft.config.definitions import parse_topic
from tinykraft.config.entries import ConfigSource
from tinykraft.config.group_definitions import outside_bounds
from tinykraft.config.listeners import override_name
from tinykraft.config.sources import ANY_HOST
from tinykraft.metadata.records import SUPPORTED_FEATURES
from tinykraft.sasl.listeners import JAAS_CONFIG, SERVER_HANDLER, checks_signatures, enabled_mechanisms

CHECK = "check"
OTHER_GROUPS = ("Streams",)
# Each has a default that Apache Kafka lacks, or another one there.
TOLD_TO_KAFKA = ("node.id", "process.roles", "listeners", "controller.listener.names", "controller.quorum.voters", "log.dirs")
# Listeners with these names need no listener.security.protocol.map there.
PROTOCOLS = {"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}
VALIDATOR = "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler"
SHOWN = 5
Settings = dict[str, list[DescribeConfigsResourceResult]]


def main(argv: list[str]) -> int:
    return run(_parser(), argv, _run)


def _parser() -> Parser:
    made = make_parser("migrate", __doc__)
    made.add_argument("command", choices=(CHECK,), metavar=CHECK)
    made.add_argument("--back", action="store_true", help="check the way from Apache Kafka to tinykraft")
    made.add_argument(
        "-c", "--config", action="append", default=[], metavar="FILE", help="also check this server.properties of a node"
    )
    made.add_argument(
        "--controller-config", metavar="FILE", help="client settings for controller-only nodes (default: --command-config)"
    )
    return made


def _run(options: argparse.Namespace) -> int:
    client = client_settings(options.command_config, [])
    try:
        security = ClientSecurity.of(client_settings(options.controller_config, []) if options.controller_config else client)
    except SecurityError as error:
        raise UsageError(str(error)) from None
    with connect(options, "migrate", client) as cluster:
        cluster_id = cluster.describe().cluster_id
        told = cluster.metadata(None)
        quorum, endpoints = with_retries(lambda: quorum_of(cluster, controllers=False), MOVED)
        brokers = _registered_brokers(cluster)
        controllers = sorted({one.replica_id for one in quorum.current_voters} - set(brokers))
        problems = [*_out_of_sync(told, brokers), *lagging_controllers(quorum, controllers), *_moving(cluster)]
        running = {node_id: abilities(cluster.node(node_id)) for node_id in cluster.node_ids()}
        for node_id in controllers:
            try:
                running[node_id] = controller_abilities(endpoints.get(node_id, []), security)
            except Unavailable as error:
                problems.append(f"controller {node_id}: {error}; start it, or give its security settings in --controller-config")
        settings = topic_settings(cluster, [str(topic.name) for topic in told.topics])
        remarks = [*_stand_still(told, settings)]
        if options.back:
            problems += [*_features(cluster), *_directories(cluster), *_groups(cluster)]
            remarks += _settings_without_effect(settings)
        for path in options.config:
            problems += _settings_for_us(path) if options.back else _settings_for_kafka(path)
            problems += _unguarded(cluster, path)
    nodes = sorted([*brokers, *controllers])
    left = [one for one in nodes if one not in running or _is_apache_kafka(running[one]) == options.back]
    kind = "tinykraft" if options.back else "Apache Kafka"
    print(f"cluster {cluster_id}, nodes {_listed(nodes)}; node {quorum.leader_id} has the active controller")
    for text in problems:
        print(f"fix first: {text}")
    for text in remarks:
        print(f"note: {text}")
    if problems:
        return 1
    if not left:
        print(f"done: every node is {kind}")
        return 0
    order = sorted(left, key=lambda one: (one == quorum.leader_id, one))
    print(f"order: {_listed(order)} (the active controller last, so that it moves once)")
    print(f"next: stop node {order[0]}, start {kind} with its server.properties, do not format, and run this check again")
    return 0


def _listed(items: list[int]) -> str:
    return ", ".join(map(str, items))


# Both ways.


def _registered_brokers(cluster: Cluster) -> list[int]:
    """The ids of all brokers, including those that are stopped."""
    response = cluster.any().ask(DescribeClusterRequest(include_fenced_brokers=True), DescribeClusterResponse)
    check(response.error_code, "the brokers", response.error_message)
    return sorted(one.broker_id for one in response.brokers)


def _out_of_sync(told: MetadataResponse, brokers: list[int]) -> Iterator[str]:
    """A node that is gone may stand in the metadata for a moment, but not in the ISRs."""
    missing = sorted(set(brokers) - {broker.node_id for broker in told.brokers})
    if missing:
        yield f"node {_listed(missing)} is not running as a broker: start it and wait until it is in sync, or decommission it"
    behind = [
        f"{topic.name}-{state.partition_index}"
        for topic in told.topics
        for state in topic.partitions
        if state.leader_id < 0 or len(state.isr_nodes) < len(state.replica_nodes)
    ]
    if behind:
        yield f"{len(behind)} partitions are not in sync: {_some(behind)}; wait until every replica is in its ISR"


def _some(names: list[str]) -> str:
    return ", ".join(names[:SHOWN]) + (", …" if len(names) > SHOWN else "")


def _moving(cluster: Cluster) -> Iterator[str]:
    response = cluster.any().ask(ListPartitionReassignmentsRequest(topics=None), ListPartitionReassignmentsResponse)
    check(response.error_code, "partitions that move", response.error_message)
    if response.topics:
        yield f"partitions of {_some([topic.name for topic in response.topics])} are being reassigned: wait until that is done"


def _unguarded(cluster: Cluster, path: str) -> Iterator[str]:
    """A node without the authorizer starts all the same, and lets everybody do everything."""
    # No ACL has an empty name: only the error code matters.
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
    """Apache Kafka knows features that this broker lacks."""
    return any(one.name not in SUPPORTED_FEATURES for one in node.supported_features)


def _stand_still(told: MetadataResponse, settings: Settings) -> Iterator[str]:
    """Topics that cannot do without one of their nodes."""
    names = [
        str(topic.name)
        for topic in told.topics
        if any(len(partition.replica_nodes) <= min_isr_of(settings[str(topic.name)]) for partition in topic.partitions)
    ]
    if names:
        yield f"{_some(names)} reject writes while a node restarts: they need more replicas than {MIN_ISR}"


# To Apache Kafka.


def _settings_for_kafka(path: str) -> Iterator[str]:
    given = read_properties(path)
    given.setdefault("log.dirs", given.get("log.dir", ""))
    needed = list(TOLD_TO_KAFKA)
    is_dynamic = bool(given.get("controller.quorum.bootstrap.servers"))
    is_broker = given.get("process.roles", "").strip() != "controller"
    if is_dynamic:
        needed.remove("controller.quorum.voters")
    listeners = [text.strip().partition("://") for text in given.get("listeners", "PLAINTEXT://localhost:9092").split(",")]
    names = {name for name, _, _ in listeners}
    names -= {given.get("controller.listener.names", "CONTROLLER")}
    # A controller of a static quorum is found through controller.quorum.voters, whatever it advertises.
    if (is_broker or is_dynamic) and any(address.rpartition(":")[0] in ANY_HOST for _, _, address in listeners):
        needed += ["advertised.listeners"]
    if names - PROTOCOLS or names & PROTOCOLS - {"PLAINTEXT"}:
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
    # The file may be one that only Apache Kafka starts with.
    with contextlib.suppress(ConfigError):
        config = load_config(path, [])
        yield from (f"{path}: {problem}" for problem in _unsigned_on_kafka(config, given))
        yield from (f"{path}: {problem}" for problem in dict.fromkeys(stores_for_kafka(config)))
        yield from (f"{path}: on Apache Kafka, {problem}" for problem in outside_bounds(config.value))


def _unsigned_on_kafka(config: BrokerConfig, given: Mapping[str, str]) -> Iterator[str]:
    """A JWKS URL suffices here. Kafka's ``SaslChannelBuilder`` also needs the validator's class, under its full prefix."""
    for listener in filter(config.listens_on, config.sasl_listener_names):
        name = override_name(listener, SERVER_HANDLER, OAUTHBEARER)
        if checks_signatures(config, listener) and not given.get(name):
            yield f"on Apache Kafka, anybody could log in at {listener} with an unsigned token: add {name}={VALIDATOR}"


# Back.


def _settings_for_us(path: str) -> Iterator[str]:
    try:
        config = load_config(path, [])
        yield from (f"{path}: {problem}" for problem in dict.fromkeys(stores_for_us(config)))
        for listener in config.sasl_listener_names:
            enabled_mechanisms(config, listener)
    except ConfigError as error:
        yield f"{path}: {error}"


def _features(cluster: Cluster) -> Iterator[str]:
    """Levels that the cluster has agreed on and this release lacks."""
    levels = {one.name: one.max_version_level for one in abilities(cluster.any()).finalized_features}
    here = {name: SUPPORTED_FEATURES.get(name, (0, 0))[1] for name in sorted(levels)}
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
            f"groups of unsupported types would lose their offsets: {_some(sorted(found))}; "
            "stop their members, and restart them with group.protocol=classic"
        )


def _settings_without_effect(settings: Settings) -> Iterator[str]:
    for topic, given in settings.items():
        for one in given:
            if one.config_source == ConfigSource.TOPIC and one.value is not None:
                try:
                    parse_topic(one.name, one.value)
                except ConfigError:
                    yield f"{one.name}={one.value} of topic {topic} has no effect in tinykraft, and is kept"
