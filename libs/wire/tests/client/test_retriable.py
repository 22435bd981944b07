"""Tests which Kafka error codes count as retriable, partly by comparison with kafka-python."""

import pytest
from kafka.errors import kafka_errors
from tinykraft_wire.client.retriable import RETRIABLE, STALE_COORDINATOR, STALE_METADATA, error_of
from tinykraft_wire.protocol.errors import ErrorCode

# Errors that only kafka-python retries. They come from share sessions and ElectLeaders.
NOT_ASKED = {
    ErrorCode.SHARE_SESSION_NOT_FOUND,
    ErrorCode.INVALID_SHARE_SESSION_EPOCH,
    ErrorCode.ELECTION_NOT_NEEDED,
    ErrorCode.ELIGIBLE_LEADERS_NOT_AVAILABLE,
    ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE,
}


def test_retriable_errors_match_kafka_python_with_known_exceptions() -> None:
    reference = {ErrorCode(code) for code, error in kafka_errors.items() if error.retriable and code in list(ErrorCode)}
    assert reference - RETRIABLE == NOT_ASKED
    # CorruptRecordException is retriable in Kafka's own client.
    assert RETRIABLE - reference == {ErrorCode.CORRUPT_MESSAGE}


@pytest.mark.parametrize(
    "code",
    [
        ErrorCode.MESSAGE_TOO_LARGE,
        ErrorCode.INVALID_REQUEST,
        ErrorCode.TOPIC_ALREADY_EXISTS,
        ErrorCode.GROUP_ID_NOT_FOUND,
        ErrorCode.UNKNOWN_MEMBER_ID,
        ErrorCode.OFFSET_OUT_OF_RANGE,
    ],
)
def test_permanent_errors_are_not_retriable(code: ErrorCode) -> None:
    assert code not in RETRIABLE


def test_stale_metadata_and_stale_coordinator_errors_are_disjoint_and_retriable() -> None:
    assert STALE_METADATA | STALE_COORDINATOR < RETRIABLE
    assert not STALE_METADATA & STALE_COORDINATOR


def test_unknown_error_code_maps_to_unknown_server_error() -> None:
    assert error_of(3) is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert error_of(30_000) is ErrorCode.UNKNOWN_SERVER_ERROR
