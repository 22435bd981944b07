"""Tests of the sample data that `board seed` generates: determinism, size and consistency. No board is started.

`generate(user ids, staff id, board ids by slug, now)` returns the articles (posts), comments and view counts of a made-up
community, in Korean and English.
"""

import random
from collections import Counter
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

import pytest
from board_cli.sample import History, generate
from board_cli.sample.texts import chosen

NOW = datetime(2026, 6, 15, 20, 0, tzinfo=ZoneInfo("Asia/Seoul"))
BOARDS = {slug: str(number) for number, slug in enumerate(("free", "questions", "kafka", "django", "show", "notice"), 1)}
PEOPLE = [str(number) for number in range(60)]
STAFF = "99"


@pytest.fixture(scope="module")
def history() -> History:
    return generate(PEOPLE, STAFF, BOARDS, NOW)


def test_sample_data_is_deterministic(history: History) -> None:
    assert generate(PEOPLE, STAFF, BOARDS, NOW) == history


def test_sample_data_has_the_expected_size_and_variety(history: History) -> None:
    assert len(history.articles) == len({article["title"] for article in history.articles}) == 400
    assert {article["board_id"] for article in history.articles} == set(BOARDS.values())
    threads = Counter(comment["article_id"] for comment in history.comments)
    assert threads.most_common(1)[0][1] == 500
    assert len({article["writer_id"] for article in history.articles}) > 50
    hangul = sum(any("가" <= letter <= "힣" for letter in article["title"]) for article in history.articles)  # Korean titles.
    assert 150 < hangul < 300


def test_comments_are_newer_than_their_parents_and_at_most_five_deep(history: History) -> None:
    written = {record["id"]: datetime.fromisoformat(record["created_at"]) for record in (*history.articles, *history.comments)}
    assert len(written) == len(history.articles) + len(history.comments)
    assert min(written.values()) > NOW - timedelta(days=10)
    assert max(written.values()) <= NOW
    depths: dict[str, int] = {}
    for comment in history.comments:
        answered = comment["parent_id"] or comment["article_id"]
        assert written[answered] <= written[comment["id"]]
        assert int(answered) < int(comment["id"])
        depths[comment["id"]] = 1 + depths.get(comment["parent_id"], 0)
    assert max(depths.values()) == 5


def test_view_counts_cover_everybody_who_liked_or_commented(history: History) -> None:
    participants = {article["id"]: {like["user_id"] for like in article["likes"]} for article in history.articles}
    for comment in history.comments:
        participants[comment["article_id"]].add(comment["writer_id"])
    views: dict[str, int] = {}
    for record in history.views:
        assert record["view_count"] >= views.get(record["article_id"], 0)
        views[record["article_id"]] = record["view_count"]
    assert all(views.get(article_id, 0) >= len(people) for article_id, people in participants.items())
    assert len(views) > 0.95 * len(history.articles)


def test_staff_write_the_notices(history: History) -> None:
    assert {article["board_id"] for article in history.articles if article["writer_id"] == STAFF} == {BOARDS["notice"]}


@pytest.mark.parametrize(
    ("text", "expected"), [("{책}을", "책을"), ("{지도}을", "지도를"), ("{서울}으로", "서울로"), ("{글}가", "글이")]
)
def test_korean_particle_agrees_with_the_chosen_word(text: str, expected: str) -> None:
    """`chosen` fills in a template's braces. The form of a Korean particle depends on the last sound of the preceding word."""
    assert chosen(text, random.Random(1)) == expected


def test_posts_of_missing_boards_go_to_an_existing_one() -> None:
    boards = {slug: board_id for slug, board_id in BOARDS.items() if slug not in ("kafka", "django")}
    assert {article["board_id"] for article in generate(PEOPLE, STAFF, boards, NOW).articles} == set(boards.values())


@pytest.mark.parametrize("board_zone", ["Asia/Seoul", "Asia/Kathmandu", "America/St_Johns"])
@pytest.mark.parametrize("seconds", [0, 60, 7 * 3600 + 900, 86_399])
def test_ten_posts_have_points_today_whatever_the_hour_and_the_boards_zone(board_zone: str, seconds: int) -> None:
    """The command's own zone is Seoul in each case."""
    midnight = datetime(2026, 6, 15, tzinfo=ZoneInfo(board_zone))
    now = midnight + timedelta(seconds=seconds)
    history = generate(PEOPLE, STAFF, BOARDS, now.astimezone(NOW.tzinfo), count=12, crowd=2)
    today = [article for article in history.articles if midnight <= datetime.fromisoformat(article["created_at"]) <= now]
    assert sum(bool(article["likes"]) for article in today) >= 10


def test_nothing_is_dated_in_the_future_just_after_the_clocks_were_put_forward() -> None:
    now = datetime(2026, 3, 29, 3, 1, tzinfo=ZoneInfo("Europe/Berlin"))
    history = generate(PEOPLE, STAFF, BOARDS, now)
    likes = [like for article in history.articles for like in article["likes"]]
    assert max(datetime.fromisoformat(record["created_at"]) for record in (*history.articles, *history.comments, *likes)) <= now
