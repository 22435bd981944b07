"""Handles CreateAcls and DeleteAcls on the controller, as Kafka's ``AclControlManager`` and ``AclApis`` do."""

from collections.abc import Iterable
from uuid import UUID

from tinykraft_wire.protocol.acls import Acl, AclFilter, PatternType, problem
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages.create_acls import AclCreation, AclCreationResult, CreateAclsRequest, CreateAclsResponse
from tinykraft_wire.protocol.messages.delete_acls import (
    DeleteAclsFilter,
    DeleteAclsFilterResult,
    DeleteAclsMatchingAcl,
    DeleteAclsRequest,
    DeleteAclsResponse,
)
from tinykraft_wire.protocol.messages.describe_acls import DescribeAclsRequest
from tinykraft_wire.protocol.messages.metadata_records import AccessControlEntryRecord, RemoveAccessControlEntryRecord

from tinykraft.authorizer.port import NO_AUTHORIZER
from tinykraft.controller.context import RECORDS_PER_REQUEST_MAX, DecisionContext
from tinykraft.core import Result


def create_acls(request: CreateAclsRequest, context: DecisionContext) -> Result[Record, CreateAclsResponse]:
    """Create the requested ACLs. Each succeeds or fails on its own, and one that already exists is not an error."""
    if not context.authorizer.is_enabled:
        return Result(refuse_create(request, KafkaError(ErrorCode.SECURITY_DISABLED, NO_AUTHORIZER)))
    known = set(context.image.acls.values())
    results, records = [], list[Record]()
    for acl in map(acl_of, request.creations):
        wrong = problem(acl)  # Why the ACL is invalid, or None.
        results.append(AclCreationResult(error_code=ErrorCode.INVALID_REQUEST if wrong else ErrorCode.NONE, error_message=wrong))
        if not wrong and acl not in known:
            known.add(acl)
            records.append(AccessControlEntryRecord(id=context.randomness.uuid4(), **acl._asdict()))
        if len(records) > RECORDS_PER_REQUEST_MAX:
            text = f"Cannot create more than {RECORDS_PER_REQUEST_MAX} acls in a single operation."
            return Result(refuse_create(request, KafkaError(ErrorCode.POLICY_VIOLATION, text)))
    return Result(CreateAclsResponse(results=results), records)


def unknown_element(rules: Iterable[Acl | AclFilter]) -> KafkaError | None:
    """Return the error for a request in which any rule has the code UNKNOWN (0). Kafka carries out no part of such a request."""
    for rule in rules:
        if 0 in (rule.resource_type, rule.pattern_type, rule.operation, rule.permission_type):
            return KafkaError(ErrorCode.INVALID_REQUEST, problem(rule))
    return None


def acl_of(creation: AclCreation) -> Acl:
    return Acl(
        creation.resource_type,
        creation.resource_name,
        creation.resource_pattern_type,
        creation.principal,
        creation.host,
        creation.operation,
        creation.permission_type,
    )


def refuse_create(request: CreateAclsRequest, error: KafkaError) -> CreateAclsResponse:
    refusal = AclCreationResult(error_code=error.code, error_message=error.message)
    return CreateAclsResponse(results=[refusal] * len(request.creations))


def delete_acls(request: DeleteAclsRequest, context: DecisionContext) -> Result[Record, DeleteAclsResponse]:
    """Delete the ACLs that match the filters. One that matches several is removed once, and reported for each filter."""
    if not context.authorizer.is_enabled:
        return Result(refuse_delete(request, KafkaError(ErrorCode.SECURITY_DISABLED, NO_AUTHORIZER)))
    # The existing ACLs (`image` is the cluster's metadata) by resource name. The key None has all of them.
    by_name: dict[str | None, list[tuple[UUID, Acl]]] = {None: list(context.image.acls.items())}
    for pair in by_name[None]:
        by_name.setdefault(pair[1].resource_name, []).append(pair)
    results, removed = [], dict[UUID, None]()
    for wanted in map(filter_of, request.filters):
        if wrong := problem(wanted):
            results.append(DeleteAclsFilterResult(error_code=ErrorCode.INVALID_REQUEST, error_message=wrong))
            continue
        found = {acl_id: acl for acl_id, acl in by_name.get(exact_name(wanted), ()) if wanted.matches(acl)}
        removed.update(dict.fromkeys(found))
        if len(removed) > RECORDS_PER_REQUEST_MAX:
            text = f"Cannot remove more than {RECORDS_PER_REQUEST_MAX} acls in a single delete operation."
            return Result(refuse_delete(request, KafkaError(ErrorCode.INVALID_REQUEST, text)))
        matching = [DeleteAclsMatchingAcl(error_message=None, **acl._asdict()) for acl in found.values()]
        results.append(DeleteAclsFilterResult(error_message=None, matching_acls=matching))
    return Result(DeleteAclsResponse(filter_results=results), [RemoveAccessControlEntryRecord(id=acl_id) for acl_id in removed])


def filter_of(message: DeleteAclsFilter | DescribeAclsRequest) -> AclFilter:
    pattern = (message.resource_type_filter, message.resource_name_filter, message.pattern_type_filter)
    return AclFilter(*pattern, message.principal_filter, message.host_filter, message.operation, message.permission_type)


def exact_name(wanted: AclFilter) -> str | None:
    """Return the resource name that every matching ACL has, or None if the filter must be tried on all ACLs."""
    return None if wanted.pattern_type == PatternType.MATCH else wanted.resource_name


def refuse_delete(request: DeleteAclsRequest, error: KafkaError) -> DeleteAclsResponse:
    refusal = DeleteAclsFilterResult(error_code=error.code, error_message=error.message)
    return DeleteAclsResponse(filter_results=[refusal] * len(request.filters))


# For `manager`: each request's handler, which returns the response and the records to append, and its error response builder.
DECISIONS = {CreateAclsRequest: (create_acls, refuse_create), DeleteAclsRequest: (delete_acls, refuse_delete)}
