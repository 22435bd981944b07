"""Byte-rate quotas: finds the quota that applies to a client, measures its use, and computes the throttle time.

Each broker measures independently, over `quota.window.num` windows of `quota.window.size.seconds`. A response reports the
throttle time at once, and the connection is muted for that time (KIP-219). At most `RATES_MAX` rates are kept; the least recently
used is evicted. Source: ``ClientQuotaManager``, ``Rate``, ``QuotaUtils``.
"""

from collections import OrderedDict, deque
from collections.abc import Mapping
from dataclasses import dataclass

from tinykraft.clock.port import Clock
from tinykraft.config import BrokerConfig
from tinykraft.metadata.quotas import CLIENT_ID, USER, Entity
from tinykraft.principal import Caller

RATES_MAX = 10_000
# Clients whose ids agree in this many characters share a rate, because an id may be 32 kB long.
CLIENT_ID_PREFIX_LENGTH = 256
THROTTLE_MS_MAX = 2**31 - 1


@dataclass(slots=True)
class Sample:
    """The bytes that were recorded in one window."""

    start_ms: int
    last_ms: int
    size: int = 0


class Quota:
    """The bytes that the clients of one quota have lately sent or received, and their `limit` in bytes per second."""

    def __init__(self, clock: Clock, windows: int, window_ms: int) -> None:
        self._clock, self._windows, self._window_ms = clock, windows, window_ms
        self._samples: deque[Sample] = deque(maxlen=windows + 1)
        self.limit = 1.0

    @property
    def burst_bytes(self) -> int:
        """The bytes that a previously idle client may transfer at once."""
        return int(self.limit * max(self._windows - 1, 1) * self._window_ms / 1000)

    @property
    def is_unused(self) -> bool:
        return not any(sample.size for sample in self._recent(self._clock.monotonic_ms()))

    def record(self, size: int) -> None:
        now = self._clock.monotonic_ms()
        if not self._samples or now - self._samples[-1].start_ms >= self._window_ms:
            self._samples.append(Sample(now, now))
        self._samples[-1].size += size
        self._samples[-1].last_ms = now

    def throttle_ms(self, size: int) -> int:
        """Return how long the client must pause for its rate, with `size` more bytes, to fall to the limit; possibly 0."""
        now = self._clock.monotonic_ms()
        samples = self._recent(now)
        elapsed_ms = now - samples[0].start_ms if samples else 0
        # Windows from before the first sample count as empty.
        elapsed_ms += max(self._windows - 1 - elapsed_ms // self._window_ms, 0) * self._window_ms
        needed_ms = (size + sum(sample.size for sample in samples)) * 1000 / self.limit
        return round(min(max(needed_ms - elapsed_ms, 0), THROTTLE_MS_MAX))

    def _recent(self, now: int) -> deque[Sample]:
        while self._samples and now - self._samples[0].last_ms >= self._windows * self._window_ms:
            self._samples.popleft()
        return self._samples


class ClientQuotas:
    """All quotas in use on one broker."""

    def __init__(self, config: BrokerConfig, clock: Clock) -> None:
        self._clock = clock
        self._windows: int = config.value("quota.window.num")
        self._window_ms: int = config.value("quota.window.size.seconds") * 1000
        self._quotas: OrderedDict[tuple[str | None, ...], Quota] = OrderedDict()

    def find(self, limits: Mapping[Entity, Mapping[str, float]], key: str, caller: Caller) -> Quota | None:
        """Return the caller's most specific quota of type `key`, or None. `limits` has the configured rates of each entity."""
        user, client_id = caller.principal.name, caller.client_id or ""
        for entity in _entities(user, client_id):
            limit = limits[entity].get(key) if entity in limits else None
            if limit is not None:
                named = dict(entity)  # clients share a quota if they agree in the parts (user, client id) that its entity has
                quota = self._quota(
                    key, user if USER in named else None, client_id[:CLIENT_ID_PREFIX_LENGTH] if CLIENT_ID in named else None
                )
                quota.limit = limit
                return quota
        return None

    def _quota(self, *name: str | None) -> Quota:
        quota = self._quotas.get(name)
        if quota is None:
            quota = self._quotas[name] = Quota(self._clock, self._windows, self._window_ms)
            if len(self._quotas) > RATES_MAX:
                self._quotas.popitem(last=False)
        self._quotas.move_to_end(name)
        return quota


def _entities(user: str, client_id: str) -> tuple[Entity, ...]:
    """Return the quota entities that match a client, in Kafka's order of precedence."""
    this_user, any_user = (USER, user), (USER, None)  # None stands for the default entity
    this_client, any_client = (CLIENT_ID, client_id), (CLIENT_ID, None)
    return (
        (this_client, this_user),
        (any_client, this_user),
        (this_user,),
        (this_client, any_user),
        (any_client, any_user),
        (any_user,),
        (this_client,),
        (any_client,),
    )
