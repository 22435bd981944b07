"""Real HTTP clients use the whole board, at its own address and behind Caddy with docs/Caddyfile.

`client.send` makes its requests at once, over the connections that the client keeps. The Korean texts are arbitrary samples.
"""

import json
import re
import secrets
import socket
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest
import requests
from board_cli.deployment.ports import HOST
from board_rules.text_limits import CONTENT_MAX
from peers.caddy import Caddy
from peers.http_clients import AT_ONCE, CLIENTS, Place, Request, Response, Send
from peers.java import PeerMissing
from photos import opened, photo, shows_scene
from running_board import ANSWER_TIMEOUT_SECONDS, AUTHOR, EmbeddedBoard, given_board

pytestmark = [
    pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's"),
    pytest.mark.timeout(600),  # the first test also starts the board
]
SMALL_TEXT = "안녕하세요, café 🙂"
LARGE_TEXT = "".join(f"{number} 번째 줄 🙂\n" for number in range(CONTENT_MAX))[:CONTENT_MAX]
# With more than 1 MiB, curl waits for `100 Continue`, and web receives the body into a file.
PICTURE = photo() + bytes(1 << 20)
TOO_LARGE = {"content": "x" * (1 << 20)}
HTTP2_OFFER = {"Connection": "Upgrade, HTTP2-Settings", "Upgrade": "h2c", "HTTP2-Settings": "AAEAAEAAAAIAAAAB"}


@dataclass(frozen=True)
class Address:
    url: str
    authority: Path | None = None


@dataclass
class Client:
    """One of the real clients. Its requests carry the token once it has signed in."""

    url: str
    send: Send
    credentials: dict[str, str] = field(default_factory=dict)

    def request(self, method: str, path: str, body: dict[str, Any] | bytes | None = None, etag: str = "") -> Request:
        headers = self.credentials | ({"If-None-Match": etag} if etag else {})
        if isinstance(body, dict):
            headers["Content-Type"] = "application/json"
            body = json.dumps(body, ensure_ascii=False).encode()
        elif body is not None:
            headers["Content-Type"] = "image/jpeg"
        return Request(method, self.url + path, headers, body)

    def expect(self, status: int, batch: list[Request]) -> list[Response]:
        responses = self.send(batch)
        assert [response.status for response in responses] == [status] * len(batch), [found.body[:300] for found in responses]
        return responses

    def expect_json(self, status: int, batch: list[Request]) -> list[Any]:
        return [json.loads(response.body) for response in self.expect(status, batch)]


@pytest.fixture(scope="module", params=["direct", "behind Caddy"])
def address(request: pytest.FixtureRequest, own_board: EmbeddedBoard, tmp_path_factory: pytest.TempPathFactory) -> Any:
    if request.param == "direct":
        yield Address(own_board.urls["web"])
        return
    # The shared board has no public URL, so it accepts only the names of the loopback interface.
    proxy = Caddy(tmp_path_factory.mktemp("caddy"), name=HOST)
    if not proxy.is_installed:
        pytest.skip("there is no Caddy; on Debian and Ubuntu: apt-get install caddy")
    with proxy.before(own_board.layout.port_base):
        yield Address(proxy.url, proxy.authority)


@pytest.fixture(params=CLIENTS)
def client(request: pytest.FixtureRequest, address: Address, tmp_path: Path) -> Iterator[Client]:
    with ExitStack() as stack:
        try:
            send = stack.enter_context(CLIENTS[request.param](Place(tmp_path, address.authority)))
        except PeerMissing as missing:
            pytest.skip(str(missing))
        yield Client(address.url, send)


@pytest.fixture(scope="module")
def account(own_board: EmbeddedBoard) -> dict[str, str]:
    """The name and password of a member."""
    fields = {"name": f"손님-{secrets.token_hex(4)}", "password": f"비밀 {secrets.token_urlsafe(12)}"}
    assert own_board.ask("web", "POST", "accounts", fields).status_code == 201
    return fields


@pytest.fixture(scope="module")
def board_id(own_board: EmbeddedBoard) -> str:
    return own_board.new_board()


def write_and_edit(client: Client, board: EmbeddedBoard, board_id: str) -> list[str]:
    """Return the ids of the new posts."""

    def stored() -> list[str]:
        return [board.made("article", "GET", f"articles/{post_id}")["content"] for post_id in post_ids]

    texts = [SMALL_TEXT, LARGE_TEXT, SMALL_TEXT, SMALL_TEXT]
    posts = [client.request("POST", "/v1/articles", {"board_id": board_id, "title": "제목", "content": text}) for text in texts]
    post_ids = [post["id"] for post in client.expect_json(201, posts)]
    assert stored() == texts

    new_texts = [LARGE_TEXT, SMALL_TEXT, "고친 글", "고친 다른 글"]
    changes = zip(post_ids, new_texts, strict=True)
    edits = [client.request("PATCH", f"/v1/articles/{post_id}", {"content": text}) for post_id, text in changes]
    assert [post["content"] for post in client.expect_json(200, edits)] == new_texts
    assert stored() == new_texts
    return post_ids


def upload_picture(client: Client) -> dict[str, Any]:
    (picture,) = client.expect_json(201, [client.request("POST", "/v1/pictures", PICTURE)])
    (download,) = client.expect(200, [client.request("GET", picture["url"])])
    assert shows_scene(opened(download.body))
    return picture


def read_with_head_and_conditions(client: Client, paths: list[str]) -> None:
    whole = client.expect(200, [client.request("GET", path) for path in paths])
    heads = client.expect(200, [client.request("HEAD", path) for path in paths])
    assert [(int(head.length), head.etag, head.body) for head in heads] == [(len(got.body), got.etag, b"") for got in whole]

    tagged = {path: response.etag for path, response in zip(paths, whole, strict=True) if response.etag}
    assert len(tagged) == len(paths)
    conditions = [client.request(method, path, etag=etag) for method in ("GET", "HEAD") for path, etag in tagged.items()]
    assert {(response.length, response.body) for response in client.expect(304, conditions)} == {("", b"")}


def get_errors(client: Client) -> None:
    wrong_requests = [
        client.request("POST", "/v1/articles", {"title": "게시판이 없는 글"}),
        client.request("POST", "/v1/articles", TOO_LARGE),
        client.request("POST", "/v1/tokens", TOO_LARGE),
        client.request("GET", "/v1/articles/1"),
    ]
    problems = [(response.status, json.loads(response.body)["code"]) for response in client.send(wrong_requests)]
    assert problems == [(400, "invalid"), (413, "too_large"), (413, "too_large"), (404, "not_found")]


def test_a_client_uses_the_board(client: Client, own_board: EmbeddedBoard, account: dict[str, str], board_id: str) -> None:
    (signed_in,) = client.expect_json(201, [client.request("POST", "/v1/tokens", account)])
    client.credentials = {"Authorization": f"Bearer {signed_in['token']}"}
    post_ids = write_and_edit(client, own_board, board_id)
    picture = upload_picture(client)
    paths = [f"/v1/articles/{post_ids[0]}", f"/v1/comments?article_id={post_ids[0]}", "/v1/site", picture["url"]]
    read_with_head_and_conditions(client, paths)
    get_errors(client)
    deletions = [f"/v1/pictures/{picture['id']}", *(f"/v1/articles/{post_id}" for post_id in post_ids)]
    deleted = client.expect(204, [client.request("DELETE", path) for path in deletions])
    assert {(response.length, response.body) for response in deleted} == {("", b"")}


def test_if_match_takes_the_etag_of_read_view_despite_a_like_and_a_comment(
    address: Address, own_board: EmbeddedBoard, board_id: str
) -> None:
    post_id = own_board.post(board_id=board_id)["id"]
    path = f"/v1/articles/{post_id}"

    def send(method: str, path: str, conditions: dict[str, str], body: Any = None) -> requests.Response:
        headers = {"Authorization": f"Bearer {own_board.person(AUTHOR)[1]}", **conditions}
        verify = str(address.authority) if address.authority else True
        return requests.request(
            method, address.url + path, json=body, headers=headers, verify=verify, timeout=ANSWER_TIMEOUT_SECONDS
        )

    etag = send("GET", f"/read-view{path}", {}).headers["ETag"]
    own_board.like(post_id, AUTHOR)
    own_board.comment(post_id)
    edited = send("PATCH", path, {"If-Match": etag}, {"content": "May"})
    assert edited.status_code == 200
    assert send("PATCH", path, {"If-Match": etag}, {"content": "June"}).status_code == 412
    assert send("DELETE", path, {"If-Match": etag}).status_code == 412
    assert send("DELETE", path, {"If-Match": edited.headers["ETag"]}).status_code == 204


def test_a_form_keeps_its_fields_with_an_offer_of_http2(own_board: EmbeddedBoard, account: dict[str, str]) -> None:
    url = f"{own_board.urls['web']}/login"
    with requests.Session() as browser:
        browser.headers.update(HTTP2_OFFER)
        form = browser.get(url, timeout=ANSWER_TIMEOUT_SECONDS).text
        token = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', form)[0]
        home = browser.post(url, account | {"csrfmiddlewaretoken": token}, timeout=ANSWER_TIMEOUT_SECONDS)
    assert (home.status_code, home.url) == (200, f"{own_board.urls['web']}/")
    assert account["name"] in home.text


def test_no_service_sends_a_body_after_head(own_board: EmbeddedBoard) -> None:
    for name, url in own_board.urls.items():
        for path in ("/livez", "/v1/nothing"):
            with socket.create_connection((HOST, urlsplit(url).port), ANSWER_TIMEOUT_SECONDS) as connection:
                connection.sendall(f"HEAD {path} HTTP/1.1\r\nHost: {HOST}\r\nConnection: close\r\n\r\n".encode())
                head, _, body = connection.makefile("rb").read().partition(b"\r\n\r\n")
            assert body == b"", (name, path)
            length = len(requests.get(url + path, timeout=ANSWER_TIMEOUT_SECONDS).content)
            assert f"content-length: {length}" in head.decode().lower().splitlines(), (name, path)


def test_posts_succeed_while_others_send_head(own_board: EmbeddedBoard, board_id: str) -> None:
    """The gateway sends the requests of all clients over the same connections to the article service."""
    url, has_posted = own_board.urls["web"], threading.Event()
    member = {"Authorization": f"Bearer {own_board.person(AUTHOR)[1]}"}
    post = {"board_id": board_id, "title": "제목", "content": SMALL_TEXT}

    def send_heads() -> set[int]:
        statuses = set()
        while not has_posted.is_set():
            statuses.add(requests.head(f"{url}/v1/boards", timeout=ANSWER_TIMEOUT_SECONDS).status_code)
        return statuses

    with ThreadPoolExecutor(AT_ONCE) as threads:
        readers = [threads.submit(send_heads) for _ in range(AT_ONCE)]
        try:
            for _ in range(40):
                response = requests.post(f"{url}/v1/articles", json=post, headers=member, timeout=ANSWER_TIMEOUT_SECONDS)
                assert response.status_code == 201, response.text
        finally:
            has_posted.set()
    assert [reader.result() for reader in readers] == [{200}] * AT_ONCE


@pytest.mark.parametrize("path", ["/v1/tokens", "/v1/articles", "/login"])
def test_a_refused_header_is_explained(own_board: EmbeddedBoard, path: str) -> None:

    refused = {415: "application/x-www-form-urlencoded; charset=ISO-8859-1", 431: "application/json; padding=" + "x" * 600}
    for status, content_type in refused.items():
        url, headers = own_board.urls["web"] + path, {"Content-Type": content_type}
        response = requests.post(url, b"name=x", headers=headers, timeout=ANSWER_TIMEOUT_SECONDS)
        assert (response.status_code, response.headers["Content-Type"]) == (status, "application/problem+json")


@pytest.mark.parametrize("service", ["web", "article"])
def test_a_half_closed_post_is_answered_and_a_trailer_is_no_credential(
    own_board: EmbeddedBoard, board_id: str, service: str
) -> None:
    head = f"POST /v1/articles HTTP/1.1\r\nHost: {HOST}\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n"
    token = f"Authorization: Bearer {own_board.person(AUTHOR)[1]}\r\n"
    body = json.dumps({"board_id": board_id, "title": "제목", "content": SMALL_TEXT})
    for header, trailer, status in ((token, "", 201), ("", token, 401)):
        with socket.create_connection((HOST, urlsplit(own_board.urls[service]).port), ANSWER_TIMEOUT_SECONDS) as connection:
            connection.sendall(f"{head}{header}\r\n{len(body):x}\r\n{body}\r\n0\r\n{trailer}\r\n".encode())
            connection.shutdown(socket.SHUT_WR)
            assert connection.makefile("rb").read().startswith(b"HTTP/1.1 %d " % status)


def test_the_request_for_a_stream_has_no_body(own_board: EmbeddedBoard) -> None:
    with requests.get(f"{own_board.urls['web']}/live", data="x", stream=True, timeout=ANSWER_TIMEOUT_SECONDS) as response:
        assert response.status_code == 400
