"""Tests that a few representative topic names cover every ACL pattern. test_decommission.py uses a real broker."""

import itertools

import pytest
from tinykraft.cli.client.hidden_topics import representative_names

NAMES = ["".join(letters) for length in (1, 2, 3, 4) for letters in itertools.product("ab-", repeat=length)]


@pytest.mark.parametrize("patterns", [[], ["*"], ["a"], ["a", "aa", "aaa", "ab"], ["b-", "b-a", "a b"], ["a" * 249]])
def test_every_name_matches_the_same_patterns_as_a_representative(patterns):
    def matches(name):
        return tuple((name == pattern, name.startswith(pattern)) for pattern in patterns)

    assert {matches(name) for name in representative_names(patterns)} >= {matches(name) for name in NAMES}
