"""Reads everything that one HTTP response needs from a projection in Valkey, atomically and in one round trip.

A Lua script finds the live generation, the ids on a page of an index, their documents, and the documents that those refer to. It
returns one string: a JSON header and the stored documents, joined by SEPARATOR.

A generation is one build of the projection, and its shape is the version of its document format (see `generations`). An index is
a sorted set of ids. `writing` stores all of these.
"""

import hashlib
import json
import threading
import time
import weakref
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from dataclasses import field as dataclass_field
from functools import cache, lru_cache
from itertools import islice
from typing import Any, Self, TypeAlias, TypedDict

from redis import Redis
from redis.exceptions import ConnectionError, NoScriptError

from servicekit.consuming.positions import Partition
from servicekit.projections.errors import guarded
from servicekit.projections.generations import Generation
from servicekit.projections.keys import ProjectionKeys, index_member
from servicekit.runtime.valkey_names import VERSION_NOTES_HEAD

# A JSON object. It is `Any`, like the result of `json.loads`, so that a service can treat it as a `TypedDict` of its own.
Document: TypeAlias = Any


class ScriptArguments(TypedDict, total=False):
    """What SCRIPT gets as JSON. It has either `ids`, or an `index` with the other fields of a `Ranking`."""

    projection: str  # The prefix of all its keys.
    pointer_key: str
    full_key: str
    notes_head_key: str
    first_generation: str  # It is read while the pointer names no live one.
    kind: str  # The documents' type, such as "article".
    parts: tuple[str, ...]  # Large fields of a document that have keys of their own.
    ids: list[str]
    index: str | tuple[str, ...]
    skip: int
    limit: int
    before_member: str
    before_score: str  # Lua loses digits when it turns a large number into a string.
    second_index: str
    second_limit: int
    reference_field: str
    reference_kind: str
    entry_names: Sequence[str]
    extra_key: str


# `take` appends a page of an index to `ids` and `scores`, and strips the zeros that pad the ids there. `take_apart` names the
# header's fields. After the header come the texts of the documents, then of the referenced documents, and then of each part.
SCRIPT = """
local args = cjson.decode(ARGV[1])
local label = redis.call('GET', args.pointer_key) or args.first_generation
local prefix = args.projection .. ':' .. label .. ':'

local function texts(part, kind, ids)
    if #ids == 0 then return {} end
    local keys = {}
    for place, id in ipairs(ids) do
        -- The oldest shape has other keys for articles, as in Generation.key.
        local is_old = part == 'document' and kind == 'article' and not string.find(label, '.', 1, true)
        keys[place] = prefix .. part .. ':' .. (is_old and '' or kind .. ':') .. id
    end
    return redis.call('MGET', unpack(keys))
end

-- Counts the members up to and including this score and member, by binary search, since that member may have been removed.
local function rank(index, score, member)
    local low = redis.call('ZCOUNT', index, '(' .. score, '+inf')
    local high = low + redis.call('ZCOUNT', index, score, score)
    while low < high do
        local middle = math.floor((low + high) / 2)
        if redis.call('ZREVRANGE', index, middle, middle)[1] >= member then low = middle + 1 else high = middle end
    end
    return low
end

local ids, scores, total = args.ids, {}, 0
local function take(index, first, limit)
    local found = redis.call('ZREVRANGE', index, first, first + limit - 1, 'WITHSCORES')
    for place = 1, #found, 2 do
        ids[#ids + 1] = string.gsub(found[place], '^0+', '')
        scores[#scores + 1] = found[place + 1]
    end
end

-- A k-way merge of several indexes. It reads no more of each than the page could need.
local function take_merged(names)
    local lists, heads, stop = {}, {}, args.skip + args.limit
    for number, name in ipairs(names) do
        local index = prefix .. 'index:' .. name
        local first = args.before_member and rank(index, args.before_score, args.before_member) or 0
        total = total + redis.call('ZCARD', index)
        lists[number], heads[number] = redis.call('ZREVRANGE', index, first, first + stop - 1, 'WITHSCORES'), 1
    end
    for place = 1, stop do
        local best, best_member, best_score
        for number, list in ipairs(lists) do
            local member, score = list[heads[number]], list[heads[number] + 1]
            if member and (not best or (score == best_score and member > best_member)
                    or (score ~= best_score and tonumber(score) > tonumber(best_score))) then
                best, best_member, best_score = number, member, score
            end
        end
        if not best then return end
        heads[best] = heads[best] + 2
        if place > args.skip then
            ids[#ids + 1] = string.gsub(best_member, '^0+', '')
            scores[#scores + 1] = best_score
        end
    end
end

if type(args.index) == 'table' then
    ids = {}
    take_merged(args.index)
elseif args.index then
    local index = prefix .. 'index:' .. args.index
    total = redis.call('ZCARD', index)
    ids = {}
    take(index, args.skip + (args.before_member and rank(index, args.before_score, args.before_member) or 0), args.limit)
end
local wanted = #ids
if args.second_index then take(prefix .. 'index:' .. args.second_index, 0, args.second_limit) end

local documents, others = texts('document', args.kind, ids), {}
for place, text in ipairs(documents) do
    -- This cannot match inside a JSON string, where the quotes would be escaped.
    others[place] = text and args.reference_field and string.match(text, '"' .. args.reference_field .. '":"(%d+)"') or '0'
end

-- For each document: the number of its entries, and then the name and the text of each requested one that exists.
local entries = {}
for place, id in ipairs(args.entry_names and ids or {}) do
    local key = prefix .. 'entries:' .. args.kind .. ':' .. id
    entries[place] = {redis.call('HLEN', key)}
    for _, name in ipairs(args.entry_names) do
        local text = redis.call('HGET', key, name)
        if text then table.insert(entries[place], {name, text}) end
    end
end

-- The client parses one string much faster than a reply of many parts, or than documents that are nested in JSON strings.
local answer = {cjson.encode({
    label, redis.call('GET', prefix .. 'last-event-ms'), redis.call('HGETALL', prefix .. 'ends'), total, ids, scores,
    texts('event', args.kind, ids), wanted,
    redis.call('MGET', prefix .. 'cutoff:' .. args.kind, args.full_key, prefix .. 'rewound'),
    entries, args.extra_key and redis.call('GET', args.extra_key) or false, redis.call('GET', args.notes_head_key) or '',
})}
local columns = {documents}
if args.reference_field then columns[2] = texts('document', args.reference_kind, others) end
for _, part in ipairs(args.parts) do columns[#columns + 1] = texts(part, args.kind, ids) end
for _, column in ipairs(columns) do
    for _, text in ipairs(column) do answer[#answer + 1] = text or '' end
end
return table.concat(answer, string.char(30))
"""
SEPARATOR = "\x1e"  # ASCII's record separator, which cannot occur unescaped in JSON.
DIGEST = hashlib.sha1(SCRIPT.encode(), usedforsecurity=False).hexdigest()
CACHE_SIZE = 64  # While nothing changes, many requests get the same reply from Valkey. This many parsed replies are cached.
# Longer replies are not cached, because a page of articles with their full texts can have megabytes.
CACHED_LENGTH_MAX = 1 << 18
BESIDE_MAX = 100  # See `Ranking.beside`.
UNREAD = 0  # Stored in place of the time at which a partition's end was reached, until that happens for the first time.
# Lua encodes an empty list as `{}`, so every object in a reply's header is an empty list.
_HEADER_JSON = json.JSONDecoder(object_hook=lambda _: [])


@dataclass(frozen=True)
class Ranking:
    """A page of a sorted index: `limit` documents after the first `skip`, by descending score and then by descending id.

    For keyset pagination, `before` and `score` are the id and score of the previous page's last document, which may be gone.
    `beside` names a second index, such as a list's pinned posts, whose first BESIDE_MAX documents are read along.
    """

    index: str | tuple[str, ...]  # Several indexes are read as one. They must have no document in common.
    limit: int
    skip: int = 0
    before: str | None = None
    score: int = 0
    beside: str | None = None


@dataclass(frozen=True)
class Reference:
    """Asks a read to join each document with another one, whose id is in its field `field` and whose kind is `kind`."""

    field: str
    kind: str


@dataclass(frozen=True)
class Cutoff:
    """The watermark of eviction: each document removed to save memory had an id below `id`, and a score of at most `score`."""

    id: int
    score: int

    @classmethod
    def parse(cls, text: str | None) -> Self | None:
        return cls(*map(int, text.split(":"))) if text else None

    def __str__(self) -> str:
        return f"{self.id}:{self.score}"


def may_be_evicted(aggregate_id: str, cutoff: Cutoff | None) -> bool:
    """Return whether a missing document may have been evicted to save memory. `cutoff` is that of a `ReadResult`."""
    return cutoff is not None and int(aggregate_id) < cutoff.id


@dataclass(frozen=True)
class Found:
    """One item of a read. `document` is None if the projection has no document with this id."""

    id: str
    document: Document | None
    other: Document | None = None  # The document that it refers to, if the read had a `Reference`.
    # The topic, partition and offset of its last event, or None if no event has been applied to it.
    event: tuple[str, int, int] | None = None
    score: int = 0  # Its score in the index, if it was found through a `Ranking`.
    # If the read has named entries: those of them that exist, and how many entries the document has in all.
    entries: Mapping[str, Any] = dataclass_field(default_factory=dict)
    entry_count: int = 0


@dataclass(frozen=True)
class ReadResult:
    """The documents that `ProjectionStore.read` has found, and how up to date the projection was at that moment."""

    found: Sequence[Found]
    total: int  # The number of documents in the whole index, or 0 for a read by ids.
    # False while the projection has an older document format than this release writes, and waits for its rebuild.
    is_current: bool
    last_event_ms: int | None
    # When the consumer was last at the end of each partition, in milliseconds since the Unix epoch.
    ends_ms: dict[Partition, int]
    beside: Sequence[Found] = ()  # The first documents of the index that `Ranking.beside` names.
    # The topics with a partition that the consumer has begun, but never read to its end.
    unread_topics: frozenset[str] = frozenset()
    cutoff: Cutoff | None = None  # None if no document of this kind has been evicted.
    # Whether Valkey is full although nothing more can be evicted, so that the projection may be standing still.
    is_full: bool = False
    extra: str | None = None  # The value of the read's `extra_key`, if that exists.
    is_rewound: bool = False  # Whether a log went back, so that the projection may differ from it until its rebuild.
    notes_head: str = ""  # It tells whether there are new notes of versions (`servicekit.outbox.version_notes`).

    def age_ms(self) -> int | None:
        """Return how long ago the last applied event happened, or None if there was none."""
        return None if self.last_event_ms is None else _since(self.last_event_ms)

    def has_seen_end(self, partitions: Iterable[Partition]) -> bool:
        """Return whether the consumer has reached the end of these partitions, and of the others of their topics."""
        return all(partition in self.ends_ms and partition[0] not in self.unread_topics for partition in partitions)

    def lag_ms(self, partitions: Sequence[Partition]) -> int | None:
        """Return how long ago the projection last had all events of these partitions' topics, or None if that is unknown.

        It is unknown until the consumer has reached their ends, and from a log's going back until the rebuild.
        """
        if self.is_rewound or not self.has_seen_end(partitions):
            return None
        topics = {topic for topic, _ in partitions}
        return _since(min(moment for (topic, _), moment in self.ends_ms.items() if topic in topics))


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def _since(moment_ms: int) -> int:
    return max(0, now_ms() - moment_ms)


class _ThreadConnection:
    """The connection of one thread. It is closed with the thread or the reader, because no pool manages it."""

    def __init__(self, connection: Any) -> None:
        self.connection = connection
        weakref.finalize(self, connection.disconnect)


class Reader:
    """Runs the script on one connection per thread, because taking a connection from redis-py's pool costs more than the read."""

    def __init__(self, client: "Redis", keys: ProjectionKeys, first_generation: Generation) -> None:
        self._pool = client.connection_pool
        self._of_thread = threading.local()
        self._apart, self._shape = keys.apart, first_generation.shape
        self._common = ScriptArguments(
            projection=keys.name,
            pointer_key=keys.pointer,
            full_key=keys.full,
            notes_head_key=VERSION_NOTES_HEAD,
            first_generation=str(first_generation),
        )

    def read(
        self,
        kind: str,
        wanted: Sequence[str] | Ranking,
        *,
        reference: Reference | None,
        whole: bool,
        entry_names: Sequence[str],
        extra_key: str | None,
    ) -> ReadResult:
        """Read the live generation. `ProjectionStore.read` documents the arguments."""
        arguments: ScriptArguments = {**self._common, "kind": kind, "parts": self._apart if whole else ()}
        if reference is not None:
            arguments |= {"reference_field": reference.field, "reference_kind": reference.kind}
        if entry_names:
            arguments["entry_names"] = entry_names
        if extra_key is not None:
            arguments["extra_key"] = extra_key
        if isinstance(wanted, Ranking):
            arguments |= {"index": wanted.index, "skip": wanted.skip, "limit": wanted.limit}
            if wanted.beside is not None:
                arguments |= {"second_index": wanted.beside, "second_limit": BESIDE_MAX}
            if wanted.before is not None:
                arguments |= {"before_member": index_member(wanted.before), "before_score": str(wanted.score)}
        else:
            arguments["ids"] = list(wanted)
        with guarded():
            reply = self._run_script(arguments)
        parse_reply = take_apart if len(reply) <= CACHED_LENGTH_MAX else take_apart.__wrapped__  # The latter has no cache.
        return parse_reply(reply, self._shape, arguments["parts"], refers=reference is not None)

    def _run_script(self, arguments: ScriptArguments) -> str:
        text = json.dumps(arguments)
        try:
            return str(self._command("EVALSHA", DIGEST, 0, text))
        except NoScriptError:
            return str(self._command("EVAL", SCRIPT, 0, text))

    def _command(self, *command: str | int) -> Any:
        holder: _ThreadConnection | None = getattr(self._of_thread, "holder", None)
        if holder is None:
            # The pool's `make_connection` would count those of ended threads too, and refuse the 101st.
            connection = self._pool.connection_class(**self._pool.connection_kwargs)
            holder = self._of_thread.holder = _ThreadConnection(connection)
        try:
            return _exchange(holder.connection, command)
        except ConnectionError:
            # Valkey may have restarted since this connection was last used, so try once more on a new one.
            return _exchange(holder.connection, command)


def _exchange(connection: Any, command: Sequence[str | int]) -> Any:
    """Send one command and return its reply. An error closes the connection, and the next command reopens it."""
    connection.connect()  # Explicitly, because behind Sentinel only `connect` looks up the primary.
    connection.send_command(*command)
    return connection.read_response(disconnect_on_error=True)  # Or the next command could get a reply that had timed out.


@lru_cache(CACHE_SIZE)
def take_apart(answer: str, shape: int, parts: tuple[str, ...], *, refers: bool) -> ReadResult:
    """Parse the script's reply. The result is cached and shared, so do not modify it.

    `shape` is this release's version of the document format. `parts` are the separately stored parts that were requested, and
    `refers` says whether the read had a `Reference`.
    """
    header_text, *texts = answer.split(SEPARATOR)
    header = _HEADER_JSON.decode(header_text)  # A missing value is false or an empty string.
    label, last_event_ms, ends, total, ids, scores, events, page_size, (cutoff, full, rewound), entries, extra, head = header
    count = len(ids)
    values = iter(parse(texts))  # Consecutive columns with `count` values each.
    documents = list(islice(values, count))
    references = list(islice(values, count)) if refers else [None] * count
    part_columns = [list(islice(values, count)) for _ in parts]
    rows = zip(ids, documents, references, events, scores or [0] * count, *part_columns, strict=True)
    items = [
        Found(aggregate_id, complete(document, parts, part_values), reference, _event(event), int(float(score)))
        for aggregate_id, document, reference, event, score, *part_values in rows
    ]
    if entries:
        items = [_with_entries(item, *its_entries) for item, its_entries in zip(items, entries, strict=True)]
    ends_ms = {_partition(name): int(moment) for name, moment in zip(ends[::2], ends[1::2], strict=True)}  # Name, time, ...
    # The first `page_size` items are the page. The rest come from the index `Ranking.beside`.
    return ReadResult(
        found=items[:page_size],
        total=total,
        is_current=Generation.parse(label).shape >= shape,
        last_event_ms=int(last_event_ms) if last_event_ms else None,
        ends_ms={partition: moment for partition, moment in ends_ms.items() if moment != UNREAD},
        beside=items[page_size:],
        unread_topics=frozenset(topic for (topic, _), moment in ends_ms.items() if moment == UNREAD),
        cutoff=Cutoff.parse(cutoff),
        is_full=bool(full),
        extra=extra or None,
        is_rewound=bool(rewound),
        notes_head=head,
    )


def _with_entries(found: Found, count: int, *texts: tuple[str, str]) -> Found:
    return Found(found.id, found.document, found.other, found.event, found.score, parse_entries(texts), count)


def parse_entries(texts: Iterable[tuple[str, str | None]]) -> dict[str, Any]:
    """Parse stored entries, given with their names. A damaged one counts as missing, so that it can be repaired."""
    entries = {}
    for name, text in texts:
        if text is None:
            continue
        try:
            entries[name] = json.loads(text)
        except ValueError:
            continue
    return entries


def parse(texts: Sequence[str | None]) -> list[Document | None]:
    """Parse stored documents. A missing or damaged one becomes None, so that it can be restored from its owning service."""
    try:
        # Parsing all of them as one array takes a third of the time. If that fails, they are parsed one by one.
        values = json.loads(f"[{','.join(text or 'null' for text in texts)}]")
    except ValueError:
        values = []
    # A damaged text can also leave the array valid but change its length, which would shift the documents after it.
    if len(values) != len(texts):
        return [None] if len(texts) == 1 else [document for text in texts for document in parse([text])]
    return [value if isinstance(value, dict) else None for value in values]


def complete(document: Document | None, parts: Sequence[str], apart: Sequence[Document | None]) -> Document | None:
    """Return the document with those of its separately stored parts that were read."""
    if document is None or not apart:
        return document
    return document | {part: value for part, value in zip(parts, apart, strict=True) if value is not None}


@cache
def _partition(name: str) -> Partition:
    topic, _, number = name.rpartition(":")
    return topic, int(number)


def _event(text: str | None) -> tuple[str, int, int] | None:
    if not text:
        return None
    partition, _, offset = text.rpartition(":")
    return *_partition(partition), int(offset)
