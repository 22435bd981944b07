"""The comparisons of `board verify`: ledger, read-view and popular lists against the owning services and the event log.

The ledger is the load generator's record of its writes. The owning services, article and comment, have the original data, and
read-view and popular have projections of their events. `Board` is the REST client for all of them.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, time, timedelta
from itertools import takewhile

from rich.progress import Progress

from board_cli.running.clients.api import Board, Json, is_emptied
from board_cli.sample.ledger import Entry
from board_cli.verify import excerpts
from board_cli.verify.delays import EVICTED, Delayed
from board_cli.verify.log_view import LogView
from board_cli.verify.owners import OwnerData
from board_cli.verify.removals import Removals

POPULAR_SIZE = 10
POPULAR_DAYS = 7
# read-view caches the whole texts of this many articles, the newest. Requesting an older one would add it to that cache.
TEXTS_CACHED = 10_000
# At most this many unlisted articles are requested by id, to report whether the projection has them at all.
UNLISTED_ASKED_MAX = 100
IDS_NAMED_MAX = 5
OTHER_SORTS = ("active", "liked")
EXCERPT_MIN = excerpts.EXCERPT_MIN


@dataclass
class Differences:
    """A description of each difference found, and the number of checks made."""

    texts: list[str] = field(default_factory=list)
    checks: int = 0

    def expect(self, what: str, expected: object, actual: object) -> None:
        self.checks += 1
        if expected != actual:
            self.texts.append(f"{what}: expected {expected!r}, found {actual!r}")


def compare_ledger(
    board: Board, ledger: Iterable[Entry], owners: OwnerData, differences: Differences, progress: Progress
) -> None:
    """Check that the owning services have every acknowledged write that staff have not removed.

    A write without a response may or may not have taken effect.
    """
    last_writes: dict[tuple[str, ...], Entry] = {}
    uncertain_subjects: set[tuple[str, ...]] = set()
    for entry in ledger:
        subject = _subject(entry)
        # A write without a response may still be in flight when the next is sent, so its subject stays uncertain.
        if entry.certain:
            last_writes[subject] = entry
        else:
            uncertain_subjects.add(subject)
    maybe_deleted_ids = {article_id for kind, article_id, *_ in uncertain_subjects if kind == "article"} | owners.deleted
    removals = Removals.read(board) if last_writes else Removals()
    for subject, entry in progress.track(list(last_writes.items()), description="checking the ledger"):
        doubtful = subject in uncertain_subjects
        if removals.cover(entry) or (doubtful and entry.operation not in ("create", "update")):
            continue  # Staff or an unanswered write may have undone it. An article's version can still be checked: it only grows.
        _check_write(board, entry, owners, differences, doubtful=doubtful, article_gone=entry.article_id in maybe_deleted_ids)


def _subject(entry: Entry) -> tuple[str, ...]:
    if entry.user_id:  # Only likes and unlikes have this field.
        return ("like", entry.article_id, entry.user_id)
    if entry.comment_id:
        return ("comment", entry.article_id, entry.comment_id)
    return ("article", entry.article_id)


def _check_write(
    board: Board, entry: Entry, owners: OwnerData, differences: Differences, *, doubtful: bool, article_gone: bool
) -> None:
    """Check that the last acknowledged write of an article, like or comment is in effect. `doubtful`: another was unanswered."""
    article_id, name = entry.article_id, f"article {entry.article_id}"
    if entry.operation == "delete":
        has_text = article_id in owners.articles and not is_emptied(owners.articles[article_id])
        differences.expect(f"{name} was deleted, but its owning service still has it", False, has_text)
    elif entry.operation in ("create", "update"):
        if article_id in owners.hidden or (doubtful and article_id in owners.deleted):
            return
        version = int(owners.articles.get(article_id, {}).get("version", 0))
        differences.expect(f"{name} has at least version {entry.version} in its owning service", True, version >= entry.version)
    elif entry.operation in ("like", "unlike") and not article_gone:
        response = board.find("article", f"articles/{article_id}/likes/me", by=entry.user_id)
        liked = bool(response and response.json()["liked"])
        differences.expect(f"{name}, like of user {entry.user_id}", entry.operation == "like", liked)
    elif entry.operation in ("comment", "uncomment") and article_id not in owners.deleted:
        response = board.find("comment", f"comments/{entry.comment_id}")
        present = bool(response and not response.json().get("deleted", False))
        differences.expect(f"{name}, comment {entry.comment_id}", entry.operation == "comment", present)


def compare_views(board: Board, owners: OwnerData, log: LogView, differences: Differences, progress: Progress) -> None:
    """Check that read-view's projection and the newest counts in the log equal the data of the owning services."""
    # Compare the lists first: a request by id makes read-view fetch a missing article, which would hide the gap.
    unlisted_ids = _compare_lists(board, owners, differences, progress)
    _check_unlisted_are_projected(board, unlisted_ids, differences)
    _compare_contents(board, owners, differences)
    _check_deleted_are_gone(board, owners, differences)
    _compare_log(owners, log, differences)


def _compare_lists(board: Board, owners: OwnerData, differences: Differences, progress: Progress) -> list[str]:
    """Compare each board's lists and their items. Return the ids of the articles that no list has shown."""
    task = progress.add_task("comparing the views", total=len(owners.articles))
    unlisted_ids = dict.fromkeys(owners.articles)
    for board_id in owners.boards:
        name = f"read-view, list of board {board_id}"
        listed_ids = []
        for response, views in board.responses("read-view", "articles", board_id=board_id, view="short"):
            if EVICTED not in response.headers:
                _check_served_by_projection(name, response.headers, differences)
            for view in views:
                listed_ids.append(view["id"])
                if view["id"] in unlisted_ids:
                    del unlisted_ids[view["id"]]
                    _compare_view(owners, view, differences)
            progress.advance(task, len(views))
        _compare_ids(name, _ids_to_list(owners, board_id), listed_ids, differences)
        _compare_other_sorts(board, owners, board_id, differences)
    return list(unlisted_ids)


def _ids_to_list(owners: OwnerData, board_id: str) -> list[str]:
    """Return the articles that a board's list should have. An emptied one is listed only while it has comments."""
    return [key for key in owners.boards[board_id] if owners.comment_counts[key] or not is_emptied(owners.articles[key])]


def _check_served_by_projection(what: str, headers: Mapping[str, str], differences: Differences) -> None:
    """Check that read-view has answered from its projection, and has not passed the request on to the owning service."""
    differences.expect(f"{what}, X-Source", "projection", headers.get("X-Source"))


def _check_unlisted_are_projected(board: Board, unlisted_ids: list[str], differences: Differences) -> None:
    for article_id in unlisted_ids[:UNLISTED_ASKED_MAX]:
        response = board.find("read-view", f"articles/{article_id}")
        headers: Mapping[str, str] = {} if response is None else response.headers
        _check_served_by_projection(f"read-view, article {article_id}", headers, differences)


def _compare_contents(board: Board, owners: OwnerData, differences: Differences) -> None:
    """Compare the whole texts of the newest articles, of which the lists have only excerpts."""
    for view in board.by_ids("read-view", "articles", list(owners.articles)[:TEXTS_CACHED]):
        differences.expect(f"read-view, article {view['id']}, content", owners.articles[view["id"]]["content"], view["content"])


def _check_deleted_are_gone(board: Board, owners: OwnerData, differences: Differences) -> None:
    deleted_ids = sorted(owners.deleted)
    leftovers = {view["id"]: view for view in board.by_ids("read-view", "articles", deleted_ids, view="short")}
    for article_id in deleted_ids:
        what = f"read-view shows article {article_id}, which its owning service lacks"
        differences.expect(what, None, leftovers.get(article_id))


def _compare_view(owners: OwnerData, view: Json, differences: Differences) -> None:
    """Compare one item of a short list, which has an excerpt in place of the content."""
    article_id = view["id"]
    expected = {**owners.articles[article_id], "comment_count": owners.comment_counts[article_id]}
    content = expected.pop("content")
    is_right = excerpts.agrees(view["excerpt"], content)
    # Several excerpts are valid. A valid one is compared with itself, and a wrong one is reported against the text's start.
    expected["excerpt"] = view["excerpt"] if is_right else " ".join(content[:EXCERPT_MIN].split())
    for name in ("hidden_reason", "poll", "vote_version"):  # read-view has no hidden articles, and of a poll only `has_poll`.
        expected.pop(name, None)
    for name, value in expected.items():
        differences.expect(f"read-view, article {article_id}, {name}", value, view.get(name))


def _compare_other_sorts(board: Board, owners: OwnerData, board_id: str, differences: Differences) -> None:
    """Check that every other sort order has the same number of articles, and the same pinned ones."""
    article_ids = _ids_to_list(owners, board_id)
    pinned = [article_id for article_id in article_ids if owners.articles[article_id]["pinned"]]
    for sort in OTHER_SORTS:
        response = board.call("read-view", "GET", "articles", board_id=board_id, sort=sort, view="short", page_size="1")
        page, name = response.json(), f"read-view, list of board {board_id} by {sort}"
        if EVICTED not in response.headers:  # After an eviction, the total includes a cached count that may be out of date.
            differences.expect(f"{name}, total", len(article_ids), page["total"])
        differences.expect(f"{name}, pinned", pinned, [view["id"] for view in page["pinned"]])


def _compare_ids(what: str, expected: list[str], shown: list[str], differences: Differences) -> None:
    """Compare two lists of ids. They may be long, so only a few ids from the first difference on are reported."""
    common_length = sum(1 for _ in takewhile(lambda pair: pair[0] == pair[1], zip(expected, shown, strict=False)))
    window = slice(common_length, common_length + IDS_NAMED_MAX)
    differences.expect(f"{what}, from place {common_length + 1} on", expected[window], shown[window])


def _compare_log(owners: OwnerData, log: LogView, differences: Differences) -> None:
    for article_id, article in owners.articles.items():
        state, name = log.articles.get(article_id), f"log, article {article_id}"
        differences.expect(f"{name}, version", article["version"], state.version if state else None)
        differences.expect(f"{name}, like_count", owners.like_counts[article_id], state.likes.count if state else 0)
        differences.expect(f"{name}, comment_count", owners.comment_counts[article_id], state.comments.count if state else 0)


def compare_popular(board: Board, log: LogView, differences: Differences) -> None:
    """Check the popular lists of the last days and of the periods against the log. Raises Delayed if one is not final."""
    from popular import scoring  # noqa: PLC0415 - a mistake in that edited file must break no other command

    def fetch(what: str, **query: str) -> list[Json]:
        ranking = board.call("popular", "GET", "popular", None, **query).json()
        if ranking["may_be_stale"]:
            raise Delayed(f"popular's list of {what} is not up to date yet")
        return list(ranking["items"])

    def compare(what: str, expected_scores: list[tuple[str, float]], items: list[Json]) -> None:
        differences.expect(f"popular, list of {what}", expected_scores, _scores(items))
        for rank, item in enumerate(items, start=1):
            article = log.articles.get(item["article_id"])
            if article is None:  # The comparison of the whole list has already reported this item.
                continue
            counts = {ranked.count_field: count for ranked, count in zip(scoring.COUNTS, article.ranked_counts(), strict=True)}
            counts |= {"viewer_count": counts["view_count"], "view_count": article.totals["views"].count}
            for name, value in {"rank": rank, "board_id": article.board_id, "title": article.title, **counts}.items():
                differences.expect(f"popular, list of {what}, article {article.article_id}, {name}", value, item.get(name))

    zone = board.time_zone()
    last_midnight = datetime.combine(datetime.now(zone), time.min, zone)
    for days_ago in range(POPULAR_DAYS):
        start = last_midnight - timedelta(days=days_ago)
        day = start.date().isoformat()
        compare(day, log.popular(start, start + timedelta(days=1), POPULAR_SIZE), fetch(day, date=day))

    for period, length in scoring.PERIODS.items():
        asked_at = datetime.now(UTC)
        items = fetch(period, period=period)
        answered_at = datetime.now(UTC)
        expected = log.popular(asked_at - length, asked_at, POPULAR_SIZE)
        if expected != _scores(items):  # An article may have become too old during the request.
            expected = log.popular(answered_at - length, answered_at, POPULAR_SIZE)
        compare(period, expected, items)


def _scores(items: list[Json]) -> list[tuple[str, float]]:
    return [(item["article_id"], item["score"]) for item in items]
