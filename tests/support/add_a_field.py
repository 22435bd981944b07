"""Follows docs/add-a-field.md on a running board that reloads, and uses the subtitle that it adds to posts."""

from typing import Any

import log_guard
import requests
from exercises import ACCOUNT, TIMEOUT_SECONDS, Reader, apply_diff, is_diff, sections
from expected_outages import expect_service_outage
from getting_started import PYTHON
from waiting import wait_until

PAGE = "docs/add-a-field.md"


def add_the_field(reader: Reader) -> None:
    """Do all that follows the board's start."""
    _expect_a_half_added_field()
    reader.log_in()
    # With a post in the log, the consumers have something to read again while the field is only half added.
    assert reader.submit("/b/free/new", {"board": "free", "title": "cormorant", "content": "An older post"}).history
    wait_until(lambda: _found(reader, "cormorant") == ["An older post"], "the older post in the index")

    _introduction, declaration, *others = sections(reader.way, PAGE)
    for diff in declaration:
        apply_diff(reader.root, diff)
    # A reader is slow enough for the board to run the first step alone.
    logs = "./board logs search-worker" if reader.way == PYTHON else "docker compose logs search-worker"
    wait_until(lambda: "add it to Entry" in reader.run(logs), "search to name the missing step")
    for steps in others:
        for step in steps:
            if is_diff(step):
                apply_diff(reader.root, step)
            else:
                reader.run(step)
    wait_until(lambda: _runs_the_new_code(reader), "the new code")
    _use_the_subtitle(reader)
    assert _found(reader, "cormorant") == ["An older post"]
    assert "There are no dead letters." in reader.get("/console/dead-letters").text


def _expect_a_half_added_field() -> None:
    """The board reloads after each step, so a template may be ahead of its form, and a model ahead of its migration."""
    expect_service_outage()
    log_guard.expect("*", "declares the text subtitle; add it to Entry", traceback=True)
    log_guard.expect("supervisor", r"search worker does not start \(exit status 1\)")
    log_guard.expect("web*", "Key 'subtitle' not found in 'ArticleForm'", traceback=True)
    log_guard.expect("article*", r"no such column: article\.subtitle|column article\.subtitle does not exist", traceback=True)
    log_guard.expect("article", "django.request: Internal Server Error: /v1/")  # It follows the traceback above.
    log_guard.expect("postgres", r"column article\.subtitle does not exist")


def _runs_the_new_code(reader: Reader) -> bool:
    try:
        form = reader.get("/b/free/new", language="ko")
        articles = reader.get("/v1/articles?board_id=1")
    except requests.ConnectionError:
        return False  # The web service is restarting.
    return form.ok and "부제목" in form.text and articles.ok and "subtitle" in articles.json()["items"][0]


def _use_the_subtitle(reader: Reader) -> None:
    texts = {"title": "Birds", "subtitle": "the egret", "content": "At the river"}
    posted = reader.submit("/b/free/new", texts | {"board": "free"})
    assert posted.history, posted.text  # An accepted form redirects.
    assert "the egret" in posted.text
    article_id = posted.url.rpartition("/")[2]
    wait_until(lambda: "the egret" in _as_guest(reader, "/b/free"), "the subtitle in the list")
    wait_until(lambda: _found(reader, "egret") == ["the egret At the river"], "the subtitle in the index")

    edited = reader.submit(f"/a/{article_id}/edit", texts | {"subtitle": "the heron"})
    assert edited.history and "the heron" in edited.text
    wait_until(lambda: _found(reader, "heron") == ["the heron At the river"], "the edit in the index")
    assert _found(reader, "egret") == []
    token = _call(reader, "POST", "tokens", ACCOUNT)["token"]
    exported = _call(reader, "GET", "accounts/me/data", token=token)
    assert [post["subtitle"] for post in exported["posts"] if post["title"] == "Birds"] == ["the heron"]

    # With somebody else's comment below it, the post's row stays, and only its texts are erased.
    other_token = _call(reader, "POST", "accounts", ACCOUNT | {"name": "birdwatcher"})["token"]
    _call(reader, "POST", "comments", {"article_id": article_id, "content": "Where?"}, other_token)
    assert reader.submit(f"/a/{article_id}/delete", {}).history
    assert _call(reader, "GET", f"articles/{article_id}")["subtitle"] == ""
    wait_until(lambda: _found(reader, "heron") == [], "the subtitle to leave the index")
    wait_until(lambda: "heron" not in _as_guest(reader, "/b/free"), "the subtitle to leave the list")
    wait_until(lambda: "heron" not in _as_guest(reader, f"/a/{article_id}"), "the subtitle to leave the post's page")


def _found(reader: Reader, word: str) -> list[str] | None:
    """Return the excerpts that a search gives, or None if it fails."""
    response = reader.get(f"/v1/search?q={word}")
    return [item["excerpt"]["text"] for item in response.json()["items"]] if response.ok else None


def _as_guest(reader: Reader, path: str) -> str:
    """Return a page as others see it. Writers see their own posts before read-view has them."""
    response = requests.get(reader.url + path, timeout=TIMEOUT_SECONDS)
    assert response.ok, response.text
    return response.text


def _call(reader: Reader, method: str, path: str, body: Any = None, token: str = "") -> Any:
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    response = requests.request(method, f"{reader.url}/v1/{path}", json=body, headers=headers, timeout=TIMEOUT_SECONDS)
    assert response.ok, response.text
    return response.json()
