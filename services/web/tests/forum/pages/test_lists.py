"""Tests of the list pages (home, boards, popular posts): content, sorting, pagination, and outages of other services.

/b/SLUG lists one board (a forum section): board 1 is "free", and board 2 is "questions". Korean titles are arbitrary test data.
"""

import html
import re
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

import pytest
from board_services import BoardServices
from board_web.shared.clients import board
from django.db import connection
from django.test.utils import CaptureQueriesContext


def titles(html: str) -> list[str]:
    return re.findall(r'<a href="/a/\d+">([^<]*)</a>', html)


def test_home_shows_popular_and_new_posts_of_all_boards(guest: Any, services: BoardServices) -> None:
    services.article(title="조용한 글", board_id="2")
    services.article(title="인기 있는 글", like_count=3, like_version=3)
    page = guest.get("/")
    assert titles(page.html) == ["인기 있는 글", "조용한 글"]
    assert re.findall("<bdi>(.*?)</bdi>", page.html.partition('class="ranks"')[2]) == ["인기 있는 글"]
    # "9 points" (3 for each like), the board "Questions", and the author "User 7"
    assert "9점" in page.text and "질문" in page.text and "사용자 7" in page.text


def test_home_leads_to_the_lessons(guest: Any) -> None:
    assert re.search(' href="/learn">[^<]*강의부터 시작해', guest.get("/").html)  # "start with the lessons"


def test_posts_of_drills_are_only_on_their_own_board(guest: Any, services: BoardServices) -> None:
    services.boards.append(services.boards[0] | {"id": "7", "slug": "drills"})
    board.boards.reload()
    for number in range(30):
        services.article(title=f"post {number}")
        services.article(title="drill", board_id="7", like_count=1, like_version=1)
    for _ in range(30):  # They fill more than the first response of read-view.
        services.article(title="drill", board_id="7")
    first = guest.get("/").html
    older = guest.get(re.findall(r'href="([^"]*)" rel="next"', first)[0]).html
    assert titles(first) + titles(older) == [f"post {number}" for number in reversed(range(30))]
    assert ">drill<" not in first and 'data-without-board="7"' in first
    assert set(titles(guest.get("/b/drills").html)) == {"drill"}


def test_drill_and_load_boards_are_not_in_the_menu(join: Callable[..., Any], services: BoardServices) -> None:
    """Only programs write to these two boards: failure experiments (훈련, "drills") and the load generator (부하 시험)."""
    for board_id, slug, name in (("7", "drills", "훈련"), ("8", "load", "부하 시험")):
        services.boards.append(services.boards[0] | {"id": board_id, "slug": slug, "name_ko": name})
    board.boards.reload()
    minji = join("minji")
    for path in ("/", "/b/free", "/b/free/new"):
        page = minji.get(path)
        assert "자유" in page.text and "훈련" not in page.text and "부하 시험" not in page.text  # 자유 is the board "free".
    assert "훈련" in minji.get("/b/drills").text and 'value="drills"' in minji.get("/b/drills/new").html


def test_in_compose_an_empty_board_names_the_command_that_works_there(guest: Any, settings: Any) -> None:
    settings.COMPOSE_BROKERS = "127.0.0.1:9092"
    text = guest.get("/").text
    assert "docker compose run --rm board seed" in text and "./board" not in text


def test_an_empty_board_says_what_to_do(guest: Any) -> None:
    assert "./board seed" in guest.get("/").text
    assert "첫 글을 써 보세요" in guest.get("/b/free").text  # "Write the first post"


def test_board_has_40_rows_per_page_and_page_numbers(guest: Any, services: BoardServices) -> None:
    for number in range(45):
        services.article(title=f"글 {number}")
    services.article(title="다른 게시판", board_id="2")
    first, second = guest.get("/b/free"), guest.get("/b/free?page=2")
    assert titles(first.html) == [f"글 {number}" for number in range(44, 4, -1)]
    assert titles(second.html) == [f"글 {number}" for number in range(4, -1, -1)]
    assert re.findall(r'href="\?page=(\d+)"( aria-current="page")?', second.html) == [("1", ""), ("2", ' aria-current="page"')]


def test_a_board_is_sorted_and_its_pages_keep_the_order(guest: Any, services: BoardServices) -> None:
    articles = [services.article(title=str(number), like_count=number % 3) for number in range(45)]
    services.comment(articles[7]["id"])
    assert titles(guest.get("/b/free?sort=active").html)[:2] == ["7", "44"]
    liked = guest.get("/b/free?sort=liked")
    assert titles(liked.html)[:2] == ["44", "41"] and titles(liked.html)[15] == "43"
    assert re.findall(r'href="([^"]+)" aria-current="page">([^<]+)', liked.html)[1:] == [
        ("/b/free?sort=liked", "좋아요순"),  # "Most liked"
        ("?sort=liked&amp;page=1", "1"),
    ]
    assert titles(guest.get("/b/free?sort=liked&page=2").html) == ["12", "9", "6", "3", "0"]
    # Without read-view the list comes from the article service, which sorts only by age. The page marks "Newest" (최신).
    services.down = {"read-view"}
    newest = guest.get("/b/free?sort=liked")
    assert titles(newest.html)[0] == "44" and 'href="/b/free" aria-current="page">최신' in newest.html


def test_pages_after_the_tenth_use_a_cursor(guest: Any, services: BoardServices) -> None:
    for number in range(410):
        services.article(title=str(number))
    tenth = guest.get("/b/free?page=10")
    older = re.search(r'href="(\?before=[^"]+)"', tenth.html)
    assert older is not None
    assert titles(guest.get(f"/b/free{older[1]}").html) == [str(number) for number in range(9, -1, -1)]
    assert guest.get("/b/free?page=11").status == 404
    assert re.search(r'href="\?sort=active&amp;before=[^"]+"', guest.get("/b/free?page=10&sort=active").html)


@pytest.mark.full
@pytest.mark.parametrize(
    "path",
    [
        "/b/nothing",
        "/b/free?page=0",
        "/b/free?page=x",
        "/b/free?page=0011",
        f"/b/free?page={'0' * 4500}1",
        "/b/free?page=2",
        "/b/free?before=x",
        "/b/free?sort=x",
        "/popular/2020-01-01",
        "/popular/x",
        "/popular?period=1y",
        "/x",
    ],
)
def test_unknown_url_gives_a_404_page_with_a_link_home(path: str, guest: Any) -> None:
    page = guest.get(path)
    assert page.status == 404
    assert "페이지를 찾을 수 없습니다" in page.text and 'href="/"' in page.html  # "Page not found"


def test_disallowed_host_gives_400_that_names_the_setting(guest: Any) -> None:
    answer = guest.client.get("/", headers={"Host": "192.168.0.5:8000"})
    assert answer.status_code == 400 and "ALLOWED_HOSTS" in answer.content.decode() and "192.168.0.5" in answer.content.decode()


@pytest.mark.parametrize(("path", "location"), [("/b/free/", "/b/free"), ("/popular/?x=1", "/popular?x=1"), ("/logout", "/")])
def test_guessable_urls_redirect_to_the_right_page(path: str, location: str, guest: Any) -> None:
    assert guest.get(path).location == location


@pytest.mark.parametrize(
    ("terms", "points", "rule"),
    [
        ([("likes", 3, 1000, 3000), ("views", 0, 1, 0)], "3,000점 = 3000+0 (좋아요 3, 조회 0)", "좋아요 (×1000) + 조회 (×1)"),
        ([("likes", 3, 0.1, 3 * 0.1), ("views", 0, 0, 0)], "0.30점 = 0.3+0", "좋아요 (×0.1) + 조회 (×0)"),
        ([("likes", 0, 3, 0), ("shares", 30, 5, 150)], "150점 = 0+150 (좋아요 0, shares 30)", "shares (×5)"),
        ([("likes", 1, None, 1 / 3), ("views", 1, None, 1 / 3)], "0.67점 = 0.33+0.34", "좋아요 + 조회"),
        ([("base", None, None, 10), ("views", 4, None, -2)], "8점 = 10-2 (기본 점수, 조회 4)", "기본 점수 + 조회"),
    ],
)
def test_popular_explains_a_changed_score(
    terms: Any, points: str, rule: str, guest: Any, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    services.article(like_count=3, like_version=3)
    (item,) = services._popular()["items"]
    item["explanation"] = [dict(zip(("name", "count", "weight", "points"), term, strict=True)) for term in terms]
    item["score"] = sum(term["points"] for term in item["explanation"])
    monkeypatch.setattr(services, "_popular", lambda: {"items": [item]})
    text = guest.get("/popular").text
    assert points in text
    assert rule in text


@pytest.mark.parametrize(("empty", "label"), [((), "24시간"), (("24h",), "7일"), (("24h", "7d"), "30일")])
def test_an_empty_period_falls_back_unless_it_was_chosen(
    empty: tuple[str, ...], label: str, guest: Any, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    services.article(title="Liked", like_count=3, like_version=3)
    answer = services.answer
    monkeypatch.setattr(services, "answer", lambda asked: {"items": []} if asked.query.get("period") in empty else answer(asked))
    assert f" · {label}</h2>" in guest.get("/").html
    assert re.search(rf'aria-current="page">\s*{label}', guest.get("/popular").html)
    assert titles(guest.get("/popular?period=24h").html) == ([] if empty else ["Liked"])


def test_popular_has_a_page_for_each_of_seven_days(guest: Any, services: BoardServices) -> None:
    article = services.article(title="좋은 글", like_count=3, like_version=3)
    services.comment(article["id"])
    page = guest.get("/popular")
    assert "11점 = 9+2+0" in page.text  # 11 points: 9 for the likes, 2 for the comment, 0 for views
    day_link = re.compile(r'href="(/popular/[\d-]+)"')
    (today,) = day_link.findall(page.html)
    days = set(day_link.findall(guest.get(today).html))
    assert len(days) == 7
    assert all(guest.get(day).status == 200 for day in days)


@pytest.mark.parametrize(("path", "calls"), [("/", 2), ("/b/free", 1), ("/popular", 1)])
@pytest.mark.ci
def test_list_needs_a_constant_number_of_calls_and_queries(
    path: str, calls: int, join: Callable[..., Any], services: BoardServices
) -> None:
    """Two calls to other services at most, and five queries, whoever wrote the articles."""
    minji = join("minji")
    for number in range(60):
        services.article(writer_id=minji.id if number % 2 else number + 1, like_count=1, like_version=1)
    services.asked.clear()
    with CaptureQueriesContext(connection) as queries:
        assert "minji" in minji.get(path).text
    assert len(services.asked) == calls
    assert len(queries) <= 5


def test_a_page_that_has_not_changed_is_not_sent_again(guest: Any, services: BoardServices) -> None:
    services.article(title="글")
    tag = guest.get("/b/free").response["ETag"]
    assert guest.client.get("/b/free", headers={"If-None-Match": tag}).status_code == 304
    services.article(title="새 글")
    assert guest.client.get("/b/free", headers={"If-None-Match": tag}).status_code == 200


def test_list_shows_a_notice_when_the_projection_lags(guest: Any, services: BoardServices) -> None:
    services.article()
    services.lag_ms = 1500
    assert "늦게 갱신" not in guest.get("/").text + guest.get("/b/free").text  # "updated late"
    services.lag_ms = 12_300
    # "is being updated 12 seconds late"
    assert "12초 늦게 갱신되고 있습니다" in guest.get("/").text and "12초 늦게 갱신되고 있습니다" in guest.get("/b/free").text


def test_lists_and_articles_show_the_view_count(guest: Any, services: BoardServices) -> None:
    from board_web.forum.counting.models import Views

    article = services.article()
    assert "조회 0" in guest.get("/b/free").text  # "0 views"
    Views.objects.create(article_id=int(article["id"]), view_count=1204, view_version=3)
    assert all("조회 1,204" in guest.get(path).text for path in ("/", "/b/free", f"/a/{article['id']}"))


def test_dates_are_shown_in_the_seoul_time_zone(guest: Any, services: BoardServices) -> None:
    services.article(at=datetime(2020, 1, 1, 15, 30, tzinfo=UTC))
    assert "20.01.02" in guest.get("/b/free").text


def test_outage_of_a_service_affects_only_its_part_of_the_page(guest: Any, services: BoardServices) -> None:
    services.article(title="글")
    services.down = {"popular"}
    page = guest.get("/")
    # "Popular posts cannot be loaded right now"
    assert page.status == 200 and titles(page.html) == ["글"] and "지금은 인기글을 불러올 수 없습니다" in page.text
    services.down = {"read-view", "article"}
    page = guest.get("/")
    assert page.status == 200 and "지금은 새 글을 불러올 수 없습니다" in page.text  # "New posts cannot be loaded right now"


def test_failed_load_of_the_boards_is_not_retried_by_every_page(
    guest: Any, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    from board_web.shared.clients import board

    boards = board.Boards()
    services.down = {"article"}
    assert boards.all() == boards.all() == []
    assert services.asked.count(("article", "GET", "/v1/boards")) == 1
    services.down = set()
    monkeypatch.setattr(boards, "_ask_at", 0.0)  # The time for the next attempt has come.
    assert len(boards.all()) == 6


def test_expired_boards_are_loaded_again_but_serve_while_that_hangs(guest: Any, services: BoardServices) -> None:
    boards = board.Boards()
    assert len(boards.all()) == 6
    boards.expire()
    with boards._lock:  # Another thread is waiting for the article service.
        assert len(boards.all()) == 6
    assert services.asked.count(("article", "GET", "/v1/boards")) == 1
    boards.all()
    boards.all()
    assert services.asked.count(("article", "GET", "/v1/boards")) == 2


def test_page_is_served_when_other_services_time_out(
    guest: Any, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("board_web.shared.clients.http.PAGE_TIMEOUT_SECONDS", 0.05)
    services.delay_seconds = 0.5
    page = guest.get("/")
    assert page.status == 200 and "지금은 새 글을 불러올 수 없습니다" in page.text


@pytest.mark.full
@pytest.mark.parametrize("sort", ["new", "active", "liked"])
def test_the_next_page_repeats_nothing_when_posts_have_arrived(guest: Any, services: BoardServices, sort: str) -> None:
    def rows(page: Any) -> list[str]:
        return re.findall(r'<li data-article="(\d+)"', page.html)

    def follow(page: Any, link: str) -> Any:
        return guest.get("/b/free" + html.unescape(re.findall(rf'<a href="([^"]+)"{link}', page.html)[0]))

    before = [services.article()["id"] for _ in range(130)][::-1]
    first = page = guest.get(f"/b/free?sort={sort}")
    seen = rows(page)
    # Follow the "next" links, while 15 posts arrive before each step.
    while 'rel="next"' in page.html:
        for _ in range(15):
            services.article()
        page = follow(page, ' rel="next"')
        seen += rows(page)
    assert seen == before and 'aria-current="page">4<' in page.html
    # The links to numbered and previous pages also stay relative to the list as it was at first.
    third = follow(first, ">3<")
    assert rows(third) == before[80:120] and rows(follow(third, ' rel="prev"')) == before[40:80]
    # A typed page number counts from the present top, so the 45 new posts have shifted the rows.
    assert rows(guest.get(f"/b/free?sort={sort}&page=3"))[5:] == before[40:75]
    beyond = follow(third, ">5<")  # A link past the end redirects to the last page.
    assert beyond.status == 303 and rows(guest.get(beyond.location)) == before[120:]
