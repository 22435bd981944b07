"""`tinykraft configs`: settings of topics, brokers and groups, SCRAM users and quotas, as kafka-configs.sh takes and shows them.

--alter --topic orders --add-config 'retention.ms=60000,cleanup.policy=[compact,delete]'
--alter --group workers --add-config share.auto.offset.reset=earliest
--alter --user alice --add-config 'SCRAM-SHA-512=[password=alice-secret]'
--alter --user alice --add-config producer_byte_rate=1048576
--describe --entity-type users
"""

import argparse
import re

from tinykraft_wire.protocol.messages.describe_configs import DescribeConfigsResourceResult
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)
from tinykraft_wire.protocol.messages.list_config_resources import ListConfigResourcesRequest, ListConfigResourcesResponse
from tinykraft_wire.protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse

from tinykraft.cli import risks
from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.configs import DELETE, SET, describe_configs
from tinykraft.cli.client.wire import Connection
from tinykraft.cli.commands.settings import configs_clients
from tinykraft.cli.commands.settings.configs_clients import CLIENTS, DEFAULT, IPS, USERS, Entity
from tinykraft.cli.failures import UsageError, check
from tinykraft.cli.options import Parser, client_settings, connect, make_parser, read_properties, run
from tinykraft.config.entries import ConfigSource
from tinykraft.metadata.image import BROKER_RESOURCE, GROUP_RESOURCE, TOPIC_RESOURCE

TOPICS, BROKERS, GROUPS = "topics", "brokers", "groups"
RESOURCES = {TOPICS: TOPIC_RESOURCE, BROKERS: BROKER_RESOURCE, GROUPS: GROUP_RESOURCE}
# The config source of a value that was set on the entity itself, and (`SOURCES`) the names that Kafka prints for sources.
OWN_SOURCES = {TOPICS: ConfigSource.TOPIC, BROKERS: ConfigSource.DYNAMIC_BROKER, GROUPS: ConfigSource.GROUP}
TYPES = (TOPICS, BROKERS, GROUPS, USERS, CLIENTS, IPS)
SOURCES = {source.value: f"{source.name}_CONFIG" for source in ConfigSource} | {
    source.value: f"DYNAMIC_{source.name}_CONFIG" for source in (ConfigSource.TOPIC, ConfigSource.GROUP)
}
_KEY = r"[$\w.-]+"
# Matches one `key=[a,b]` (group 2) or `key=value` (group 3). A bracketed value ends at the `]` before the next key or the end.
_ADDED = re.compile(rf"\s*({_KEY})\s*=\s*(?:\[(.*?)\]\s*(?:,(?=\s*{_KEY}\s*=)|,?\s*\Z)|([^,\[]*)(?:,|\Z))", re.DOTALL | re.ASCII)


def main(argv: list[str]) -> int:
    return run(_parser(), argv, _run)


def _parser() -> Parser:
    parser = make_parser("configs", __doc__, controllers=True)
    action = parser.add_mutually_exclusive_group(required=True)
    action.add_argument("--alter", action="store_true", help="change the settings of one entity")
    action.add_argument("--describe", action="store_true", help="show those of one entity, or of all of a type")
    parser.add_argument("--all", action="store_true", help="with --describe: also defaults and settings from files")
    parser.add_argument("--entity-type", dest="types", action="append", default=[], choices=TYPES)
    parser.add_argument("--entity-name", dest="names", action="append", default=[], metavar="NAME")
    parser.add_argument("--entity-default", dest="names", action="append_const", const=DEFAULT, help="the default of a type")
    for kind in TYPES:  # `kind[:-1]` is the singular, as in --topic.
        parser.add_argument(f"--{kind[:-1]}", dest=kind, metavar="NAME", help=f"as --entity-type {kind} --entity-name NAME")
        if kind not in (TOPICS, GROUPS):
            parser.add_argument(f"--{kind[:-1]}-defaults", dest=kind, action="store_const", const=DEFAULT, help="its default")
    added = parser.add_mutually_exclusive_group()
    added.add_argument("--add-config", action="append", default=[], metavar="K=V,K=[V,V]", help="settings to set")
    added.add_argument("--add-config-file", metavar="FILE", help="a properties file of them; keeps a password out of `ps`")
    parser.add_argument("--delete-config", action="append", default=[], metavar="K,K", help="settings to remove")
    parser.refuse("--broker-logger", "--client-metrics")
    return parser


def _run(options: argparse.Namespace) -> int:
    entity = _entity(options)
    added = {name: _without_brackets(value) for name, value in read_properties(options.add_config_file).items()}
    for text in options.add_config:
        added |= parse_added(text)
    deleted = [name.strip() for text in options.delete_config for name in text.split(",") if name.strip()]
    if options.alter != bool(added or deleted):
        raise UsageError("--alter needs --add-config, --add-config-file or --delete-config, and --describe takes none of them")
    if options.alter and None in entity.values():
        raise UsageError("--alter needs --entity-name or --entity-default for each --entity-type")
    kind, name = next(iter(entity.items()))
    with connect(options, "configs", client_settings(options.command_config, [])) as cluster:
        if options.describe and kind in RESOURCES:
            _describe(cluster, kind, name, everything=options.all, controllers=options.bootstrap_controller is not None)
        elif options.describe:  # Users, clients and IP addresses have quotas and passwords instead of settings.
            configs_clients.describe(cluster.any(), entity)
        else:
            broker = cluster.any() if options.bootstrap_controller is None else cluster.active_controller()
            if kind in RESOURCES:
                has_metadata = options.bootstrap_controller is None  # Controllers serve no Metadata requests.
                node = cluster.node(int(name)) if kind == BROKERS and name and has_metadata else broker
                changes = dict.fromkeys(deleted) | added  # None deletes.
                found = risks.checked(  # Warnings are worked out before the change, and printed after it.
                    risks.of_settings(cluster, node, RESOURCES[kind], name or DEFAULT, changes, has_metadata=has_metadata)
                )
                _alter(node, kind, name or DEFAULT, added, deleted)
                risks.warn(found)
            else:
                configs_clients.alter(broker, entity, added, deleted)
                if name and any(key.upper().startswith("SCRAM") for key in (*added, *deleted)):
                    risks.warn(risks.of_credentials(cluster, name, added, deleted))
            what = f"config for {kind[:-1]} {name}" if name else f"default config for {kind} in the cluster"
            print(f"Completed updating {what}.")
    return 0


def _entity(options: argparse.Namespace) -> Entity:
    """Return the selected entity types, each with a name, DEFAULT ("") for the type's default, or None for all entities."""
    flagged = {kind: getattr(options, kind) for kind in TYPES if getattr(options, kind) is not None}
    if flagged and (options.types or options.names):
        raise UsageError("--entity-type, --entity-name and --entity-default cannot be used with options such as --topic")
    if len(options.names) > len(options.types) or len(set(options.types)) < len(options.types):
        raise UsageError("each --entity-name or --entity-default needs an --entity-type of its own")
    entity: Entity = flagged or dict.fromkeys(options.types) | dict(zip(options.types, options.names, strict=False))
    if len(entity) != 1 and entity.keys() != {USERS, CLIENTS}:
        raise UsageError("one --entity-type is needed, or users and clients together")
    if entity.get(TOPICS) == DEFAULT:
        raise UsageError("topics have no default entity; set the broker's setting with --entity-type brokers --entity-default")
    if entity.get(GROUPS) == DEFAULT:
        raise UsageError("groups have no default entity; their defaults are the broker's group.consumer.* and group.share.*")
    if not re.fullmatch("[0-9]{0,10}", entity.get(BROKERS) or ""):
        raise UsageError(f"the name of a broker is its id, not {entity[BROKERS]}")
    return entity


def parse_added(text: str) -> dict[str, str]:
    """Parse `k1=v1,k2=[v2,v3]`. Raises UsageError if it is malformed, without quoting the text, which may hold a password."""
    found, position = {}, 0
    while text[position:].strip():
        pair = _ADDED.match(text, position)
        if pair is None:
            raise UsageError("--add-config takes key=value pairs with commas between; put a value with commas in [brackets]")
        found[pair[1]] = (pair[3] if pair[2] is None else pair[2]).strip()
        position = pair.end()
    return found


def _without_brackets(value: str) -> str:
    return value[1:-1] if value.startswith("[") and value.endswith("]") else value


def _alter(broker: Connection, kind: str, name: str, added: dict[str, str], deleted: list[str]) -> None:
    changes = [AlterableConfig(name=key, config_operation=DELETE, value="") for key in deleted]
    changes += [AlterableConfig(name=key, config_operation=SET, value=value) for key, value in added.items()]
    resource = AlterConfigsResource(resource_type=RESOURCES[kind], resource_name=name, configs=changes)
    for result in broker.ask(IncrementalAlterConfigsRequest(resources=[resource]), IncrementalAlterConfigsResponse).responses:
        check(result.error_code, f"{kind[:-1]} '{name}'" if name else kind, result.error_message)


def _describe(cluster: Cluster, kind: str, name: str | None, *, everything: bool, controllers: bool) -> None:
    if kind == BROKERS:
        existing = [*(str(node_id) for node_id in sorted(broker.broker_id for broker in cluster.describe().brokers)), DEFAULT]
    elif controllers and name is not None:  # A controller cannot list topics or groups, so assume that it exists.
        existing = [name]
    elif kind == GROUPS:
        existing = _groups(cluster)
    else:
        existing = sorted(str(topic.name) for topic in cluster.metadata(None).topics)
    if name is not None and name not in existing and not everything:
        print(f"The {kind[:-1]} '{name}' doesn't exist and doesn't have dynamic config.")
        return
    for entity_name in existing if name is None else [name]:
        broker = cluster.node(int(entity_name)) if kind == BROKERS and entity_name else cluster.any()
        (result,) = describe_configs(broker, RESOURCES[kind], [entity_name], synonyms=True)
        check(result.error_code, f"{kind[:-1]} '{entity_name}'" if entity_name else kind, result.error_message)
        if entity_name:
            print(f"{'All' if everything else 'Dynamic'} configs for {kind[:-1]} {entity_name} are:")
            own = OWN_SOURCES[kind]
        else:
            print(f"Default configs for {kind} in the cluster are:")
            own = ConfigSource.DYNAMIC_DEFAULT_BROKER
        for entry in sorted(result.configs, key=lambda entry: entry.name):
            if everything or entry.config_source == own:
                print(_line(entry))


def _groups(cluster: Cluster) -> list[str]:
    """Return the ids of the existing groups, and of groups that have settings but were never joined."""
    request = ListConfigResourcesRequest(resource_types=[GROUP_RESOURCE])
    found = {resource.resource_name for resource in cluster.any().ask(request, ListConfigResourcesResponse).config_resources}
    for node_id in cluster.node_ids():
        found |= {group.group_id for group in cluster.node(node_id).ask(ListGroupsRequest(), ListGroupsResponse).groups}
    return sorted(found)


def _line(entry: DescribeConfigsResourceResult) -> str:
    def pair(name: str, value: str | None) -> str:
        return f"{name}={'null' if value is None else value}"

    synonyms = ", ".join(
        f"{SOURCES.get(synonym.source, 'UNKNOWN')}:{pair(synonym.name, synonym.value)}" for synonym in entry.synonyms
    )
    return f"  {pair(entry.name, entry.value)} sensitive={str(entry.is_sensitive).lower()} synonyms={{{synonyms}}}"
