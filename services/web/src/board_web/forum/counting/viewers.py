"""Recognizes the people who have already opened a post, so that each counts as one viewer (ADR 0207).

Only Valkey knows them, as keyed hashes without times, and only until the post is 30 days old. A post has an exact set of up to
EXACT_MAX hashes (4 KB), and after that a HyperLogLog, a sketch of at most 12 KB whose count is off by about 1 %. `valkey.see`
runs the script, in one atomic step with counting the view.
"""

from datetime import UTC, datetime, timedelta

from django.conf import settings
from servicekit.ids import made_at

from board_web.base.valkey_names import POST_VIEWERS, VIEWED_POSTS

COUNTED_FOR = timedelta(days=30)  # The longest period of the popular posts.
EXACT_MAX = 512  # Up to this size, Valkey stores a set of integers in 8 bytes for each.
# If more posts than this have viewers, the oldest are forgotten and get no further ones.
POSTS_MAX, LOW_MEMORY_POSTS_MAX = 10_000, 1000

# Defines `add_viewer`, which returns by how much the number of viewers has grown. Its parameters are those of `arguments`.
ADD_VIEWER = """
local function add_viewer(posts, key, viewer, posted_at, seconds_left, lifetime, exact_max, posts_max)
  local kind = redis.call('TYPE', key).ok
  if kind == 'none' then
    redis.call('ZADD', posts, posted_at, key)
    redis.call('EXPIRE', posts, lifetime)
    while redis.call('ZCARD', posts) > tonumber(posts_max) do redis.call('DEL', redis.call('ZPOPMIN', posts)[1]) end
    if not redis.call('ZSCORE', posts, key) then return 0 end
  elseif kind == 'string' then
    local before = redis.call('PFCOUNT', key)
    redis.call('PFADD', key, viewer)
    return math.max(redis.call('PFCOUNT', key) - before, 0)
  end
  local added = redis.call('SADD', key, viewer)
  if redis.call('SCARD', key) > tonumber(exact_max) then
    local members = redis.call('SMEMBERS', key)
    redis.call('DEL', key)
    redis.call('PFADD', key, unpack(members))
  end
  redis.call('EXPIRE', key, seconds_left)
  return added
end
"""


def seconds_left(article_id: int) -> int:
    """Return for how much longer a post's viewers are counted, or 0. A post's id has the time of its creation."""
    age = max(datetime.now(UTC) - made_at(article_id), timedelta())
    return max(int((COUNTED_FOR - age).total_seconds()), 0)


def arguments(article_id: int, viewer: str | None) -> list[str | int]:
    """Return the arguments of `add_viewer`, or none if nobody is to be counted. `viewer` is a hash in hexadecimal."""
    if viewer is None or not (seconds := seconds_left(article_id)):
        return []
    number = int(viewer[:15], 16)  # These 60 bits fit into a set of integers.
    posted_at, lifetime = int(made_at(article_id).timestamp()), int(COUNTED_FOR.total_seconds())
    posts_max = LOW_MEMORY_POSTS_MAX if settings.LOW_MEMORY else POSTS_MAX
    return [VIEWED_POSTS, POST_VIEWERS.format(article_id=article_id), number, posted_at, seconds, lifetime, EXACT_MAX, posts_max]
