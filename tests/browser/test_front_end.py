"""Runs examples/front_end.html from another port than the board's, so that the browser applies CORS."""

import re
import threading
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler
from pathlib import Path

import pytest
import requests
from browser.conftest import NewVisitor
from browser.visitor import PASSWORD, TIMEOUT_MS
from local_http import LocalHTTPServer
from photos import photo
from playwright.sync_api import expect
from running_board import ANSWER_TIMEOUT_SECONDS, AUTHOR, EmbeddedBoard
from waiting import wait_until

EXAMPLE = Path(__file__).parents[2] / "examples" / "front_end.html"


@pytest.fixture
def example_url(board: EmbeddedBoard, tmp_path: Path) -> Iterator[str]:
    source = EXAMPLE.read_text("utf-8").replace("http://127.0.0.1:8000", board.urls["web"])
    assert board.urls["web"] in source
    (tmp_path / "index.html").write_text(source, "utf-8")
    with LocalHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=tmp_path)) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_address[1]}/"
        server.shutdown()


def test_the_example_stays_logged_in_and_shows_live_threads(board: EmbeddedBoard, visitor: NewVisitor, example_url: str) -> None:
    member = visitor(width=360)
    name = member.join()
    page = member.open(example_url)
    posts = page.locator("main > details")
    expect(posts).to_have_count(10, timeout=TIMEOUT_MS)
    page.get_by_label("Name").fill(name)
    page.get_by_label("Password").fill(PASSWORD)
    with page.expect_request("**/v1/tokens/refresh") as first_refresh:
        page.get_by_role("button", name="Log in").click()
    page.get_by_text(f"Logged in as {name}.").wait_for()
    assert page.evaluate("localStorage.refreshToken") != first_refresh.value.post_data_json["refresh_token"]
    page.reload()
    page.get_by_text(f"Logged in as {name}.").wait_for()
    assert PASSWORD not in page.evaluate("JSON.stringify(localStorage)")

    page.get_by_role("button", name="Older posts").click()
    expect(posts).to_have_count(20, timeout=TIMEOUT_MS)
    summaries = page.locator("summary").all_inner_texts()
    assert summaries[:10] != summaries[10:]

    page.get_by_label("Title").fill("<b>Hello</b>")
    page.get_by_label("Text").fill("From another port")
    with page.expect_response("**/v1/articles") as created:
        page.get_by_role("button", name="Post", exact=True).click()
    page.get_by_text(f"<b>Hello</b> · {name}").click()
    posts.first.get_by_text("From another port").wait_for()
    posts.first.get_by_label("Your comment").fill("<i>First</i>")
    posts.first.get_by_role("button", name="Comment").click()
    expect(posts.first.locator("article > div")).to_have_text(["From another port", "<i>First</i>"], timeout=TIMEOUT_MS)
    expect(posts.first.locator("article > b")).to_have_text([name, name], timeout=TIMEOUT_MS)
    views = f"articles/{created.value.json()['id']}/views"
    wait_until(lambda: board.ask("web", "GET", views).json()["view_count"] == 1, "the view to be counted")

    posts.first.get_by_label("Your comment").fill("Half written")
    board.made("comment", "POST", "comments", {"article_id": created.value.json()["id"], "content": "**Live**"})
    expect(posts.first.locator("strong")).to_have_text("Live", timeout=TIMEOUT_MS)
    expect(posts.first.get_by_label("Your comment")).to_have_value("Half written")

    headers = {"Authorization": f"Bearer {board.person(AUTHOR)[1]}", "Content-Type": "image/jpeg"}
    picture = requests.post(f"{board.urls['web']}/v1/pictures", photo(), headers=headers, timeout=ANSWER_TIMEOUT_SECONDS).json()
    board.made("comment", "POST", "comments", {"article_id": created.value.json()["id"], "content": picture["markdown"]})
    expect(posts.first.locator("img")).to_have_attribute("src", re.compile("^blob:"), timeout=TIMEOUT_MS)

    refresh_token = page.evaluate("localStorage.refreshToken")
    page.get_by_role("button", name="Log out").click()
    page.get_by_role("button", name="Log in").wait_for()
    assert board.ask("web", "POST", "tokens/refresh", {"refresh_token": refresh_token}).status_code == 401


@pytest.mark.parametrize(
    ("service", "path", "is_allowed"),
    [
        ("web", "/read-view/v1/articles", True),
        ("web", "/login", False),
        ("article", "/v1/boards", True),
        ("article", "/v1/outbox", False),
        ("read-view", "/v1/articles", True),
        ("read-view", "/v1/comparison", False),
    ],
)
def test_a_loopback_origin_may_read_only_the_public_api(board: EmbeddedBoard, service: str, path: str, is_allowed: bool) -> None:
    origin = "http://localhost:5173"
    response = requests.get(board.urls[service] + path, headers={"Origin": origin}, timeout=ANSWER_TIMEOUT_SECONDS)
    assert response.headers.get("Access-Control-Allow-Origin") == (origin if is_allowed else None)
