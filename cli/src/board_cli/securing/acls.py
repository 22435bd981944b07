"""Derives each service's Kafka ACLs from `[tool.board]` in its pyproject.toml; grants them, or checks an external cluster's."""

import time
from collections.abc import Callable, Iterator
from contextlib import closing

from board_lessons.drill import PLAYGROUND
from tinykraft_wire.client.blocking import BlockingConnection
from tinykraft_wire.client.exchange import ConnectionFailed, LoginFailed, RequestFailed
from tinykraft_wire.client.rights import Right, missing_rights
from tinykraft_wire.protocol.acls import CLUSTER_NAME, WILDCARD, Acl, AclOperation, AclPermissionType, PatternType, ResourceType
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.create_acls import AclCreation, CreateAclsRequest, CreateAclsResponse
from tinykraft_wire.protocol.messages.delete_acls import DeleteAclsFilter, DeleteAclsRequest, DeleteAclsResponse
from tinykraft_wire.protocol.messages.describe_acls import DescribeAclsRequest, DescribeAclsResponse

from board_cli.clients import queues
from board_cli.deployment import kafka_clients
from board_cli.errors import CliError
from board_cli.services import SERVICES, Service
from board_cli.startup.partitions import HISTORY_TOPIC
from board_cli.waiting import attempts

READ, WRITE, DESCRIBE = AclOperation.READ, AclOperation.WRITE, AclOperation.DESCRIBE
TOPIC, GROUP = ResourceType.TOPIC, ResourceType.GROUP
GRANT_SECONDS = 90.0
CHECK_SECONDS = 15.0
REQUEST_SECONDS = 5.0
PAUSE_SECONDS = 0.2


def needed_by(service: Service) -> Iterator[Right]:
    """Yield the rights that a service needs on any cluster; `wanted` adds more. A publisher reads its topic to detect loss."""
    for topic in (*service.topics, *service.writes, *[service.jobs_topic] * service.jobs):  # `jobs` is a bool: one topic or none.
        yield from (Right(WRITE, TOPIC, topic), Right(READ, TOPIC, topic))
    if service.jobs:
        yield Right(READ, GROUP, service.jobs_topic)
    if service.group:
        yield Right(READ, GROUP, service.group)
        for topic in service.consumed:
            yield from (Right(READ, TOPIC, topic), Right(WRITE, TOPIC, f"{topic}.{service.group}.dlt"))
    if service.topics or service.writes or service.group:
        yield Right(DESCRIBE, GROUP, kafka_clients.READER_GROUP)  # The group id of consumers that never commit.


def needed() -> list[Right]:
    return sorted({right for service in SERVICES.values() for right in needed_by(service)})


def wanted() -> set[Acl]:
    """Return all ACLs for the board's own brokers: `needed_by`, the partition history, task queues, and the web console's."""
    found = {_allow(service, right) for service in SERVICES.values() for right in needed_by(service)}
    for service in SERVICES.values():
        if service.topics or service.writes:
            found.add(_allow(service, Right(READ, TOPIC, HISTORY_TOPIC)))
        if service.has_queue:
            rights = (*queues.rights_to_use(service.jobs_topic), *queues.rights_to_create(service.jobs_topic))
            found |= {_allow(service, right) for right in rights}
    read_only = [Right(READ, TOPIC, right.name) for right in needed() if right.resource_type == TOPIC]
    read_only += [Right(DESCRIBE, kind, WILDCARD) for kind in (TOPIC, GROUP, ResourceType.TRANSACTIONAL_ID)]
    read_only += [Right(AclOperation.DESCRIBE_CONFIGS, TOPIC, WILDCARD), Right(DESCRIBE, ResourceType.CLUSTER, CLUSTER_NAME)]
    for service in SERVICES.values():
        if service.keys:  # The service with the token keys hosts the console, which describes everything and shows records.
            found |= {_allow(service, right) for right in read_only}
            prefixes = (PLAYGROUND, f"{queues.NAMESPACE}.")
            found |= {_allow(service, Right(READ, TOPIC, prefix), PatternType.PREFIXED) for prefix in prefixes}
    return found


def _allow(service: Service, right: Right, pattern: PatternType = PatternType.LITERAL) -> Acl:
    principal = f"User:{service.name}"
    return Acl(right.resource_type, right.name, pattern, principal, WILDCARD, right.operation, AclPermissionType.ALLOW)


def grant(bootstrap_servers: str, check: Callable[[], None]) -> None:
    """Give the services exactly the ACLs of `wanted`, and wait for every broker. Other users' ACLs stay. Raises CliError."""
    deadline = time.monotonic() + GRANT_SECONDS
    security = kafka_clients.security(bootstrap_servers)
    for server in bootstrap_servers.split(","):
        host, _, port = server.rpartition(":")
        for _ in attempts(deadline - time.monotonic(), PAUSE_SECONDS, check):
            try:
                with closing(BlockingConnection(host, int(port), "board", REQUEST_SECONDS, security)) as connection:
                    if not (problem := _adjust(connection)):
                        break
            except (OSError, RequestFailed) as error:
                problem = str(error)
        else:
            raise CliError(f"the ACLs could not be set on the broker at {server}: {problem}")


def _adjust(connection: BlockingConnection) -> str:
    """Create missing ACLs and delete stale ones. Return what differed, or an empty string if nothing did."""
    request = DescribeAclsRequest(
        resource_type_filter=ResourceType.ANY,
        resource_name_filter=None,
        pattern_type_filter=PatternType.ANY,
        principal_filter=None,
        host_filter=None,
        operation=AclOperation.ANY,
        permission_type=AclPermissionType.ALLOW,
    )
    listed = connection.ask(request, DescribeAclsResponse)
    if listed.error_code != ErrorCode.NONE:
        return listed.error_message or f"error {listed.error_code}"
    ours, acls = {f"User:{name}" for name in SERVICES}, wanted()
    found = {
        Acl(on.resource_type, on.resource_name, on.pattern_type, acl.principal, acl.host, acl.operation, acl.permission_type)
        for on in listed.resources
        for acl in on.acls
        if acl.principal in ours
    }
    if missing := sorted(acls - found):
        connection.ask(CreateAclsRequest(creations=[_creation(acl) for acl in missing]), CreateAclsResponse)
    if stale := sorted(found - acls):
        connection.ask(DeleteAclsRequest(filters=[_filter(acl) for acl in stale]), DeleteAclsResponse)
    return f"{len(missing)} are missing, and {len(stale)} are not removed" if missing or stale else ""


def _creation(acl: Acl) -> AclCreation:
    return AclCreation(
        resource_type=acl.resource_type,
        resource_name=acl.resource_name,
        resource_pattern_type=acl.pattern_type,
        principal=acl.principal,
        host=acl.host,
        operation=acl.operation,
        permission_type=acl.permission_type,
    )


def _filter(acl: Acl) -> DeleteAclsFilter:
    return DeleteAclsFilter(
        resource_type_filter=acl.resource_type,
        resource_name_filter=acl.resource_name,
        pattern_type_filter=acl.pattern_type,
        principal_filter=acl.principal,
        host_filter=acl.host,
        operation=acl.operation,
        permission_type=acl.permission_type,
    )


def require(bootstrap_servers: str, check: Callable[[], None]) -> None:
    """Raises CliError if the user of BOARD_KAFKA_CONFIG cannot log in, or lacks a right that the services need."""
    file = kafka_clients.file_of(bootstrap_servers)
    try:
        security = kafka_clients.security(bootstrap_servers)
    except CliError:
        return  # Only librdkafka supports this SASL mechanism, so the rights cannot be checked.
    for _ in attempts(CHECK_SECONDS, PAUSE_SECONDS, check):
        try:
            missing = missing_rights(bootstrap_servers, security, needed())
            break
        except LoginFailed as error:
            raise CliError(f"{error}; check {file.path}") from None
        except ConnectionFailed as error:
            problem = str(error)
    else:
        raise CliError(f"{problem}; check {file.path}")
    # Plain topics for jobs are used only on a cluster without share groups; otherwise their rights are not needed.
    unused = {service.jobs_topic for service in SERVICES.values()} - set(queues.classic_topics(bootstrap_servers))
    if missing := [right for right in missing if right.name not in unused]:
        raise CliError("\n    ".join([f"ACLs are missing; grant the user of {file.path}", *map(str, missing)]))
