"""Tests that a request for a feature that this broker lacks gets an error, and is logged once for each client."""

from collections.abc import Callable
from typing import Any

import pytest
from tinykraft.server import missing
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.headers import RequestHeader, encode_request_header
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages.create_acls import AclCreation, CreateAclsRequest
from tinykraft_wire.protocol.messages.create_delegation_token import CreateDelegationTokenRequest
from tinykraft_wire.protocol.messages.delete_acls import DeleteAclsFilter, DeleteAclsRequest
from tinykraft_wire.protocol.messages.describe_acls import DescribeAclsRequest
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest
from tinykraft_wire.protocol.messages.sasl_handshake import SaslHandshakeRequest
from tinykraft_wire.protocol.messages.streams_group_describe import StreamsGroupDescribeRequest
from tinykraft_wire.protocol.messages.streams_group_heartbeat import StreamsGroupHeartbeatRequest

from .wire import Client
from .world import Node, codes

Lines = Callable[[], list[str]]


@pytest.fixture
def lines(caplog: pytest.LogCaptureFixture) -> Lines:
    """A function that returns the connection log's messages so far."""
    return lambda: [record.getMessage() for record in caplog.records if record.name == "tinykraft.connection"]


def unserved(key: int, version: int) -> bytes:
    """Encode a frame that has only a request header, with this API key and version."""
    header = bytes(encode_request_header(RequestHeader(key, version, 1, "tool"), flexible=False))
    return len(header).to_bytes(4, "big") + header


@pytest.mark.parametrize(
    # `results` names the response's list of results, or is None for a top-level error. `words` must be in the log line.
    ("asked", "results", "expected", "words"),
    [
        (CreateDelegationTokenRequest(), None, ["DELEGATION_TOKEN_REQUEST_NOT_ALLOWED"], "delegation tokens"),
        (StreamsGroupDescribeRequest(group_ids=["g"]), "groups", ["UNSUPPORTED_VERSION"], "streams groups"),
        (StreamsGroupHeartbeatRequest(), None, ["UNSUPPORTED_VERSION"], "streams groups"),
        (SaslHandshakeRequest(mechanism="PLAIN"), None, ["ILLEGAL_SASL_STATE"], "this listener has no SASL"),
        (CreateAclsRequest(creations=[AclCreation()] * 2), "results", ["SECURITY_DISABLED"] * 2, "ACLs"),
        (DeleteAclsRequest(filters=[DeleteAclsFilter()] * 2), "filter_results", ["SECURITY_DISABLED"] * 2, "ACLs"),
        (
            FindCoordinatorRequest(key_type=3, coordinator_keys=["a", "b"]),
            "coordinators",
            ["INVALID_REQUEST"] * 2,
            "key type 3",
        ),
    ],
    ids=lambda value: type(value).__name__ if isinstance(value, Request) else "",
)
def test_missing_feature_returns_an_error_and_is_logged_once_per_client(
    node: Node, lines: Lines, asked: Request, results: str | None, expected: list[str], words: str
) -> None:
    for client_id in ("one", "one", "two"):
        response: Any = node.ask(asked, client_id=client_id)
        assert codes(getattr(response, results) if results else [response]) == expected
    assert [line.partition(": ")[0] for line in lines()] == [
        "refused client 'one' at 127.0.0.1",
        "refused client 'two' at 127.0.0.1",
    ]
    assert words in lines()[0]


@pytest.mark.parametrize(
    ("data", "words"),
    [
        (b"\x16\x03\x01\x02\x00\x01", "the client speaks TLS, and this listener does not"),
        (unserved(ApiKey.VOTE, 1), "(VOTE); asked by client 'tool'"),
        (unserved(ApiKey.INIT_PRODUCER_ID, 6), "version 6 of INIT_PRODUCER_ID is not supported"),
    ],
    ids=["tls", "api", "version"],
)
def test_unanswerable_request_closes_the_connection_and_is_logged_once(node: Node, lines: Lines, data: bytes, words: str) -> None:
    for _ in range(3):
        client = Client(node)
        client.feed(data)
        assert client.transport.aborted
    (line,) = lines()
    assert words in line


def test_asking_for_acls_without_an_authorizer_gets_the_reason_and_no_warning(node: Node, lines: Lines) -> None:
    response: Any = node.ask(DescribeAclsRequest())
    assert codes([response]) == ["SECURITY_DISABLED"] and "ACLs" in response.error_message
    assert lines() == []


def test_client_id_is_escaped_and_shortened_in_the_log(node: Node, lines: Lines) -> None:
    node.ask(CreateAclsRequest(creations=[AclCreation()]), client_id="a\nERROR" + "x" * 30_000)
    (line,) = lines()
    assert "\n" not in line
    assert len(line) < 300


def test_many_clients_do_not_fill_the_log(node: Node, lines: Lines, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(missing, "ENTRIES_MAX", 3)
    monkeypatch.setattr(missing, "FORGET_AFTER_MS", 1000)
    for number in range(10):
        node.ask(CreateAclsRequest(creations=[AclCreation()]), client_id=str(number))
    assert len(lines()) == 4
    assert any("more are not logged" in line for line in lines())
    node.pass_time(1000)
    node.ask(CreateAclsRequest(creations=[AclCreation()]), client_id="later")
    assert "'later'" in lines()[-1]
