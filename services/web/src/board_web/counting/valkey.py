"""Views on their way, in Valkey: who has read what lately, new views by article, and the batch that is being written.

Each step is one script, so nothing is counted twice or lost between two of them. A batch gets its id with its first view, and
keeps it until it is dropped. So a worker can tell whether it has been written already, also when a power cut has made Valkey
forget that it was taken.
"""

import json
import uuid
from collections.abc import Mapping
from dataclasses import dataclass

from django.conf import settings
from redis import Redis
from servicekit.runtime.valkey import client_for

TIMEOUT_SECONDS = 1.0
# A reader who comes back within this time is no new view.
SEEN_SECONDS = 600
BATCH_ARTICLES = 500

_SEE = """
if not redis.call('SET', KEYS[1], '', 'NX', 'EX', ARGV[1]) then return end
if redis.call('HLEN', KEYS[2]) > tonumber(ARGV[4]) and redis.call('HEXISTS', KEYS[2], ARGV[2]) == 0 then
  redis.call('RPUSH', KEYS[3], cjson.encode(redis.call('HGETALL', KEYS[2])))
  redis.call('DEL', KEYS[2])
end
redis.call('HSETNX', KEYS[2], 'id', ARGV[3])
redis.call('HINCRBY', KEYS[2], ARGV[2], 1)
"""
# Views that an earlier release has left have no id.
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
if redis.call('HGET', KEYS[1], 'id') == ARGV[1] then redis.call('DEL', KEYS[1]) end
"""
# The batch that new views join, those that are full, and the one that is being written.
_NEW, _FULL, _BATCH = "board_web:views:new", "board_web:views:full", "board_web:views:batch"
# The channel on which open pages learn of new sums.
UPDATES_CHANNEL = "board_web:news"


@dataclass(frozen=True)
class Batch:
    """Article id -> new views."""

    id: uuid.UUID
    views: dict[int, int]


def connect() -> Redis:
    return client_for(settings.VALKEY_URL, TIMEOUT_SECONDS, decode_responses=True)


def see(client: Redis, article_id: int, reader: str) -> None:
    """Count the view, unless this reader has been counted lately. Raises RedisError if Valkey fails."""
    keys = (f"board_web:seen:{article_id}:{reader}", _NEW, _FULL)
    client.eval(_SEE, len(keys), *keys, str(SEEN_SECONDS), str(article_id), str(uuid.uuid4()), str(BATCH_ARTICLES))


def take(client: Redis) -> Batch | None:
    """The batch that was taken and not dropped, or a new one; None when there are no views. Raises RedisError if Valkey fails."""
    response = client.eval(_TAKE, 3, _NEW, _BATCH, _FULL, str(uuid.uuid4()))
    assert isinstance(response, list)
    found = dict(zip(response[::2], response[1::2], strict=True))
    if not found:
        return None
    batch_id = uuid.UUID(found.pop("id"))
    return Batch(batch_id, {int(article_id): int(count) for article_id, count in found.items()})


def drop(client: Redis, batch: Batch) -> None:
    """It is written. Raises RedisError if Valkey fails."""
    client.eval(_DROP, 1, _BATCH, str(batch.id))


def publish_counts(client: Redis, sums: Mapping[int, int]) -> None:
    """How often articles have been read by now. Raises RedisError if Valkey fails."""
    pipe = client.pipeline(transaction=False)
    for article_id, count in sums.items():
        pipe.publish(UPDATES_CHANNEL, json.dumps({"id": str(article_id), "view_count": count}))
    pipe.execute()
