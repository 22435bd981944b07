"""The options of `tinykraft acls`, and the resources and entries that they stand for. Source: ``AclCommand``."""

import argparse
from collections.abc import Sequence
from typing import NamedTuple

from tinykraft_wire.protocol.acls import (
    CLUSTER_NAME,
    OPERATIONS,
    WILDCARD,
    AclOperation,
    AclPermissionType,
    PatternType,
    ResourceType,
)

from tinykraft.cli.failures import UsageError
from tinykraft.cli.options import Parser, make_parser
from tinykraft.principal import acl_host, address_of

RESOURCE_OPTIONS = {
    "topic": ResourceType.TOPIC,
    "group": ResourceType.GROUP,
    "transactional-id": ResourceType.TRANSACTIONAL_ID,
    "delegation-token": ResourceType.DELEGATION_TOKEN,
    "user-principal": ResourceType.USER,
}
OPERATION_NAMES = {one.name.title().replace("_", ""): one for one in AclOperation if one is not AclOperation.ANY}
# What --producer and --consumer stand for.
ROLES: dict[str, dict[int, tuple[AclOperation, ...]]] = {
    "producer": {
        ResourceType.TOPIC: (AclOperation.WRITE, AclOperation.DESCRIBE, AclOperation.CREATE),
        ResourceType.TRANSACTIONAL_ID: (AclOperation.WRITE, AclOperation.DESCRIBE),
    },
    "consumer": {ResourceType.TOPIC: (AclOperation.READ, AclOperation.DESCRIBE), ResourceType.GROUP: (AclOperation.READ,)},
}
# An option, and those that cannot stand beside it.
EXCLUSIONS = {
    "list": ("producer", "consumer", "allow-principal", "allow-host", "deny-principal", "deny-host"),
    "producer": ("operation", "deny-principal", "deny-host"),
    "consumer": ("operation", "deny-principal", "deny-host"),
}
# An option, and those that it needs.
NEEDS = {
    "principal": ("list",),
    "idempotent": ("producer",),
    "producer": ("topic", "allow-principal"),
    "consumer": ("topic", "group", "allow-principal"),
    "allow-host": ("allow-principal",),
    "deny-host": ("deny-principal",),
}


class Resource(NamedTuple):
    """The first three fields of an ACL."""

    resource_type: int
    name: str
    pattern_type: int


class Entry(NamedTuple):
    """The other four."""

    principal: str
    host: str
    operation: int
    permission_type: int


CLUSTER = Resource(ResourceType.CLUSTER, CLUSTER_NAME, PatternType.LITERAL)


def parser(description: str | None) -> Parser:
    made = make_parser("acls", description, controllers=True)
    for action in ("add", "remove", "list"):
        made.add_argument(f"--{action}", action="store_true", help=f"{action} ACLs")
    for option in RESOURCE_OPTIONS:
        made.add_argument(
            f"--{option}", action="append", default=[], metavar="NAME", help="a resource, or '*' for all of its type"
        )
    made.add_argument("--cluster", action="store_true", help="the cluster as a resource")
    made.add_argument(
        "--resource-pattern-type",
        type=str.lower,
        choices=[one.name.lower() for one in PatternType],
        default="literal",
        help="literal (default) or prefixed. To list or remove also any: both with that name; match: all that affect that name",
    )
    for verb in ("allow", "deny"):
        made.add_argument(
            f"--{verb}-principal", action="append", default=[], type=_principal, metavar="User:NAME", help="or 'User:*'"
        )
        made.add_argument(f"--{verb}-host", action="append", default=[], type=str.strip, metavar="ADDRESS", help="default: '*'")
    made.add_argument(
        "--operation", action="append", default=[], type=_operation, help=f"{', '.join(OPERATION_NAMES)}; default: All"
    )
    made.add_argument("--principal", action="append", default=[], type=_principal, help="with --list: only its ACLs")
    made.add_argument("--producer", action="store_true", help="Write, Describe and Create on topics; also for --transactional-id")
    made.add_argument("--consumer", action="store_true", help="Read and Describe on topics, Read on groups")
    made.add_argument("--idempotent", action="store_true", help="with --producer: IdempotentWrite on the cluster")
    made.add_argument("--force", action="store_true", help="remove without asking")
    return made


def _principal(text: str) -> str:
    if ":" not in text:
        raise argparse.ArgumentTypeError(f"{text} lacks its type, as in User:{text}")
    return text.strip()


def _operation(text: str) -> AclOperation:
    for name, operation in OPERATION_NAMES.items():
        if text.strip().replace("_", "").lower() == name.lower():
            return operation
    raise argparse.ArgumentTypeError(f"{text} is not one of {', '.join(OPERATION_NAMES)}")


def check_options(options: argparse.Namespace) -> None:
    """Raises UsageError for options that contradict each other, or that would be ignored."""
    given = {name.replace("_", "-") for name, value in vars(options).items() if value}
    if len(given & {"add", "remove", "list"}) != 1:
        raise UsageError("exactly one of --list, --add and --remove is needed")
    for option in sorted(given):
        if other := next((one for one in EXCLUSIONS.get(option, ()) if one in given), None):
            raise UsageError(f"--{option} cannot be used with --{other}")
        if other := next((one for one in NEEDS.get(option, ()) if one not in given), None):
            raise UsageError(f"--{option} needs --{other}")
    if options.consumer and not options.producer and given & {"cluster", "transactional-id"}:
        raise UsageError("--consumer takes no --cluster and no --transactional-id")
    if (options.add or options.operation) and not options.list and not given & {"allow-principal", "deny-principal"}:
        raise UsageError("--allow-principal or --deny-principal is needed")
    if options.add and options.resource_pattern_type in ("any", "match"):
        raise UsageError(f"--resource-pattern-type {options.resource_pattern_type} cannot be added; use literal or prefixed")
    if options.cluster and options.resource_pattern_type == "prefixed":
        raise UsageError("--cluster cannot be prefixed; give it a command of its own")


def resources(options: argparse.Namespace) -> list[Resource]:
    pattern_type = PatternType[options.resource_pattern_type.upper()]
    found = [
        Resource(kind, name if kind is ResourceType.TRANSACTIONAL_ID else name.strip(), pattern_type)
        for option, kind in RESOURCE_OPTIONS.items()
        for name in getattr(options, option.replace("-", "_"))
    ]
    return [*found, CLUSTER] if options.cluster or options.idempotent else found


def entries_by_resource(options: argparse.Namespace) -> dict[Resource, list[Entry]]:
    """What is to be added or removed; no entries stand for all.

    Raises UsageError if the options do not name valid resources and entries.
    """
    if not resources(options):
        raise UsageError("a resource is needed: --topic, --group, --transactional-id or --cluster")
    found = {}
    for resource in resources(options):
        operations = _operations(resource, options)
        if wrong := [one for one in operations if one not in (AclOperation.ALL, *OPERATIONS[resource.resource_type])]:
            allowed = ", ".join(one.name for one in OPERATIONS[resource.resource_type])
            raise UsageError(
                f"{ResourceType(resource.resource_type).name} has no operation {wrong[0].name}, only {allowed} and ALL"
            )
        if operations:
            found[resource] = list(dict.fromkeys(_entries(options, operations)))
    return found


def _operations(resource: Resource, options: argparse.Namespace) -> Sequence[AclOperation]:
    roles = [ROLES[name] for name in ROLES if getattr(options, name)]
    if not roles:
        return options.operation or [AclOperation.ALL]
    if resource == CLUSTER and options.idempotent:
        return [AclOperation.IDEMPOTENT_WRITE]
    return [operation for role in roles for operation in role.get(resource.resource_type, ())]


def _entries(options: argparse.Namespace, operations: Sequence[AclOperation]) -> list[Entry]:
    sides = (
        (AclPermissionType.ALLOW, options.allow_principal, options.allow_host),
        (AclPermissionType.DENY, options.deny_principal, options.deny_host),
    )
    return [
        Entry(principal, spelling, operation, permission_type)
        for permission_type, principals, hosts in sides
        for principal in principals
        for host in hosts or [WILDCARD]
        for spelling in _spellings(host, is_new=options.add)
        for operation in operations
    ]


def _spellings(host: str, *, is_new: bool) -> list[str]:
    """Brokers compare the text of an address. A new ACL gets their spelling; one that another tool has added may have any."""
    if is_new and host != WILDCARD and address_of(host) is None:
        raise UsageError(f"the host {host} would match no client: brokers compare with one IP address, not a name or a range")
    return [acl_host(host)] if is_new else [host, acl_host(host)]
