"""The entries of web's cache, and the one rule by which they end.

An entry is dropped as soon as the feed of changes names one of its groups. Since the feed can lack a change, an entry also needs
a response that was requested within the last TTL_SECONDS: its own, or another one that has renewed its `Lease`.

All times are monotonic, and an entry's age counts from when its request was sent. So a change that arrives while a response is
still on its way keeps that response out.
"""

import math
import random
import threading
import time
from collections import OrderedDict
from collections.abc import Collection, Hashable
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from servicekit.runtime.change_feed import EVERYTHING

from board_web.base.memoize import own_limit

TTL_SECONDS = 1.0
LEASED_TTL_SECONDS = 60.0  # The longest life of an entry with a lease.
# After everything has changed, nothing is stored for this long, because the services need a moment to load a new reading policy.
SETTLE_SECONDS = 1.0
BYTES_MAX = 32 << 20
ENTRY_SHARE_MAX = 1 / 16  # A larger entry is not stored.
PERSONAL_SHARE = 1 / 2  # In a full store, entries for single members give way first while they take more than this.
ENTRY_BYTES = 2300  # About what Python's objects take for an entry with its key, its groups and the headers of a response.
RECENT_GROUPS_MAX = 20_000  # If more groups than this change within TTL_SECONDS, the store starts anew.

Account = tuple[Hashable, bool]  # A client, and whether its personal entries are meant.


@dataclass(slots=True)
class Lease:
    """A service's promise that a state on which many entries depend still holds. Each response that names it renews it."""

    renewed_at: float = -math.inf
    headers: list[tuple[bytes, bytes]] = field(default_factory=list)  # What the newest response says about the service.


def _jittered_ttl() -> float:
    """Return a random lifetime, so that entries which were stored together do not expire together (cache stampede)."""
    return random.uniform(LEASED_TTL_SECONDS / 2, LEASED_TTL_SECONDS)


@dataclass(frozen=True, slots=True)
class Entry:
    """A cached value. `size` is the number of bytes of its key and value, and `client` is whose request has caused it."""

    value: Any
    size: int
    groups: Collection[str]
    requested_at: float
    client: Hashable
    lease: Lease | None = None
    is_personal: bool = False
    ttl_with_lease: float = field(default_factory=_jittered_ttl)

    @property
    def account(self) -> Account:
        """What the entry's memory is charged to. A client's personal entries count apart from its shared ones."""
        return self.client, self.is_personal

    def is_fresh(self, now: float) -> bool:
        age = now - self.requested_at
        if self.lease is None:
            return age < TTL_SECONDS
        return age < self.ttl_with_lease and now - self.lease.renewed_at < TTL_SECONDS

    def has_expired(self, now: float) -> bool:
        """Return whether the entry can never be fresh again. One with a lease may only be waiting for a renewal."""
        return now - self.requested_at >= (TTL_SECONDS if self.lease is None else self.ttl_with_lease)


@dataclass(slots=True)
class _Usage:
    """What one client's requests have put into the store. `keys` is in the order of eviction."""

    size: int = 0
    keys: OrderedDict[Hashable, None] = field(default_factory=OrderedDict)


class _SizeClass(NamedTuple):
    """The accounts of one kind whose usage has the same number of whole ENTRY_BYTES. Eviction treats them as equally large.

    Few classes are in use at once, however many clients there are: one account in each of 250 would overfill BYTES_MAX.
    """

    units: int
    is_personal: bool


class Store:
    """A bounded cache that any thread may use. It stays empty until `restart` says that the feed of changes is being read.

    When it is full, the client that uses the most memory loses entries, and first those that were never hit. So a flood of
    distinct URLs displaces neither other clients' entries nor the ones that are in demand. Many members' personal entries are
    little for each of them, so together they are limited to `PERSONAL_SHARE`.
    """

    def __init__(self, bytes_max: int) -> None:
        self.bytes_max = bytes_max
        self.size = 0
        self._lock = threading.Lock()
        self._entries: dict[Hashable, Entry] = {}
        self._keys_by_group: dict[str, set[Hashable]] = {}
        self._usage_by_account: dict[Account, _Usage] = {}
        self._accounts_by_class: dict[_SizeClass, OrderedDict[Account, None]] = {}
        self._personal_size = 0
        self._changed_at: OrderedDict[str, float] = OrderedDict()  # The groups that have changed lately, oldest first.
        self._active_from = math.inf

    def __len__(self) -> int:
        return len(self._entries)

    @property
    def is_active(self) -> bool:
        return time.monotonic() >= self._active_from

    @property
    def is_suspended(self) -> bool:
        return self._active_from == math.inf

    def has(self, key: Hashable) -> bool:
        entry = self._entries.get(key)
        return entry is not None and entry.is_fresh(time.monotonic())

    def get(self, key: Hashable) -> Entry | None:
        """Return a fresh entry. Call `follower.catch_up` first, or a change that would drop it may still be on its way."""
        with self._lock:
            entry = self._entries.get(key)
            if entry is None or not entry.is_fresh(time.monotonic()):
                return None
            self._usage_by_account[entry.account].keys.move_to_end(key)
            return entry

    def put(self, key: Hashable, entry: Entry) -> None:
        """Replace the key's older entry. The new one is left out if it is too large, or if it may be outdated already."""
        size = ENTRY_BYTES + entry.size
        with self._lock:
            if key in self._entries and self._entries[key].requested_at > entry.requested_at:
                return
            self._drop(key)
            if size > self.bytes_max * ENTRY_SHARE_MAX or self._may_be_outdated(entry):
                return
            while self.size + size > self.bytes_max:
                self._drop(self._next_to_evict())
            self._entries[key] = entry
            self.size += size
            self._personal_size += size if entry.is_personal else 0
            for group in entry.groups:
                self._keys_by_group.setdefault(group, set()).add(key)
            usage = self._usage_by_account.setdefault(entry.account, _Usage())
            self._resize(entry.account, usage.size + size)
            usage.keys[key] = None
            usage.keys.move_to_end(key, last=False)

    def discard(self, key: Hashable) -> None:
        with self._lock:
            self._drop(key)

    def invalidate(self, groups: Collection[str]) -> None:
        """Drop the entries of these groups, and keep out the responses that were requested before now."""
        if EVERYTHING in groups or len(self._changed_at) > RECENT_GROUPS_MAX:
            self._clear(max(self._active_from, time.monotonic() + SETTLE_SECONDS))  # A suspended store stays suspended.
            return
        with self._lock:
            now = time.monotonic()
            for group in groups:
                self._changed_at[group] = now
                self._changed_at.move_to_end(group)
                for key in list(self._keys_by_group.get(group, ())):
                    self._drop(key)
            # An older change matters only to responses that are too old to be stored.
            while self._changed_at and now - next(iter(self._changed_at.values())) > TTL_SECONDS:
                self._changed_at.popitem(last=False)

    def has_just_changed(self, group: str) -> bool:
        return time.monotonic() - self._changed_at.get(group, -math.inf) < TTL_SECONDS

    def suspend(self) -> None:
        """Drop everything, and store nothing until `restart`, because changes may be missed."""
        self._clear(math.inf)

    def restart(self) -> None:
        """Drop everything, and store what is requested after SETTLE_SECONDS."""
        self._clear(time.monotonic() + SETTLE_SECONDS)

    def drop_expired(self) -> None:
        with self._lock:
            now = time.monotonic()
            for key in [key for key, entry in self._entries.items() if entry.has_expired(now)]:
                self._drop(key)

    def _next_to_evict(self) -> Hashable:
        only_personal = self._personal_size > self.bytes_max * PERSONAL_SHARE
        largest = max(size_class for size_class in self._accounts_by_class if size_class.is_personal or not only_personal)
        account = next(iter(self._accounts_by_class[largest]))
        return next(iter(self._usage_by_account[account].keys))

    def _resize(self, account: Account, size: int) -> None:
        """Set the account's usage, and move it to the end of its new size class. An empty account is in no class."""
        _client, is_personal = account
        usage = self._usage_by_account[account]
        if usage.size:
            old_class = _SizeClass(usage.size // ENTRY_BYTES, is_personal)
            del self._accounts_by_class[old_class][account]
            if not self._accounts_by_class[old_class]:
                del self._accounts_by_class[old_class]
        usage.size = size
        if size:
            new_class = _SizeClass(size // ENTRY_BYTES, is_personal)
            self._accounts_by_class.setdefault(new_class, OrderedDict())[account] = None

    def _may_be_outdated(self, entry: Entry) -> bool:
        if entry.requested_at < self._active_from or time.monotonic() - entry.requested_at >= TTL_SECONDS:
            return True
        return any(self._changed_at.get(group, -math.inf) >= entry.requested_at for group in entry.groups)

    def _clear(self, active_from: float) -> None:
        with self._lock:
            self._active_from = active_from
            self.size = self._personal_size = 0
            self._entries, self._keys_by_group, self._usage_by_account = {}, {}, {}
            self._accounts_by_class = {}
            self._changed_at = OrderedDict()

    def _drop(self, key: Hashable) -> None:
        entry = self._entries.pop(key, None)
        if entry is None:
            return
        size = ENTRY_BYTES + entry.size
        self.size -= size
        self._personal_size -= size if entry.is_personal else 0
        for group in set(entry.groups):
            self._keys_by_group[group].remove(key)
            if not self._keys_by_group[group]:
                del self._keys_by_group[group]
        usage = self._usage_by_account[entry.account]
        self._resize(entry.account, usage.size - size)
        del usage.keys[key]
        if not usage.keys:
            del self._usage_by_account[entry.account]


# Any request may reach any process, so each needs room for all that is being read.
store = Store(own_limit(BYTES_MAX))
