"""Tests that a few representative topic names cover every ACL pattern. test_decommission.py uses a real broker.

ACLs may hide topics from the user of `decommission`. To find out whether they do, the command checks only a few names, from
`representative_names(patterns)`. Every possible topic name must match the same literal and prefixed patterns as one of these.
"""

import itertools

import pytest
from tinykraft.cli.client.hidden_topics import representative_names

NAMES = ["".join(letters) for length in (1, 2, 3, 4) for letters in itertools.product("ab-", repeat=length)]


@pytest.mark.parametrize("patterns", [[], ["*"], ["a"], ["a", "aa", "aaa", "ab"], ["b-", "b-a", "a b"], ["a" * 249]])
def test_every_name_matches_the_same_patterns_as_a_representative(patterns):
    def matches(name):
        """Return, for each pattern, whether the name matches it as a literal and as a prefix."""
        return tuple((name == pattern, name.startswith(pattern)) for pattern in patterns)

    assert {matches(name) for name in representative_names(patterns)} >= {matches(name) for name in NAMES}
