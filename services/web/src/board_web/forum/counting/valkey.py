"""Buffers the views of posts in Valkey, in batches, until the worker writes them to the database.

Each step is one atomic Lua script, so no view is lost or counted twice. A batch gets its id with its first view and keeps it
until it is dropped. The worker can therefore recognize a batch that it has already written, even if a power cut made Valkey
forget that it was taken. The functions raise RedisError if Valkey fails.
"""

import json
import uuid
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from django.conf import settings
from redis import Redis
from servicekit.outbox import idling
from servicekit.runtime.valkey import client_for

from board_web.base.valkey_names import (
    BATCH_VIEWERS,
    FULL_BATCHES,
    NEW_BATCH,
    SEEN_BY_NETWORK,
    SEEN_BY_READER,
    TAKEN_BATCH,
    VIEWS_CHANNEL,
)
from board_web.forum.counting import viewers

TIMEOUT_SECONDS = 1.0
SEEN_SECONDS = 600  # A reader who returns within this time is not counted again.
# A guest can pose as many readers by changing the User-Agent. So all guests of one network together add only as many views of a
# post in an hour as one returning reader could.
_NETWORK_SECONDS = 3600
_NETWORK_VIEWS_MAX = _NETWORK_SECONDS // SEEN_SECONDS
BATCH_ARTICLES = 500

# A batch is a hash of post id -> views, plus the field `id`. A full batch moves to a list, as JSON. Its new viewers are in a
# second hash, BATCH_VIEWERS, which expires in case no worker deletes it.
# KEYS: the reader's marker, NEW_BATCH, FULL_BATCHES and, for a guest, the network's counter. ARGV: the marker's lifetime, the
# post id, an id for a new batch, the batch size, the channel that wakes the worker, and the limit and the lifetime of the
# network's counter. Then come BATCH_VIEWERS, whose placeholder the script fills, that hash's lifetime, and the arguments of
# `add_viewer` if there is a viewer.
_SEE = f"""{viewers.ADD_VIEWER}
if KEYS[4] and tonumber(redis.call('GET', KEYS[4]) or 0) >= tonumber(ARGV[6]) then return end
if not redis.call('SET', KEYS[1], '', 'NX', 'EX', ARGV[1]) then return end
if KEYS[4] and redis.call('INCR', KEYS[4]) == 1 then redis.call('EXPIRE', KEYS[4], ARGV[7]) end
if redis.call('HLEN', KEYS[2]) > tonumber(ARGV[4]) and redis.call('HEXISTS', KEYS[2], ARGV[2]) == 0 then
  redis.call('RPUSH', KEYS[3], cjson.encode(redis.call('HGETALL', KEYS[2])))
  redis.call('DEL', KEYS[2])
end
if redis.call('HSETNX', KEYS[2], 'id', ARGV[3]) == 1 then redis.call('PUBLISH', ARGV[5], '') end
redis.call('HINCRBY', KEYS[2], ARGV[2], 1)
local added = ARGV[10] and add_viewer(unpack(ARGV, 10)) or 0
if added > 0 then
  local new_viewers = string.gsub(ARGV[8], '{{batch_id}}', redis.call('HGET', KEYS[2], 'id'))
  redis.call('HINCRBY', new_viewers, ARGV[2], added)
  redis.call('EXPIRE', new_viewers, ARGV[9])
end
"""
# Unless TAKEN_BATCH exists, moves the oldest full batch there, or else NEW_BATCH. Returns TAKEN_BATCH.
# KEYS: NEW_BATCH, TAKEN_BATCH, FULL_BATCHES. ARGV: an id, used only if the batch has none because an earlier release has left it.
_TAKE = """
if redis.call('EXISTS', KEYS[2]) == 0 then
  local full = redis.call('LPOP', KEYS[3])
  if full then
    local found = cjson.decode(full)
    for at = 1, #found, 2 do redis.call('HSET', KEYS[2], found[at], found[at + 1]) end
  elseif redis.call('EXISTS', KEYS[1]) == 1 then
    redis.call('RENAME', KEYS[1], KEYS[2])
  else
    return {}
  end
  redis.call('HSETNX', KEYS[2], 'id', ARGV[1])
end
return redis.call('HGETALL', KEYS[2])
"""
_DROP = """
if redis.call('HGET', KEYS[1], 'id') == ARGV[1] then redis.call('DEL', KEYS[1], KEYS[2]) end
"""


@dataclass(frozen=True)
class Batch:
    """`views` maps post ids to their numbers of new views, and `viewers` to those of new viewers, if they have any."""

    id: uuid.UUID
    views: dict[int, int]
    viewers: dict[int, int] = field(default_factory=dict)


def connect() -> Redis:
    return client_for(settings.VALKEY_URL, TIMEOUT_SECONDS, decode_responses=True)


def see(client: Redis, article_id: int, reader: str, network: str | None = None, viewer: str | None = None) -> None:
    """Count a view, unless this reader was counted within SEEN_SECONDS, or a guest's `network` has reached its limit.

    `viewer` is a hash of the person in hexadecimal, or None for the post's author. They count as a viewer if they are new.
    """
    keys = [SEEN_BY_READER.format(article_id=article_id, reader=reader), NEW_BATCH, FULL_BATCHES]
    if network is not None:
        keys.append(SEEN_BY_NETWORK.format(article_id=article_id, network=network))
    arguments = (SEEN_SECONDS, article_id, uuid.uuid4(), BATCH_ARTICLES, idling.channel(), _NETWORK_VIEWS_MAX, _NETWORK_SECONDS)
    of_viewers = (BATCH_VIEWERS, int(viewers.COUNTED_FOR.total_seconds()), *viewers.arguments(article_id, viewer))
    client.eval(_SEE, len(keys), *keys, *map(str, arguments + of_viewers))


def remember_viewer(client: Redis, article_id: int, viewer: str) -> None:
    """Note a viewer who is counted already, so that they do not count as new when they return."""
    if arguments := viewers.arguments(article_id, viewer):
        client.eval(f"{viewers.ADD_VIEWER}return add_viewer(unpack(ARGV))", 0, *map(str, arguments))


def take(client: Redis) -> Batch | None:
    """Return the batch that was taken earlier and not dropped, or else the next one. Return None if there are no views."""
    response = client.eval(_TAKE, 3, NEW_BATCH, TAKEN_BATCH, FULL_BATCHES, str(uuid.uuid4()))
    assert isinstance(response, list)
    fields = dict(zip(response[::2], response[1::2], strict=True))  # HGETALL alternates fields and values.
    if not fields:
        return None
    batch_id = uuid.UUID(fields.pop("id"))
    new_viewers = client.hgetall(BATCH_VIEWERS.format(batch_id=batch_id))  # Nothing is added to a batch once it is taken.
    assert isinstance(new_viewers, dict)
    return Batch(batch_id, _counts(fields), _counts(new_viewers))


def _counts(fields: Mapping[Any, Any]) -> dict[int, int]:
    return {int(article_id): int(count) for article_id, count in fields.items()}


def drop(client: Redis, batch: Batch) -> None:
    """Delete a batch that has been written to the database."""
    client.eval(_DROP, 2, TAKEN_BATCH, BATCH_VIEWERS.format(batch_id=batch.id), str(batch.id))


def publish_counts(client: Redis, sums: Mapping[int, int]) -> None:
    """Publish `sums`, the new total of each post by its id, to the pages that are open in browsers."""
    pipe = client.pipeline(transaction=False)
    for article_id, count in sums.items():
        pipe.publish(VIEWS_CHANNEL, json.dumps({"id": str(article_id), "view_count": count}))
    pipe.execute()
