"""End-to-end tests of a board with a public URL: its first set-up, restarts, and its health when the URL is wrong.

`embedded_board` starts the whole application (a board) with `./board up`.
"""

import re
import secrets

import log_guard
import pytest
import requests
from running_board import embedded_board, given_board
from waiting import TIMEOUT_SECONDS

pytestmark = [
    pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's"),
    pytest.mark.timeout(600),
]


def visit(board, host):
    """Request a page with this Host header, as a reverse proxy on this machine would, and return the status."""
    headers = {"Host": host, "X-Forwarded-For": "203.0.113.7", "X-Forwarded-Proto": "https"}
    return requests.get(f"{board.urls['web']}/rules", headers=headers, allow_redirects=False, timeout=TIMEOUT_SECONDS).status_code


def test_a_restart_keeps_the_address_and_status_notices_a_wrong_one(tmp_path):
    log_guard.expect("web", "Invalid HTTP_HOST header: 'club.example.org'", traceback=True)
    environment = {"BOARD_PUBLIC_URL": "https://board.example.org", "BOARD_SECURE": "off"}
    with embedded_board(tmp_path, brokers=1, environment=environment) as board:
        board.down()
        del board.environment["BOARD_PUBLIC_URL"]
        board.up()
        assert "https://board.example.org/signup" in board.must("invite")

        # A request for another host is refused, and `status` warns of it until a request for the right host succeeds.
        assert visit(board, "club.example.org") == 400
        done = board.run("status")
        printed = " ".join(done.stdout.split())
        assert done.returncode == 1 and "not healthy" in printed
        assert "web refuses visitors: requests for 'club.example.org'" in printed and "is https://board.example.org" in printed

        assert visit(board, "board.example.org") == 200
        assert "refuses visitors" not in board.run("status").stdout


def what_a_stranger_gets(board):
    """Return the statuses of a guest's reads at each service, and of a sign-up without an invitation."""
    paths = {"web": "home", "article": "articles", "comment": "comment-counts?ids=1", "read-view": "articles"}
    paths |= {"search": "search?q=walk", "popular": "popular"}
    sign_up = board.ask("web", "POST", "accounts", {"name": f"stranger{secrets.token_hex(4)}", "password": "a long walk uphill"})
    return {board.ask(service, "GET", path).status_code for service, path in paths.items()}, sign_up.status_code


def test_a_local_trial_closes_when_it_becomes_public_and_stays_closed_without_the_address(tmp_path):
    log_guard.expect("supervisor", "this board was public and starts as a local one")
    with embedded_board(tmp_path, brokers=1, environment={"BOARD_SECURE": "off"}) as board:
        assert what_a_stranger_gets(board) == ({200}, 201)
        for url in ("https://board.example.org", ""):
            board.down()
            board.environment["BOARD_PUBLIC_URL"] = url
            board.up()
            assert what_a_stranger_gets(board) == ({401}, 403)


def test_a_new_club_is_closed_and_is_set_up_with_the_printed_link(tmp_path):
    """`./board up` prints a link with a secret key, which creates the first staff account and must appear in no log."""
    log_guard.expect("supervisor", "without https:// passwords cross the network")
    environment = {"BOARD_PUBLIC_URL": "http://board.example.org", "BOARD_SECURE": "off"}
    with embedded_board(tmp_path / "board", brokers=1, environment=environment) as board, requests.Session() as browser:
        assert what_a_stranger_gets(board) == ({401}, 403)
        board.down()
        printed = board.must("up", "--detach", "--port-base", str(board.layout.port_base), "--brokers", "1")
        (key,), web = re.findall(r"http://board.example.org/setup\?key=(\w+)", printed), board.urls["web"]
        browser.headers["Accept-Language"] = "en"

        form = browser.get(f"{web}/setup?key={key}", timeout=TIMEOUT_SECONDS).text
        token = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', form)[0]
        fields = {"csrfmiddlewaretoken": token, "name": "olga", "password": "a long walk uphill"}
        overview = browser.post(f"{web}/setup", fields, timeout=TIMEOUT_SECONDS)
        assert (overview.status_code, overview.url) == (200, f"{web}/mod/overview")
        assert what_a_stranger_gets(board) == ({401}, 403)
        assert "has staff already" in board.run("setup-link").stderr
        assert not any(key in log.read_text() for log in board.layout.paths.log_directory.glob("*.log"))

        board.must("backup", str(tmp_path / "board.zip"))
        assert "The last backup was made at" in browser.get(f"{web}/mod/system", timeout=TIMEOUT_SECONDS).text
