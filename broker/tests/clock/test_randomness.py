"""Tests of `Randomness`: a seed makes it repeatable, and no UUID starts with a dash, which would look like an option."""

from tinykraft.clock.randomness import Randomness
from tinykraft_wire.protocol.types import uuid_to_base64


def test_same_seed_gives_the_same_values() -> None:
    def draws(seed: int | str) -> list[object]:
        source = Randomness(seed)
        return [source.uuid4(), source.randint(0, 10**9), source.uuid4()]

    assert draws(7) == draws(7)
    assert draws("a") == draws("a")
    assert draws(7) != draws(8)


def test_unseeded_sources_give_different_values() -> None:
    assert Randomness().uuid4() != Randomness().uuid4()


def test_uuids_are_of_version_4_and_do_not_begin_with_a_dash() -> None:
    source = Randomness(1)
    made = [source.uuid4() for _ in range(2000)]
    assert {value.version for value in made} == {4}
    assert len(set(made)) == len(made)
    firsts = {uuid_to_base64(value)[0] for value in made}
    assert "-" not in firsts
    assert len(firsts) == 63  # All characters of URL-safe base64 but the dash.


def test_randint_includes_both_bounds() -> None:
    source = Randomness(1)
    assert {source.randint(3, 5) for _ in range(200)} == {3, 4, 5}
