"""Helpers for authorization tests: settings that make ANONYMOUS a super user, ACL builders, and an authenticated client."""

from typing import Any

from tinykraft.config.security import STANDARD_AUTHORIZER
from tinykraft.principal import Principal
from tinykraft_wire.client.exchange import response_class
from tinykraft_wire.protocol.acls import CLUSTER_NAME, AclOperation, AclPermissionType, ResourceType
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages.create_acls import AclCreation, CreateAclsRequest
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic

from .wire import Client
from .world import Node, codes

GUARDED = {"authorizer_class_name": STANDARD_AUTHORIZER, "super_users": "User:ANONYMOUS"}


def acl(operation: str, kind: str, name: str = CLUSTER_NAME, permission: str = "ALLOW", host: str = "*") -> AclCreation:
    """Build an ACL for the user alice."""
    return AclCreation(
        resource_type=ResourceType[kind],
        resource_name=name,
        principal="User:alice",
        host=host,
        operation=AclOperation[operation],
        permission_type=AclPermissionType[permission],
    )


def grant(node: Node, *acls: AclCreation) -> None:
    response = node.ask(CreateAclsRequest(creations=list(acls)))
    assert set(codes(response.results)) == {"NONE"}, response


def fetch(*topics: str, offset: int = 0, **fields: Any) -> FetchRequest:
    partitions = [FetchPartition(partition=0, fetch_offset=offset, partition_max_bytes=1 << 20)]
    return FetchRequest(topics=[FetchTopic(topic=name, partitions=partitions) for name in topics], **fields)


class User(Client):
    """A client that is authenticated under the given name, and connects from 10.1.2.3."""

    def __init__(self, node: Node, name: str = "alice", listener: str = "PLAINTEXT") -> None:
        super().__init__(node, listener)
        self.connection.principal = Principal(name)

    def ask(self, request: Request, version: int) -> Any:
        self.send(request, version)
        return self.answer(request, version)

    def answer(self, request: Request, version: int) -> Any:
        self.node.until(lambda: bool(self.transport.written))
        (found,) = self.answers((response_class(type(request)), version))
        self.transport.written.clear()
        return found
