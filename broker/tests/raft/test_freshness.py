"""Tests of `Freshness`, which tracks how long a node's metadata has been continuously confirmed as up to date by a leader.

`confirm(epoch, at_ms)` notes that the node has applied all that this epoch's leader had committed. `has_lasted(duration_ms,
now_ms)` says whether the metadata has been up to date for that long. More than `STALE_AFTER_MS` (2000) without a confirmation is
a gap.
"""

from tinykraft.raft.freshness import STALE_AFTER_MS, Freshness


def confirmed(*times_ms: int) -> Freshness:
    freshness = Freshness()
    for at_ms in times_ms:
        freshness.confirm(1, at_ms)
    return freshness


def test_metadata_is_stale_before_the_first_confirmation_and_soon_after_the_last() -> None:
    assert not confirmed().has_lasted(0, 0)
    assert confirmed(0).has_lasted(0, STALE_AFTER_MS)
    assert not confirmed(0).has_lasted(0, STALE_AFTER_MS + 1)


def test_a_gap_restarts_the_period() -> None:
    assert confirmed(0, 2000, 4000).has_lasted(4000, 4000)
    assert not confirmed(0, 1000, 4000).has_lasted(1, 4000)


def test_new_leader_restarts_the_period() -> None:
    freshness = confirmed(0, 1000)
    freshness.confirm(2, 1500)
    assert (freshness.has_lasted(500, 2000), freshness.has_lasted(501, 2000)) == (True, False)
