"""Finds leaks in the resource curves of a long run. Each curve must be flat, unless a table here says why and how far it may
grow."""

from fnmatch import fnmatch
from statistics import median

from year.curves import Sample

MB = 1 << 20
# What members wrote, and its copies. These curves may grow as fast as the number of posts.
CONTENT = (
    *("bytes:database *", "*:uploads", "bytes:newest backup", "valkey:used", "bytes:valkey", "keys:read_view:*"),
    *("bytes:topic article-topic", "bytes:topic comment-topic", "rows:search live_*", "rows:notification text"),
    *("rows:article article", "rows:article article_like", "rows:comment comment", "rows:comment thread"),
    *("rows:article article_vote", "rows:web article_views", "rows:web picture*"),
)
# These are kept for a day or longer. So they follow the content in a run of hours, and are flat in one of a year.
RETAINED = (
    *("rows:* outbox_event", "rows:* idempotency_key", "rows:* consumed_event", "rows:notification notification"),
    *("rows:web counted_batch", "rows:web mail_item", "rows:web visit", "keys:popular:*", "keys:board_web:viewers*"),
    *("bytes:topic board.queue.*", "bytes:topic __cluster_metadata", "files:topic __cluster_metadata"),
)
# These are cut by size or compacted, and a club does not cause that often enough to show a level.
LIMITS = {
    "bytes:log *": 20 * MB,
    "bytes:journal *": 8 * MB,
    # Three replicas of 1 MiB in the active segment, and as much being compacted, for each group's partition.
    "bytes:topic __consumer_offsets": 3 * 2 * 4 * MB,
    "bytes:topic __share_group_state": 3 * 2 * 3 * MB,
    # It is empty until a task is first retried, whenever that is. Compaction then keeps three replicas below eight segments.
    "files:topic board.delayed.*": 3 * 8 * 4,
    "restarts:all": 0,
}
# The bounds of web's caches of rendered texts and comments, which a run of hours does not fill. The shifted run makes them small,
# and so shows that nothing else in that process grows.
WEB_CACHES = (32 + 16 + 4 + 4 + 1 + 1) * MB
NOT_JUDGED = ("hours", "posts", "cpu:*")
# What a flat curve may gain, by its kind.
SLACK = {"memory": 3 * MB, "descriptors": 5, "threads": 2, "bytes": 32 * 1024, "files": 12, "rows": 10, "keys": 10, "valkey": MB}
TOLERANCE = 1.1


def problems(samples: list[Sample]) -> list[str]:
    """Compare the median of the last tenth with the highest value from 30 % to 60 % of the run, when caches have filled."""
    count = len(samples)
    earlier, late = samples[count * 3 // 10 : count * 6 // 10 + 1], samples[count * 9 // 10 :]
    is_short = samples[-1]["hours"] <= 24
    growing = CONTENT + RETAINED if is_short else CONTENT
    found = []
    for name in sorted({name for sample in samples for name in sample}):
        kind = name.partition(":")[0]
        limit = next((limit for pattern, limit in LIMITS.items() if fnmatch(name, pattern)), None)
        if _matches(name, NOT_JUDGED):
            continue
        if limit is not None:
            value = max(sample.get(name, 0) for sample in samples)
        else:
            value = median(sample.get(name, 0) for sample in late)
            scale = [late[-1]["posts"] / sample["posts"] if _matches(name, growing) else 1 for sample in earlier]
            level = max(sample.get(name, 0) * factor for sample, factor in zip(earlier, scale, strict=True))
            # Most of a process's memory is its code, so a share of that would hide a leak.
            limit = level * (1 if kind in ("memory", "descriptors", "threads") else TOLERANCE) + SLACK[kind]
            if name == "memory:web" and is_short:
                limit = max(limit, samples[count // 10][name] + WEB_CACHES)
        if value > limit:
            found.append(f"{name} has grown to {value:,.0f}; at most {limit:,.0f} was expected")
    return found


def _matches(name: str, patterns: tuple[str, ...]) -> bool:
    return any(fnmatch(name, pattern) for pattern in patterns)
