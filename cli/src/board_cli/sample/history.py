"""Generates the sample data of `board seed`: ten days of posts, comments, likes and views, from a fixed random seed.

The records are for `manage.py import_articles`, `import_comments` and `import_views`. The only I/O is reading the templates.
A template's `kind` is a board's slug, or what a comment responds to. `chosen` resolves each `{this|that}` in a text at random.
"""

import random
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from typing import Any

from board_cli.sample.texts import Template, chosen, comments, posts

SEED = 20240101
POSTS = 400
DAYS = 10
TODAY_POSTS = 10  # At least this many posts are of today, which fills today's popular list.
TRIES = 60  # A title template has random alternatives, and expanding it this many times finds nearly all its titles.
CROWDED, CROWD = "lunch", 500  # The "crowded" post gets a very long thread: the kind of its comment templates, and their number.
CROWDED_TITLE = "점심 뭐 드셨어요? 적고 가세요"  # "What did you have for lunch? Leave a note"
COMMENTS_MEAN, LIKES_MEAN = 3.0, 4.0
SILENT = (8, 40)  # The range of an average post's number of readers who neither like nor comment.
NOTICES = "notice"  # The board on which only staff writes.
FREE_TALK = "free"  # This board takes the posts of any sample board that does not exist.
DEPTH_MAX = 5  # The deepest nesting of replies.
REPLY_SHARE = 0.45
_COMMENTS_MAX, _COMMENT_TRIES = 60, 12  # The most comments on an ordinary post, and the attempts to find an unused text.
_RECENT_COMMENTS = 8  # A reply answers one of this number of latest comments.
_MEAN_DELAY_SECONDS = 4 * 3600  # The mean time from a post to a comment or like.
# The activity in each hour of a day: low at night, highest at noon and in the evening.
HOURS = (2, 1, 1, 1, 1, 2, 4, 8, 14, 18, 18, 20, 26, 20, 16, 16, 16, 16, 18, 20, 24, 24, 16, 8)
EPOCH_MS, LOW_BITS = 1_704_067_200_000, 22  # Snowflake ids, as in the services: milliseconds since 2024 above 22 bits.
Record = dict[str, Any]


@dataclass(frozen=True)
class History:
    articles: list[Record]
    comments: list[Record]
    views: list[Record]

    @property
    def likes(self) -> int:
        return sum(len(article["likes"]) for article in self.articles)


def generate(
    people: list[str], staff: str, boards: dict[str, str], now: datetime, *, count: int = POSTS, crowd: int = CROWD
) -> History:
    """Generate the data. `people`, `staff`: user ids; `boards`: slug -> id; `now`: in the users' time zone."""
    rng = random.Random(SEED)
    history = History([], [], [])
    # Python adds durations to the wall clock, which jumps with daylight saving time unless the offset is fixed.
    now = now.astimezone(timezone(now.utcoffset() or timedelta()))
    today = _times_of_today(now, min(count, TODAY_POSTS))
    earlier = [_time(rng, now) for _ in range(count - len(today))]
    times = sorted(earlier + today)
    for time, (template, title) in zip(times, _titles(rng, count), strict=True):
        article: Record = {
            "id": _id(time, rng),
            "board_id": boards.get(template.kind) or boards[FREE_TALK],
            "title": title,
            "content": chosen(template.text, rng),
            "writer_id": rng.choice(people),
            "created_at": time.isoformat(),
        }
        # `fame` is a popularity factor with a mean near 1 and a long tail: a few posts have many likes, most have few.
        fame = rng.paretovariate(1.6) / 2.6
        likers = rng.sample(people, min(len(people) - 1, int(fame * LIKES_MEAN)))
        article["likes"] = [{"user_id": liker, "created_at": _later(time, now, rng).isoformat()} for liker in likers]
        if template.kind == NOTICES:
            article["writer_id"] = staff
        history.articles.append(article)
        is_crowded = title == CROWDED_TITLE
        comment_count = crowd if is_crowded else min(_COMMENTS_MAX, int(fame * rng.expovariate(1 / COMMENTS_MEAN)))
        kind = CROWDED if is_crowded else template.kind
        comment_times = sorted(_later(time, now, rng) for _ in range(comment_count))
        thread = _thread(article, kind, comment_times, people, rng)
        history.comments.extend(thread)
        participants = {like["user_id"] for like in article["likes"]} | {comment["writer_id"] for comment in thread}
        readers = len(participants) + int(fame * rng.uniform(*SILENT))
        if readers:  # One of them is the author.
            counts = {"view_count": readers, "viewer_count": readers - 1}
            history.views.append({"article_id": article["id"], **counts, "counted_at": now.isoformat()})
    return history


def _titles(rng: random.Random, count: int) -> list[tuple[Template, str]]:
    """Choose titles without repetition, with those of one template far apart."""
    candidates: list[tuple[float, Template, str]] = []
    for template in posts():
        titles = sorted({chosen(template.title, rng) for _ in range(TRIES)})
        rng.shuffle(titles)
        begin = rng.random()
        # The first field is the position to sort by. It spaces a template's titles evenly between 0 and 1, from a random start.
        candidates += [((begin + number) / len(titles), template, title) for number, title in enumerate(titles)]
    assert len(candidates) >= count, f"posts.txt has too few titles: {len(candidates)}"
    ordinary_posts = [(position, template, title) for position, template, title in candidates if title != CROWDED_TITLE]
    crowded_posts = [(position, template, title) for position, template, title in candidates if title == CROWDED_TITLE]
    selection = rng.sample(ordinary_posts, count - len(crowded_posts)) + crowded_posts  # The crowded post is always included.
    return [(template, title) for _, template, title in sorted(selection, key=lambda choice: choice[0])]


def _thread(article: Record, kind: str, times: list[datetime], people: list[str], rng: random.Random) -> list[Record]:
    """Generate comments at these times, some of which reply to an earlier one."""
    language = "ko" if any("가" <= letter <= "힣" for letter in article["title"]) else "en"  # The range of Hangul syllables.
    thread: list[Record] = []
    depths: dict[str, int] = {}
    used: set[str] = set()
    for time in times:
        parent = rng.choice(thread[-_RECENT_COMMENTS:]) if thread and rng.random() < REPLY_SHARE else None
        if parent is not None and depths[parent["id"]] >= DEPTH_MAX:
            parent = None
        text = _comment("reply" if parent is not None else kind, language, used, rng)
        previous = thread[-1] if thread else article
        comment_id = max(int(_id(time, rng)), int(previous["id"]) + 1)  # Ids also grow within one millisecond.
        comment: Record = {
            "id": str(comment_id),
            "article_id": article["id"],
            "parent_id": parent["id"] if parent is not None else None,
            "content": text,
            "writer_id": rng.choice(people),
            "created_at": time.isoformat(),
        }
        depths[comment["id"]] = 1 + (depths[parent["id"]] if parent is not None else 0)
        thread.append(comment)
    return thread


def _comment(kind: str, language: str, used: set[str], rng: random.Random) -> str:
    """Choose a comment that is not in `used`, if possible, and add it there."""
    kinds = {kind} if kind in ("reply", CROWDED) else {kind, "any"}
    language = language if rng.random() < 0.85 else {"ko": "en", "en": "ko"}[language]  # Most answer in the language of the post.
    templates = [template for template in comments() if template.kind in kinds and template.language == language]
    for _ in range(_COMMENT_TRIES):
        text = chosen(rng.choice(templates).text, rng)
        if text not in used:
            break
    used.add(text)
    return text


def _time(rng: random.Random, now: datetime) -> datetime:
    """Choose the time of a post in the last DAYS days, weighted by HOURS."""
    while True:
        time = now - timedelta(seconds=rng.uniform(60, DAYS * 24 * 3600))
        if rng.random() * max(HOURS) < HOURS[time.hour]:  # Rejection sampling.
            return time.replace(microsecond=time.microsecond // 1000 * 1000)  # Whole milliseconds, as in the ids.


def _times_of_today(now: datetime, count: int) -> list[datetime]:
    """Spread times evenly over the part of the current quarter of an hour that has passed.

    Staff may choose another time zone later, but in every zone a day begins on a quarter of an hour.
    """
    begin = now.replace(minute=now.minute // 15 * 15, second=0, microsecond=0)
    step_ms = (now - begin) // timedelta(milliseconds=1) // (count + 1)
    return [begin + timedelta(milliseconds=number * step_ms) for number in range(1, count + 1)]


def _later(begin: datetime, now: datetime, rng: random.Random) -> datetime:
    """Choose the time of a comment or like, most likely in the first hours after `begin`."""
    seconds = (now - begin).total_seconds()
    limit = seconds * rng.uniform(0.1, 0.95)  # Keeps the time before `now`.
    time = begin + timedelta(seconds=min(limit, 30 + rng.expovariate(1 / _MEAN_DELAY_SECONDS)))
    return time.replace(microsecond=time.microsecond // 1000 * 1000)


def _id(time: datetime, rng: random.Random) -> str:
    milliseconds = int(time.timestamp() * 1000) - EPOCH_MS
    return str(milliseconds << LOW_BITS | rng.getrandbits(LOW_BITS))
