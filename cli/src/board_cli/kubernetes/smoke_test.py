"""`helm test`: write a post with a picture, find it in the list and in search, and fetch the picture from every replica of web.

"web" is the service for pages and pictures. The post and the picture are deleted afterwards, because the board may be a real one.
"""

import base64
import secrets
import socket
from contextlib import ExitStack, closing
from http import HTTPStatus

import requests

from board_cli.deployment import containers
from board_cli.deployment.layout import Layout
from board_cli.deployment.loopback import new_session
from board_cli.deployment.ports import PORT_BASE
from board_cli.errors import CliError
from board_cli.kubernetes.waiting import RESPONSE_SECONDS, say, wait_for
from board_cli.running.clients.api import Board, NoResponse, Refused
from board_cli.running.clients.people import STAFF, log_in

PICTURE = base64.b64decode("R0lGODlhAQABAIAAAAAAAP///ywAAAAAAQABAAACAkQBADs=")  # A GIF of one pixel.
TIMEOUT_SECONDS = 90.0


def run(layout: Layout) -> None:
    """Raises CliError if a part of the board does not work."""
    ((user, token),) = log_in(layout, STAFF, staff=True, sample=True).items()  # Staff may write to any board.
    try:
        with closing(Board.of(layout, {user: token}, TIMEOUT_SECONDS)) as board, new_session() as session:
            session.headers["Authorization"] = f"Bearer {token}"
            _write_and_read(board, session, user)
    except (Refused, NoResponse, requests.RequestException) as error:
        raise CliError(f"a request has failed: {error}") from error
    say("the board works")


def _write_and_read(board: Board, session: requests.Session, user: str) -> None:
    board_id = board.call("article", "GET", "boards", by=user).json()["items"][0]["id"]
    word = f"test{secrets.token_hex(6)}"
    response = session.post(f"{board.urls['web']}/v1/pictures", files={"file": PICTURE}, timeout=TIMEOUT_SECONDS)
    if not response.ok:
        raise CliError(f"the picture was refused with status {response.status_code}: {response.text[:300]}")
    picture = response.json()
    with ExitStack() as cleanup:
        cleanup.callback(board.call, "web", "DELETE", f"pictures/{picture['id']}", by=user)
        post = board.create_article(board_id, f"helm {word}", picture["markdown"], user)["id"]
        cleanup.callback(board.delete_article, post, user)
        say(f"wrote the post {post} with the picture {picture['url']}")

        def is_listed() -> bool:  # X-Source shows that the post came through Kafka, not from the fallback.
            page = board.call("read-view", "GET", "articles", by=user, board_id=board_id, page_size="100")
            return page.headers.get("X-Source") == "projection" and any(item["id"] == post for item in page.json()["items"])

        def is_found() -> bool:
            return any(
                hit["article_id"] == post for hit in board.call("search", "GET", "search", by=user, q=word).json()["items"]
            )

        wait_for("the post in the list", is_listed, TIMEOUT_SECONDS)
        wait_for("the post in search", is_found, TIMEOUT_SECONDS)
        wait_for("the replicas of web", lambda: _all_replicas_answer(session, picture["url"]), TIMEOUT_SECONDS)


def _all_replicas_answer(session: requests.Session, path: str) -> bool:
    try:
        _fetch_from_replicas(session, path)
    except requests.ConnectionError:
        return False  # Just after an upgrade, DNS may still name a pod that has ended.
    return True


def _fetch_from_replicas(session: requests.Session, path: str) -> None:
    replicas = socket.getaddrinfo(f"{containers.helm_release()}-web-replicas", PORT_BASE, type=socket.SOCK_STREAM)
    for family, *_, address in replicas:
        host = f"[{address[0]}]" if family == socket.AF_INET6 else address[0]
        # Without these headers, web would refuse its IP address as a host name, or take the request for a misconfigured proxy's.
        headers = {"Host": "localhost", "X-Forwarded-Proto": "http"}
        url, timeout = f"http://{host}:{PORT_BASE}{path}", (RESPONSE_SECONDS, TIMEOUT_SECONDS)
        response = session.get(url, headers=headers, timeout=timeout, allow_redirects=False)
        if response.status_code == HTTPStatus.MOVED_PERMANENTLY:
            say("not checked: the picture on each replica, because this board serves pictures only through its HTTPS proxy")
            return
        if response.status_code != HTTPStatus.OK or not response.content:
            raise CliError(f"the replica of web at {host} does not serve {path}: status {response.status_code}")
        say(f"the replica of web at {host} serves the picture")
