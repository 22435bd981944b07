"""Conditions on writes: they work behind proxies that compress, and no published route ignores one."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
import requests
from board_cli.deployment.ports import HOST
from peers import nginx
from peers.caddy import CADDYFILE, Caddy
from running_board import ANSWER_TIMEOUT_SECONDS, AUTHOR, EmbeddedBoard, given_board
from waiting import wait_until

pytestmark = [
    pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's"),
    pytest.mark.timeout(600),  # The first test also starts the board.
]
LONG_TEXT = "Proxies compress only a response that is long enough. " * 20
Proxy = tuple[str, str | bool]  # The address, and `verify` for requests.


@pytest.fixture(params=["Caddy", "nginx"])
def proxy(request: pytest.FixtureRequest, own_board: EmbeddedBoard, tmp_path: Path) -> Iterator[Proxy]:
    if request.param == "nginx":
        if nginx.PROGRAM is None:
            pytest.skip("there is no nginx; on Debian and Ubuntu: apt-get install nginx")
        with nginx.compressing_nginx(tmp_path, own_board.urls["web"]) as url:
            yield url, True
        return
    caddy = Caddy(tmp_path, name=HOST)
    if not caddy.is_installed:
        pytest.skip("there is no Caddy; on Debian and Ubuntu: apt-get install caddy")
    caddyfile = CADDYFILE.read_text("utf-8").replace("\nboard.example.org {", "\nboard.example.org {\n\tencode gzip")
    with caddy.before(own_board.layout.port_base, caddyfile):
        yield caddy.url, str(caddy.authority)


@pytest.mark.parametrize("kind", ["articles", "comments"])
def test_if_match_takes_the_etag_of_a_compressed_response(proxy: Proxy, own_board: EmbeddedBoard, kind: str) -> None:
    url, verify = proxy

    def send(method: str, path: str, body: dict[str, str] | None = None, etag: str | None = None) -> requests.Response:
        headers = {"Authorization": f"Bearer {own_board.person(AUTHOR)[1]}", "Accept-Encoding": "gzip", "If-Match": etag}
        return requests.request(method, url + path, json=body, headers=headers, verify=verify, timeout=ANSWER_TIMEOUT_SECONDS)

    text = send("POST", "/v1/articles", {"board_id": "1", "title": "Compressed", "content": LONG_TEXT}).json()
    if kind == "comments":
        text = send("POST", "/v1/comments", {"article_id": text["id"], "content": LONG_TEXT}).json()
    path = f"/v1/{kind}/{text['id']}"
    read = send("GET", path)
    assert read.headers["Content-Encoding"] == "gzip"
    edited = send("PATCH", path, {"content": f"{LONG_TEXT}Edited."}, read.headers["ETag"])
    assert edited.status_code == 200
    assert send("PATCH", path, {"content": "Too late"}, read.headers["ETag"]).status_code == 412
    assert send("DELETE", path, etag=edited.headers["ETag"]).status_code == 204


def new_thread(board: EmbeddedBoard) -> dict[str, str]:
    post_id = board.post()["id"]
    return {"article_id": post_id, "comment_id": board.comment(post_id)["id"]}


@pytest.mark.parametrize(
    "condition", [{"If-Match": '"outdated"'}, {"If-None-Match": "*"}, {"If-Unmodified-Since": "Sat, 01 Jan 2000 00:00:00 GMT"}]
)
def test_no_write_succeeds_with_a_false_condition(own_board: EmbeddedBoard, condition: dict[str, str]) -> None:
    wait_until(lambda: "x-missing-services" not in own_board.page("/api/openapi.json"), "a document with every service")
    url = own_board.urls["web"]
    paths = requests.get(f"{url}/api/openapi.json", timeout=ANSWER_TIMEOUT_SECONDS).json()["paths"]
    staff = {"Authorization": f"Bearer {own_board.staff_token()}"}

    def send(method: str, template: str, ids: dict[str, str], headers: dict[str, str]) -> requests.Response:
        path = re.sub(r"\{(\w+)\}", lambda name: ids.get(name[1], "1"), template)
        body = {"content": "Changed", "reason": "spam", "board_id": "2"}
        return requests.request(method, url + path, json=body, headers=headers, timeout=ANSWER_TIMEOUT_SECONDS)

    # A decision that changes nothing succeeds as a retry. So each DELETE gets a text with something to undo.
    plain, decided = new_thread(own_board), new_thread(own_board)
    for template in paths:
        if template.endswith(("/hidden", "/locked", "/pinned")):
            send("put", template, decided, staff).raise_for_status()
    writes = [(method, path) for path, methods in paths.items() for method in methods if method != "get"]
    assert len(writes) > 40
    unconditional = []
    for method, template in writes:
        response = send(method, template, decided if method == "delete" else plain, staff | condition)
        # Other refusals may take precedence, but a 400 must be about the condition and not about the body.
        is_refused = response.status_code in (403, 404, 412) or (response.status_code == 400 and "If-Unmodified" in response.text)
        if not is_refused:
            unconditional.append((method, template, response.status_code))
    send("delete", "/v1/articles/{article_id}", decided, staff)  # A board has room for only a few pins.
    assert unconditional == []
