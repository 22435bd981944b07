"""Derives each service's Kafka ACLs from `[tool.board]` in its pyproject.toml; grants them, or checks an external cluster's.

A `Service` publishes to its own `topics` and to other services' topics (`writes`), and its `group` reads `consumed`. A `Right` is
an ACL without a user. A `check` argument is called between attempts, and may raise to cancel the wait.
"""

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

from board_cli.deployment import kafka_clients
from board_cli.errors import CliError
from board_cli.running.clients import queues
from board_cli.running.startup.partitions import HISTORY_TOPIC
from board_cli.services import SERVICES, Service
from board_cli.waiting import attempts

READ, WRITE, DESCRIBE = AclOperation.READ, AclOperation.WRITE, AclOperation.DESCRIBE
TOPIC, GROUP = ResourceType.TOPIC, ResourceType.GROUP
GRANT_SECONDS = 90.0
CHECK_SECONDS = 15.0
REQUEST_SECONDS = 5.0
PAUSE_SECONDS = 0.2


def needed_by(service: Service) -> Iterator[Right]:
    """Yield the rights that a service needs on any cluster; `wanted` adds more. A publisher reads its topic to detect loss."""
    jobs_topics = [service.jobs_topic] if service.jobs else []  # The queue of its periodic Celery jobs.
    for topic in (*service.topics, *service.writes, *jobs_topics):
        yield from (Right(WRITE, TOPIC, topic), Right(READ, TOPIC, topic))
    if service.jobs:
        yield Right(READ, GROUP, service.jobs_topic)
    if service.group:
        yield Right(READ, GROUP, service.group)
        for topic in service.consumed:
            yield from (Right(READ, TOPIC, topic), Right(WRITE, TOPIC, f"{topic}.{service.group}.dlt"))  # Dead letters.
    if service.topics or service.writes or service.group:
        yield Right(DESCRIBE, GROUP, kafka_clients.READER_GROUP)  # The group id of consumers that never commit.


def needed() -> list[Right]:
    return sorted({right for service in SERVICES.values() for right in needed_by(service)})


def wanted() -> set[Acl]:
    """Return all ACLs for the board's own brokers: `needed_by`, task queues, and read access for the Kafka admin pages."""
    acls = {_allow(service, right) for service in SERVICES.values() for right in needed_by(service)}
    for service in SERVICES.values():
        if service.topics or service.writes:
            acls.add(_allow(service, Right(READ, TOPIC, HISTORY_TOPIC)))  # Publishers need the past partition counts.
        if service.has_queue:
            rights = (*queues.rights_to_use(service.jobs_topic), *queues.rights_to_create(service.jobs_topic))
            acls |= {_allow(service, right) for right in rights}
    read_only = [Right(READ, TOPIC, right.name) for right in needed() if right.resource_type == TOPIC]
    read_only += [Right(DESCRIBE, kind, WILDCARD) for kind in (TOPIC, GROUP, ResourceType.TRANSACTIONAL_ID)]
    read_only += [Right(AclOperation.DESCRIBE_CONFIGS, TOPIC, WILDCARD), Right(DESCRIBE, ResourceType.CLUSTER, CLUSTER_NAME)]
    for service in SERVICES.values():
        if service.keys:  # Only the web service has `keys`. Its admin pages describe everything, and show records.
            acls |= {_allow(service, right) for right in read_only}
            prefixes = (PLAYGROUND, f"{queues.NAMESPACE}.")  # The topics of the lessons' experiments, and of the task queues.
            acls |= {_allow(service, Right(READ, TOPIC, prefix), PatternType.PREFIXED) for prefix in prefixes}
    return acls


def _allow(service: Service, right: Right, pattern: PatternType = PatternType.LITERAL) -> Acl:
    principal = f"User:{service.name}"
    return Acl(right.resource_type, right.name, pattern, principal, WILDCARD, right.operation, AclPermissionType.ALLOW)


def grant(bootstrap_servers: str, check: Callable[[], None]) -> None:
    """Give the services exactly the ACLs of `wanted`, and wait for every broker. Other users' ACLs stay. Raises CliError."""
    deadline = time.monotonic() + GRANT_SECONDS
    security = kafka_clients.security(bootstrap_servers)
    for server in bootstrap_servers.split(","):
        host, _, port = server.rpartition(":")
        for _ in attempts(deadline - time.monotonic(), PAUSE_SECONDS, check):  # Until this broker lists the wanted ACLs.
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
    response = connection.ask(request, DescribeAclsResponse)
    if response.error_code != ErrorCode.NONE:
        return response.error_message or f"error {response.error_code}"
    principals = {f"User:{name}" for name in SERVICES}
    wanted_acls = wanted()
    actual_acls = {
        Acl(res.resource_type, res.resource_name, res.pattern_type, acl.principal, acl.host, acl.operation, acl.permission_type)
        for res in response.resources
        for acl in res.acls
        if acl.principal in principals
    }
    if missing := sorted(wanted_acls - actual_acls):
        connection.ask(CreateAclsRequest(creations=[_creation(acl) for acl in missing]), CreateAclsResponse)
    if stale := sorted(actual_acls - wanted_acls):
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
    """Check an external cluster. Raises CliError if the user of BOARD_KAFKA_CONFIG cannot log in, or lacks a needed right."""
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
    # Job queues use share groups (KIP-932) where possible. Their plain fallback topics are then unused, and need no rights.
    unused_topics = {service.jobs_topic for service in SERVICES.values()} - set(queues.classic_topics(bootstrap_servers))
    if missing := [right for right in missing if right.name not in unused_topics]:
        raise CliError("\n    ".join([f"ACLs are missing; grant the user of {file.path}", *map(str, missing)]))
