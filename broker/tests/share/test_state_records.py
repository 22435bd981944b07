"""Tests that a record of `__share_group_state` with an unknown type or version is rejected with a clear message.

`decode(key, value)` reads one record. A key begins with its type and a value with its version, each in two bytes.
"""

import pytest
from tinykraft.share import state_records
from tinykraft_wire.protocol.codec import MalformedMessage

from .stage import KEY


def test_unknown_key_type_or_value_version_is_named_in_the_error() -> None:
    with pytest.raises(MalformedMessage, match=r"^the key has type 2, and only 0 and 1 are known$"):
        state_records.decode(b"\0\2\3", None)
    with pytest.raises(MalformedMessage, match=r"^the value has version 1, and only 0 is known$"):
        state_records.decode(state_records.encode_key(state_records.SNAPSHOT, KEY), b"\0\1\3")
