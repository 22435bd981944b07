"""Tests how the command line turns Kafka's error codes into messages."""

import pytest
from tinykraft.cli.failures import MEANINGS, check, meaning
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError


def test_check_accepts_error_code_none() -> None:
    check(0, "anything")


def test_message_is_the_brokers_or_else_the_default_or_else_the_error_name() -> None:
    assert meaning(ErrorCode.NON_EMPTY_GROUP, "somebody is in it") == "somebody is in it"
    assert meaning(ErrorCode.NON_EMPTY_GROUP) == "The group is not empty."
    assert meaning(ErrorCode.STALE_BROKER_EPOCH) == "STALE_BROKER_EPOCH"
    assert meaning(30_000) == "UNKNOWN_SERVER_ERROR"


def test_check_prefixes_the_message_with_its_subject() -> None:
    with pytest.raises(KafkaError) as raised:
        check(ErrorCode.GROUP_ID_NOT_FOUND, "group 'g'")
    assert raised.value.code is ErrorCode.GROUP_ID_NOT_FOUND
    assert raised.value.message == "group 'g': The group id does not exist."


def test_default_messages_are_sentences() -> None:
    assert all(text.endswith((".", ").")) and text[0].isupper() for text in MEANINGS.values())
