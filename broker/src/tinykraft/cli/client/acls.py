"""Sends the requests that describe, create and delete ACLs. A broker's error is raised as KafkaError."""

from collections.abc import Iterable
from typing import Any

from tinykraft_wire.protocol.acls import Acl, AclFilter
from tinykraft_wire.protocol.messages.create_acls import AclCreation, CreateAclsRequest, CreateAclsResponse
from tinykraft_wire.protocol.messages.delete_acls import DeleteAclsFilter, DeleteAclsRequest, DeleteAclsResponse
from tinykraft_wire.protocol.messages.describe_acls import DescribeAclsRequest, DescribeAclsResponse

from tinykraft.cli.client.wire import Connection
from tinykraft.cli.failures import check

EVERY_ACL = AclFilter()


def describe_acls(node: Connection, wanted: AclFilter = EVERY_ACL) -> list[Acl]:
    response = node.ask(DescribeAclsRequest(**_filter_fields(wanted)), DescribeAclsResponse)
    check(response.error_code, "listing ACLs", response.error_message)
    return [
        Acl(
            resource.resource_type,
            resource.resource_name,
            resource.pattern_type,
            acl.principal,
            acl.host,
            acl.operation,
            acl.permission_type,
        )
        for resource in response.resources
        for acl in resource.acls
    ]


def create_acls(node: Connection, acls: Iterable[Acl]) -> None:
    names = [field.name for field in AclCreation.FIELDS]  # An `Acl` tuple has the same fields, in the same order.
    creations = [AclCreation(**dict(zip(names, acl, strict=True))) for acl in acls]
    for result in node.ask(CreateAclsRequest(creations=creations), CreateAclsResponse).results:
        check(result.error_code, "adding ACLs", result.error_message)


def delete_acls(node: Connection, wanted: Iterable[Acl | AclFilter]) -> bool:
    """Delete the matching ACLs, and return whether there were any."""
    return bool(delete_matching_acls(node, wanted))


def delete_matching_acls(node: Connection, wanted: Iterable[Acl | AclFilter]) -> list[Acl]:
    request = DeleteAclsRequest(filters=[DeleteAclsFilter(**_filter_fields(acl_filter)) for acl_filter in wanted])
    results = node.ask(request, DeleteAclsResponse).filter_results
    for result in results:
        check(result.error_code, "removing ACLs", result.error_message)
        for acl in result.matching_acls:
            check(acl.error_code, "removing ACLs", acl.error_message)
    return [Acl._make(getattr(acl, name) for name in Acl._fields) for result in results for acl in result.matching_acls]


def _filter_fields(wanted: Acl | AclFilter) -> dict[str, Any]:
    """Return a filter as keyword arguments. DescribeAcls and DeleteAcls have the same filter fields, in the same order."""
    return {field.name: value for field, value in zip(DeleteAclsFilter.FIELDS, wanted, strict=True)}
