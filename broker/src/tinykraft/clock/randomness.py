"""Provides all of a node's randomness, such as ids and jitter, so that a simulation can reproduce it from a seed."""

import random
import uuid


class Randomness:
    """Draws from the operating system or, with a seed, from a deterministic generator."""

    def __init__(self, seed: int | str | None = None) -> None:
        self._rng: random.Random = random.SystemRandom() if seed is None else random.Random(seed)

    def uuid4(self) -> uuid.UUID:
        """Return a random uuid whose base64 form does not begin with a dash, which Kafka's tools would take for an option."""
        while True:
            candidate = uuid.UUID(int=self._rng.getrandbits(128), version=4)
            if candidate.bytes[0] >> 2 != 62:  # The first 6 bits are the first character, and 62 is "-".
                return candidate

    def randint(self, first: int, last: int) -> int:
        """From `first` to `last`, both included."""
        return self._rng.randint(first, last)
