"""`tinykraft acls`: add, remove and list ACLs, with the options and the output of kafka-acls.sh.

--add --allow-principal User:alice --producer --topic orders
--add --allow-principal User:bob --consumer --topic orders --group billing
--list --topic orders --resource-pattern-type match
"""

import argparse
import sys
from collections.abc import Iterable
from enum import IntEnum

from tinykraft_wire.protocol.acls import Acl, AclFilter, AclOperation, AclPermissionType, PatternType, ResourceType

from tinykraft.cli.client.acls import EVERY_ACL, create_acls, delete_matching_acls, describe_acls
from tinykraft.cli.client.wire import Connection
from tinykraft.cli.commands.settings.acl_options import Entry, Resource, check_options, entries_by_resource, parser, resources
from tinykraft.cli.failures import UsageError
from tinykraft.cli.options import client_settings, connect, run
from tinykraft.cli.risks import warn
from tinykraft.controller.risks import of_acls


def main(argv: list[str]) -> int:
    return run(parser(__doc__), argv, _run)


def _run(options: argparse.Namespace) -> int:
    check_options(options)
    changes = {} if options.list else entries_by_resource(options)
    with connect(options, "acls", client_settings(options.command_config, [])) as cluster:
        node = cluster.any if options.bootstrap_controller is None else cluster.active_controller  # Returns a connection.
        if options.list:
            _list(node(), resources(options), options.principal)
        for resource, entries in changes.items():
            if options.add:
                _add(node(), resource, entries)
            elif options.force or _is_confirmed(resource, entries):
                _remove(node(), resource, entries)
    return 0


def _list(node: Connection, wanted: list[Resource], principals: list[str]) -> None:
    filters = [AclFilter(*resource) for resource in wanted] or [EVERY_ACL]
    found = {acl for acl_filter in filters for acl in describe_acls(node, acl_filter)}
    if not principals:
        _print(found)
    for principal in principals:
        print(f"ACLs for principal `{principal}`")
        _print(acl for acl in found if acl.principal == principal)


def _print(acls: Iterable[Acl]) -> None:
    by_resource: dict[Resource, list[Entry]] = {}
    for acl in sorted(acls):
        by_resource.setdefault(Resource(*acl[:3]), []).append(Entry(*acl[3:]))  # An Acl is a Resource followed by an Entry.
    for resource, entries in by_resource.items():
        print(f"Current ACLs for resource `{_resource_text(resource)}`:\n{_lines(entries)}\n")


def _add(node: Connection, resource: Resource, entries: list[Entry]) -> None:
    existing = {Entry(*acl[3:]) for acl in describe_acls(node, AclFilter(*resource))}
    for entry in entries:
        if entry in existing:
            print(f"Acl (pattern={_resource_text(resource)}, entry={_entry_text(entry)}) already exists.")
    new = [entry for entry in entries if entry not in existing]
    if not new:
        return
    print(f"Adding ACLs for resource `{_resource_text(resource)}`: \n {_lines(new)}\n")
    acls = [Acl._make((*resource, *entry)) for entry in new]
    create_acls(node, acls)
    warn(of_acls(acls, ()))  # Warns if a new DENY could stop replication between brokers.


def _is_confirmed(resource: Resource, entries: list[Entry]) -> bool:
    question = f"remove ACLs: \n {_lines(entries)}\n from" if entries else "delete all ACLs for"
    print(f"Are you sure you want to {question} resource filter `{_resource_text(resource)}`? (y/n)", flush=True)
    answer = sys.stdin.readline() if sys.stdin is not None else ""
    if not answer:
        raise UsageError("nobody has answered; --force removes without asking")
    return answer.strip().lower() in ("y", "yes")


def _remove(node: Connection, resource: Resource, entries: list[Entry]) -> None:
    """Remove these entries, or all ACLs of the resource if `entries` is empty."""
    every = AclFilter(*resource)
    wanted = [every._replace(**entry._asdict()) for entry in entries] or [every]
    removed = delete_matching_acls(node, wanted)
    warn(of_acls((), removed))  # Warns if the removal could stop replication between brokers.
    if not removed:
        # Kafka's tool prints nothing here, so users wrongly believe that the permission is gone.
        print(f"tinykraft acls: no ACL of `{_resource_text(resource)}` matched, so none was removed", file=sys.stderr)


def _resource_text(resource: Resource) -> str:
    kind, pattern_type = _name(ResourceType, resource.resource_type), _name(PatternType, resource.pattern_type)
    return f"ResourcePattern(resourceType={kind}, name={resource.name}, patternType={pattern_type})"


def _entry_text(entry: Entry) -> str:
    operation, permission = _name(AclOperation, entry.operation), _name(AclPermissionType, entry.permission_type)
    return f"(principal={entry.principal}, host={entry.host}, operation={operation}, permissionType={permission})"


def _lines(entries: list[Entry]) -> str:
    return "\n".join(f"\t{_entry_text(entry)}" for entry in entries)


def _name(kind: type[IntEnum], code: int) -> str:
    return next((member.name for member in kind if member == code), "UNKNOWN")
