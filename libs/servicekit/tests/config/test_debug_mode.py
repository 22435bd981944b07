"""Tests of BOARD_DEBUG: which boards refuse it, which host names it allows, and what its pages hide."""

import sys

import pytest
from django.http import HttpResponse
from django.test import RequestFactory, override_settings
from django.views.debug import ExceptionReporter
from servicekit.config import debug_mode, host_names
from servicekit.rest.debug_pages import DebugPagesMiddleware, SecretsFilter

HIDDEN = "hunter2"


@pytest.fixture(autouse=True)
def _debug(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BOARD_DEBUG", "on")


@pytest.mark.parametrize(
    ("name", "value", "reason"),
    [
        ("BOARD_MODE", "Club", "a club's board"),
        ("BOARD_PUBLIC_URL", "https://board.example", "BOARD_PUBLIC_URL"),
        ("BOARD_PROXY", "127.0.0.1", "BOARD_PROXY"),
        ("BOARD_COMPOSE_ADDRESS", "0.0.0.0", "WEB_ADDRESS"),
        ("BOARD_IN_KUBERNETES", "board", "other machines"),
        ("BOARD_DEBUG", "maybe", "one of ON"),
    ],
)
def test_refusals(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], name: str, value: str, reason: str
) -> None:
    assert debug_mode.is_on()
    monkeypatch.setenv(name, value)
    with pytest.raises(SystemExit, match="2"):
        debug_mode.is_on()
    assert reason in capsys.readouterr().err


def test_only_a_container_with_a_local_port_may_listen_on_all_addresses(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(SystemExit):
        debug_mode.check_server("0.0.0.0")
    monkeypatch.setenv("BOARD_COMPOSE_ADDRESS", "[::1]")
    debug_mode.check_server("0.0.0.0")


@pytest.mark.parametrize(
    ("client", "published", "status"),
    [
        ("127.0.0.1", "", 200),
        ("::ffff:127.0.0.1", "", 200),
        ("192.0.2.7", "", 403),
        ("", "", 403),
        ("172.18.0.1", "127.0.0.1", 200),
    ],
)
def test_other_machines_are_refused_whichever_server_listens(monkeypatch, client, published, status) -> None:
    monkeypatch.setenv("BOARD_COMPOSE_ADDRESS", published)
    middleware = DebugPagesMiddleware(lambda request: HttpResponse())
    assert middleware(RequestFactory().get("/", REMOTE_ADDR=client)).status_code == status


def test_only_this_machine_and_the_containers_are_allowed_hosts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ALLOWED_HOSTS", "*")
    monkeypatch.setenv("READ_VIEW_URL", "http://read-view:8000")
    monkeypatch.setenv("OTHER_URL", "http://other.example:8000")
    assert host_names.local() == ["127.0.0.1", ".localhost", "[::1]", "testserver", "read-view"]


def fail(password: str) -> None:
    raise ValueError("on purpose")


def test_a_debug_page_shows_no_password() -> None:
    request = RequestFactory().post("/", {"new_password": HIDDEN, "title": "shown".upper()}, HTTP_COOKIE=f"session_1={HIDDEN}")
    authorization = HIDDEN
    sent = {"X-Service-Key": authorization}
    try:
        fail(sent["X-Service-Key"])
    except ValueError:
        reporter = ExceptionReporter(request, *sys.exc_info())
    reporter.filter = SecretsFilter()
    with override_settings(DEBUG=True, VALKEY_URL=f"redis://:{HIDDEN}@valkey:6379/0", SMTP=("mail", HIDDEN)):
        page = reporter.get_traceback_html()
    assert "SHOWN" in page
    assert HIDDEN not in page
