"""A real Varnish or nginx in front of a board keeps nothing but immutable files, so it shows nothing that has been withdrawn."""

import re
import secrets
from collections.abc import Iterator
from pathlib import Path

import pytest
import requests
from board_routes import list_routes, public_path
from peers import nginx, varnish
from photos import photo
from running_board import ANSWER_TIMEOUT_SECONDS, AUTHOR, EmbeddedBoard, given_board
from waiting import wait_until

pytestmark = [
    pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's"),
    pytest.mark.timeout(600),  # The first test also starts the board.
]
PDF = b"%PDF-1.4\n%%EOF\n"


@pytest.fixture(params=["Varnish", "nginx"])
def cache(request: pytest.FixtureRequest, own_board: EmbeddedBoard, tmp_path: Path) -> Iterator[str]:
    """The address of an empty cache in front of the board."""
    program, start = (nginx.PROGRAM, nginx.caching_nginx) if request.param == "nginx" else (varnish.PROGRAM, varnish.varnish)
    if program is None:
        pytest.skip(f"there is no {request.param}; on Debian and Ubuntu: apt-get install {request.param.lower()}")
    with start(tmp_path, own_board.urls["web"]) as url:
        yield url


@pytest.fixture(scope="module")
def routes(own_board: EmbeddedBoard) -> list[tuple[str, str]]:
    return list(list_routes(own_board.layout))


def get(url: str, headers: dict[str, str] | None = None) -> requests.Response:
    return requests.get(url, headers=headers, allow_redirects=False, timeout=ANSWER_TIMEOUT_SECONDS)


def is_kept(url: str) -> bool:
    """The board gives each response a new id, so only an outside cache repeats one."""
    first, second = (get(url).headers.get("X-Correlation-Id") for _ in range(2))
    return first is not None and first == second


def upload(board: EmbeddedBoard, kind: str, name: str, content: bytes) -> dict[str, str]:
    headers = {"Authorization": f"Bearer {board.person(AUTHOR)[1]}"}
    url = f"{board.urls['web']}/v1/{kind}"
    return dict(requests.post(url, files={"file": (name, content)}, headers=headers, timeout=ANSWER_TIMEOUT_SECONDS).json())


def test_no_route_is_kept(cache: str, own_board: EmbeddedBoard, routes: list[tuple[str, str]]) -> None:
    post_id = own_board.post()["id"]
    ids = {"article_id": post_id, "comment_id": own_board.comment(post_id)["id"]}
    paths = ["/no-such-page", "/v1/no-such-route", "/static/missing.0123456789ab.css"]
    for service, route in routes:
        path = re.sub(r"<\w+:(\w+)>", lambda part: ids.get(part[1], "1"), route)
        paths.append(path if service == "web" else public_path(service, path))
    assert [path for path in filter(None, paths) if is_kept(cache + path)] == []
    assert is_kept(f"{cache}/api/swagger-ui/swagger-ui.css"), "the cache does not work, so the test proves nothing"


def test_one_visitors_refusal_is_not_kept_for_the_next(cache: str) -> None:
    assert get(f"{cache}/v1/boards", {"Accept": "a" * 2000}).status_code == 431
    assert get(f"{cache}/v1/boards").status_code == 200


@pytest.mark.parametrize("withdrawal", ["delete", "hide", "close the site"])
def test_a_withdrawn_post_is_gone_behind_the_cache(cache: str, own_board: EmbeddedBoard, withdrawal: str) -> None:
    board, staff = own_board, {"Authorization": f"Bearer {own_board.staff_token()}"}
    word, secret = f"word{secrets.randbelow(10**12)}", f"secret{secrets.randbelow(10**12)}"
    picture, file = upload(board, "pictures", "a.jpg", photo()), upload(board, "files", "a.pdf", PDF)
    content = f"{secret}\n\n{picture['markdown']}\n\n{file['markdown']}"
    post_id = board.made("article", "POST", "articles", {"board_id": "1", "title": f"{word} {secret}", "content": content})["id"]
    board.made("comment", "POST", "comments", {"article_id": post_id, "content": secret})
    texts = [
        *("/", f"/a/{post_id}", "/feed.atom", f"/search?q={word}", f"/v1/threads/{post_id}", f"/v1/search?q={word}"),
        *(f"/v1/articles/{post_id}", f"/read-view/v1/articles/{post_id}", "/read-view/v1/articles?board_id=1"),
    ]
    if withdrawal != "hide":  # The comments of a hidden post stay.
        texts.append(f"/v1/comments?article_id={post_id}")
    files = [picture["url"], f"{picture['url']}/thumbnail", file["url"]]

    def shown(url: str) -> set[str]:
        shown_texts = {path for path in texts if secret in get(url + path).text}
        return shown_texts | {path for path in files if get(url + path).status_code == 200}

    wait_until(lambda: shown(board.urls["web"]) == {*texts, *files}, "the post on every route")
    assert shown(cache) == {*texts, *files}
    try:
        if withdrawal == "delete":
            board.made("article", "DELETE", f"articles/{post_id}", headers=staff)
        elif withdrawal == "hide":
            board.made("article", "PUT", f"articles/{post_id}/hidden", {"reason": "spam"}, headers=staff)
        else:
            board.made("article", "PUT", "reading", {"site": "members"}, headers=staff)
        wait_until(lambda: not shown(board.urls["web"]), "the board to withhold the post")
        assert shown(cache) == set()
    finally:
        board.made("article", "PUT", "reading", {"site": "everybody"}, headers=staff)  # Other tests share the board.
    if withdrawal == "close the site":
        wait_until(lambda: shown(cache) == {*texts, *files}, "the post to return, and no refusal in its place")
