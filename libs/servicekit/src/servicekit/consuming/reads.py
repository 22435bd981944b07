"""Reading a projection for one response: in one round trip, and all from one generation at one moment.

A script in Valkey finds the live generation, the ids in an index, their documents, and the documents these refer to.
"""

import hashlib
import json
import threading
import time
import weakref
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import cache, lru_cache
from itertools import islice
from typing import Any

from redis import Redis
from redis.exceptions import ConnectionError, NoScriptError

from servicekit.consuming.generations import Generation
from servicekit.consuming.positions import Partition

Document = dict[str, Any]
SCRIPT = """
local ask = cjson.decode(ARGV[1])
local label = redis.call('GET', ask.name .. ':live') or ask.fresh
local prefix = ask.name .. ':' .. label .. ':'

local function texts(part, kind, ids)
    if #ids == 0 then return {} end
    local keys = {}
    for place, id in ipairs(ids) do
        -- See Generation.document.
        local is_old = part == 'document' and kind == 'article' and not string.find(label, '.', 1, true)
        keys[place] = prefix .. part .. ':' .. (is_old and '' or kind .. ':') .. id
    end
    return redis.call('MGET', unpack(keys))
end

-- How many members of an index are at this place or before it; the member at the place may have left.
local function rank(index, score, member)
    local low = redis.call('ZCOUNT', index, '(' .. score, '+inf')
    local high = low + redis.call('ZCOUNT', index, score, score)
    while low < high do
        local middle = math.floor((low + high) / 2)
        if redis.call('ZREVRANGE', index, middle, middle)[1] >= member then low = middle + 1 else high = middle end
    end
    return low
end

local ids, scores, total = ask.ids, {}, 0
local function take(index, first, limit)
    local found = redis.call('ZREVRANGE', index, first, first + limit - 1, 'WITHSCORES')
    for place = 1, #found, 2 do
        ids[#ids + 1] = string.gsub(found[place], '^0+', '')
        scores[#scores + 1] = found[place + 1]
    end
end

if ask.index then
    local index = prefix .. 'index:' .. ask.index
    total = redis.call('ZCARD', index)
    ids = {}
    take(index, ask.skip + (ask.before and rank(index, ask.score, ask.before) or 0), ask.limit)
end
local wanted = #ids
if ask.beside then take(prefix .. 'index:' .. ask.beside, 0, ask.beside_limit) end

local documents, others = texts('document', ask.kind, ids), {}
for place, text in ipairs(documents) do
    -- Inside of a text the quotes would be escaped.
    others[place] = text and ask.field and string.match(text, '"' .. ask.field .. '":"(%d+)"') or '0'
end

-- One text is read many times faster than an answer of many parts, and documents as they are faster than texts in JSON.
local answer = {cjson.encode({
    label, redis.call('GET', prefix .. 'last-event-ms'), redis.call('HGETALL', prefix .. 'ends'), total, ids, scores,
    texts('event', ask.kind, ids), wanted,
})}
local columns = {documents}
if ask.field then columns[2] = texts('document', ask.other, others) end
for _, part in ipairs(ask.parts) do columns[#columns + 1] = texts(part, ask.kind, ids) end
for _, column in ipairs(columns) do
    for _, text in ipairs(column) do answer[#answer + 1] = text or '' end
end
return table.concat(answer, string.char(30))
"""
# The record separator of ASCII, which no JSON has inside.
SEPARATOR = "\x1e"
DIGEST = hashlib.sha1(SCRIPT.encode(), usedforsecurity=False).hexdigest()
# Many readers request the same while nothing changes: this many parsed results are cached.
CACHE_SIZE = 64
# Longer results are not cached: a page of whole texts can have megabytes.
CACHED_LENGTH_MAX = 1 << 18
BESIDE_MAX = 20


@dataclass(frozen=True)
class Ranking:
    """Some places of an index, the highest score first, and of equal ones the larger id first."""

    index: str
    limit: int
    skip: int = 0
    # Only places after this id, which has or had this score.
    before: str | None = None
    score: int = 0
    # Another index, whose first BESIDE_MAX places are read in the same round trip.
    beside: str | None = None


@dataclass(frozen=True)
class Reference:
    """Documents refer to another one: `field` holds its id, `kind` is its kind."""

    field: str
    kind: str


@dataclass(frozen=True)
class Found:
    """One document with what belongs to it."""

    id: str
    document: Document | None
    # The document to which it refers.
    other: Document | None = None
    # The position of its last event; None without any event yet.
    event: tuple[str, int, int] | None = None
    # The score of its place, when it was found by place.
    score: int = 0


@dataclass(frozen=True)
class ReadResult:
    """The available documents, and how current they are."""

    found: Sequence[Found]
    # The number of places in the index.
    total: int
    # Whether the projection has the present shape, or an older one that is being replaced.
    is_current: bool
    last_event_ms: int | None
    # When the consumer was at the end of each partition.
    ends_ms: dict[Partition, int]
    # See `Ranking.beside`.
    beside: Sequence[Found] = ()

    def age_ms(self) -> int | None:
        """How long ago the last applied event happened; None when there was none."""
        return None if self.last_event_ms is None else _since(self.last_event_ms)

    def has_seen_end(self, partitions: Iterable[Partition]) -> bool:
        """Whether the consumer has ever reached the end of all these partitions."""
        return self.ends_ms.keys() >= set(partitions)

    def lag_ms(self, partitions: Sequence[Partition]) -> int | None:
        """How long ago the projection last had all events of these partitions; None when it never had."""
        return _since(min(map(self.ends_ms.__getitem__, partitions))) if self.has_seen_end(partitions) else None


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def _since(moment_ms: int) -> int:
    return max(0, now_ms() - moment_ms)


class _Open:
    """The connection of one thread. It is closed with the thread or the reader, because no pool manages it."""

    def __init__(self, connection: Any) -> None:
        self.connection = connection
        weakref.finalize(self, connection.disconnect)


class Reader:
    """Runs the script, on a connection for each thread: fetching one from redis-py's pool takes longer than the answer."""

    def __init__(self, client: "Redis") -> None:
        self._pool = client.connection_pool
        self._of_thread = threading.local()

    def read(self, ask: dict[str, Any]) -> str:
        """The script's answer: see `take_apart`. RedisError."""
        text = json.dumps(ask)
        try:
            return str(self._command("EVALSHA", DIGEST, 0, text))
        except NoScriptError:
            return str(self._command("EVAL", SCRIPT, 0, text))

    def _command(self, *command: str | int) -> Any:
        mine: _Open | None = getattr(self._of_thread, "mine", None)
        if mine is None:
            mine = self._of_thread.mine = _Open(self._pool.make_connection())
        try:
            return _exchange(mine.connection, command)
        except ConnectionError:
            # Valkey was started again since the last question.
            return _exchange(mine.connection, command)


def _exchange(connection: Any, command: Sequence[str | int]) -> Any:
    """One command and its result; an error closes the connection, and the next command reopens it."""
    connection.send_command(*command)
    return connection.read_response()


@lru_cache(CACHE_SIZE)
def take_apart(answer: str, shape: int, parts: tuple[str, ...], *, refers: bool) -> ReadResult:
    """Parse the script's result. `parts`: the requested parts; `refers`: whether referenced documents were requested."""
    head, *texts = answer.split(SEPARATOR)
    # The only objects are empty lists: Lua does not tell them apart. What there is not is false, or an empty text.
    label, last_event_ms, ends, total, ids, scores, events, wanted = json.loads(head, object_hook=lambda _: [])
    parsed, count = iter(parse(texts)), len(ids)
    documents = list(islice(parsed, count))
    others = list(islice(parsed, count)) if refers else [None] * count
    apart = [list(islice(parsed, count)) for _ in parts]
    rows = zip(ids, documents, others, events, scores or [0] * count, *apart, strict=True)
    found = [
        Found(one, complete(document, parts, rest), other, _event(event), int(float(score)))
        for one, document, other, event, score, *rest in rows
    ]
    return ReadResult(
        found[:wanted],
        total,
        Generation.parse(label).shape >= shape,
        int(last_event_ms) if last_event_ms else None,
        {_partition(name): int(moment) for name, moment in zip(ends[::2], ends[1::2], strict=True)},
        found[wanted:],
    )


def parse(texts: Sequence[str | None]) -> list[Document | None]:
    """Documents; None for a missing or damaged one, which events and origins restore."""
    try:
        # All at once takes a third of the time.
        found = json.loads(f"[{','.join(text or 'null' for text in texts)}]")
    except ValueError:
        found = []
    if len(found) != len(texts):
        return [None] if len(texts) == 1 else [document for text in texts for document in parse([text])]
    return [one if isinstance(one, dict) else None for one in found]


def complete(document: Document | None, parts: Sequence[str], apart: Sequence[Document | None]) -> Document | None:
    """The document with its separately stored parts, as far as these were read."""
    if document is None or not apart:
        return document
    return document | {part: found for part, found in zip(parts, apart, strict=True) if found is not None}


@cache
def _partition(name: str) -> Partition:
    topic, _, number = name.rpartition(":")
    return topic, int(number)


def _event(text: str | None) -> tuple[str, int, int] | None:
    if not text:
        return None
    partition, _, offset = text.rpartition(":")
    return *_partition(partition), int(offset)
