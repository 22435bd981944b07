"""Tests the numbers and names of Kafka's error codes, and the exception `KafkaError`."""

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

# A few codes that clients act upon. They reveal a shift of the whole list even when test_against_kio.py is not run.
WELL_KNOWN_CODES = {
    -1: "UNKNOWN_SERVER_ERROR",
    0: "NONE",
    1: "OFFSET_OUT_OF_RANGE",
    2: "CORRUPT_MESSAGE",
    3: "UNKNOWN_TOPIC_OR_PARTITION",
    6: "NOT_LEADER_OR_FOLLOWER",
    25: "UNKNOWN_MEMBER_ID",
    27: "REBALANCE_IN_PROGRESS",
    35: "UNSUPPORTED_VERSION",
    45: "OUT_OF_ORDER_SEQUENCE_NUMBER",
    56: "KAFKA_STORAGE_ERROR",
    74: "FENCED_LEADER_EPOCH",
    87: "INVALID_RECORD",
    100: "UNKNOWN_TOPIC_ID",
}


def test_error_codes_have_no_gaps() -> None:
    assert [int(code) for code in ErrorCode] == list(range(-1, len(ErrorCode) - 1))
    assert len(ErrorCode) == 135


def test_well_known_error_codes_have_kafkas_numbers() -> None:
    assert {number: ErrorCode(number).name for number in WELL_KNOWN_CODES} == WELL_KNOWN_CODES


def test_an_error_carries_code_and_message() -> None:
    error = KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, "topic name 'a b' is not allowed")
    assert error.code is ErrorCode.INVALID_TOPIC_EXCEPTION
    assert "topic name 'a b' is not allowed" in str(error)


def test_long_error_message_is_truncated_to_fit_a_response() -> None:
    message = KafkaError(ErrorCode.INVALID_REQUEST, "no such group: " + "😀" * 32767).message
    assert message.startswith("no such group: 😀")
    assert len(message.encode()) <= 32767
