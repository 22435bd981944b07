"""Defines the options of `tinykraft acls`, and converts them to ACL resources and entries. Source: Kafka's ``AclCommand``."""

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
OPERATION_NAMES = {member.name.title().replace("_", ""): member for member in AclOperation if member is not AclOperation.ANY}
# The operations that --producer and --consumer grant, by resource type.
ROLES: dict[str, dict[int, tuple[AclOperation, ...]]] = {
    "producer": {
        ResourceType.TOPIC: (AclOperation.WRITE, AclOperation.DESCRIBE, AclOperation.CREATE),
        ResourceType.TRANSACTIONAL_ID: (AclOperation.WRITE, AclOperation.DESCRIBE),
    },
    "consumer": {ResourceType.TOPIC: (AclOperation.READ, AclOperation.DESCRIBE), ResourceType.GROUP: (AclOperation.READ,)},
}
# For each option, the options that cannot be combined with it.
EXCLUSIONS = {
    "list": ("producer", "consumer", "allow-principal", "allow-host", "deny-principal", "deny-host"),
    "producer": ("operation", "deny-principal", "deny-host"),
    "consumer": ("operation", "deny-principal", "deny-host"),
}
# For each option, the options that it requires.
NEEDS = {
    "principal": ("list",),
    "idempotent": ("producer",),
    "producer": ("topic", "allow-principal"),
    "consumer": ("topic", "group", "allow-principal"),
    "allow-host": ("allow-principal",),
    "deny-host": ("deny-principal",),
}


class Resource(NamedTuple):
    """The resource pattern that an ACL applies to."""

    resource_type: int
    name: str
    pattern_type: int


class Entry(NamedTuple):
    """The part of an ACL that allows or denies a principal an operation from a host."""

    principal: str
    host: str
    operation: int
    permission_type: int


CLUSTER = Resource(ResourceType.CLUSTER, CLUSTER_NAME, PatternType.LITERAL)


def parser(description: str | None) -> Parser:
    parser = make_parser("acls", description, controllers=True)
    for action in ("add", "remove", "list"):
        parser.add_argument(f"--{action}", action="store_true", help=f"{action} ACLs")
    for option in RESOURCE_OPTIONS:
        parser.add_argument(
            f"--{option}", action="append", default=[], metavar="NAME", help="a resource, or '*' for all of its type"
        )
    parser.add_argument("--cluster", action="store_true", help="the cluster as a resource")
    parser.add_argument(
        "--resource-pattern-type",
        type=str.lower,
        choices=[pattern_type.name.lower() for pattern_type in PatternType],
        default="literal",
        help="literal (default) or prefixed. To list or remove also any: both with that name; match: all that affect that name",
    )
    for verb in ("allow", "deny"):
        parser.add_argument(
            f"--{verb}-principal", action="append", default=[], type=_principal, metavar="User:NAME", help="or 'User:*'"
        )
        parser.add_argument(f"--{verb}-host", action="append", default=[], type=str.strip, metavar="ADDRESS", help="default: '*'")
    parser.add_argument(
        "--operation", action="append", default=[], type=_operation, help=f"{', '.join(OPERATION_NAMES)}; default: All"
    )
    parser.add_argument("--principal", action="append", default=[], type=_principal, help="with --list: only its ACLs")
    parser.add_argument(
        "--producer", action="store_true", help="Write, Describe and Create on topics; also for --transactional-id"
    )
    parser.add_argument("--consumer", action="store_true", help="Read and Describe on topics, Read on groups")
    parser.add_argument("--idempotent", action="store_true", help="with --producer: IdempotentWrite on the cluster")
    parser.add_argument("--force", action="store_true", help="remove without asking")
    return parser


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
        if other := next((excluded for excluded in EXCLUSIONS.get(option, ()) if excluded in given), None):
            raise UsageError(f"--{option} cannot be used with --{other}")
        if other := next((needed for needed in NEEDS.get(option, ()) if needed not in given), None):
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
    """Return the entries to add or remove; an empty list removes all. Raises UsageError for an invalid resource or operation."""
    if not resources(options):
        raise UsageError("a resource is needed: --topic, --group, --transactional-id or --cluster")
    found = {}
    for resource in resources(options):
        operations = _operations(resource, options)
        valid = OPERATIONS[resource.resource_type]
        if wrong := [operation for operation in operations if operation not in (AclOperation.ALL, *valid)]:
            kind, allowed = ResourceType(resource.resource_type).name, ", ".join(operation.name for operation in valid)
            raise UsageError(f"{kind} has no operation {wrong[0].name}, only {allowed} and ALL")
        if operations:
            found[resource] = list(dict.fromkeys(_entries(options, operations)))
    return found


def _operations(resource: Resource, options: argparse.Namespace) -> Sequence[AclOperation]:
    """Return the operations for a resource: those that --producer and --consumer imply, or else --operation, or else ALL."""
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
    """Return the host in the brokers' canonical form, since they compare addresses as text; for a removal, also as typed."""
    if is_new and host != WILDCARD and address_of(host) is None:
        raise UsageError(f"the host {host} would match no client: brokers compare with one IP address, not a name or a range")
    return [acl_host(host)] if is_new else [host, acl_host(host)]
