"""Tests that /readyz warns the operator when the requests that come through a reverse proxy are refused.

With a missing or wrong BOARD_PUBLIC_URL, local checks pass while every visitor gets status 400. Without the `public` fixture HOST
is not an allowed host, but localhost is.
"""

import pytest
from board_web.server import proxy_health

pytestmark = pytest.mark.django_db
HOST = "board.example.org"
PROXIED = {"X-Forwarded-For": "203.0.113.7"}


def warning(client):
    """Return the warning about the proxy that /readyz reports, or None."""
    answer = client.get("/readyz")
    assert answer.status_code == 200 and int(answer["Content-Length"]) == len(answer.content)
    return answer.json().get("warnings", {}).get("proxy")


def visit(client, host, headers=PROXIED, path="/robots.txt", **options):
    """Send a request with this Host header, by default as if through a proxy, and return its status code."""
    return client.get(path, headers={"Host": host, **headers}, **options).status_code


@pytest.fixture
def public(settings):
    settings.PUBLIC_URL, settings.SECURE_SSL_HOST, settings.SECURE_SSL_REDIRECT = f"https://{HOST}", HOST, True
    settings.ALLOWED_HOSTS, settings.SECURE_REDIRECT_EXEMPT = [HOST, "testserver"], ["^livez$", "^readyz$", "^v1/"]


def test_a_refused_visitor_is_reported_until_one_is_accepted(client):
    assert warning(client) is None
    assert visit(client, "board.example.org") == 400
    assert "'board.example.org'" in warning(client) and "BOARD_PUBLIC_URL is not set" in warning(client)
    assert visit(client, "localhost") == 200
    assert warning(client) is None


def test_a_wrong_host_without_a_proxy_is_no_fault(client):
    assert visit(client, "board.example.org", {}) == 400
    assert warning(client) is None


def test_scanner_causes_a_warning_only_while_no_visitor_is_served(client, monkeypatch):
    assert (visit(client, "localhost"), visit(client, "scanner.example")) == (200, 400)
    assert warning(client) is None
    monkeypatch.setattr(proxy_health, "QUIET_SECONDS", -1)  # The last served visitor now counts as long ago.
    assert visit(client, "\x1b[2J" + "x" * 500) == 400
    # The reported host name is sanitized and shortened.
    assert "\x1b" not in warning(client) and "x" * 101 not in warning(client)


@pytest.mark.parametrize("header", ["X-Real-IP", "X-Forwarded-Host", "X-Forwarded-Proto", "Via"])
def test_any_forwarding_header_identifies_a_proxy(client, header):
    assert visit(client, HOST, {header: "x"}) == 400
    assert "BOARD_PUBLIC_URL is not set" in warning(client)


def test_the_health_checks_of_a_proxy_do_not_hide_refused_visitors(client):
    assert (visit(client, HOST), visit(client, "localhost", path="/livez")) == (400, 200)
    assert "BOARD_PUBLIC_URL is not set" in warning(client)


@pytest.mark.usefixtures("public")
@pytest.mark.parametrize(("host", "headers"), [(HOST, PROXIED), (HOST, {}), ("testserver", {})])
def test_a_proxy_that_stops_saying_https_is_reported_at_once(client, host, headers):
    assert visit(client, HOST, secure=True) == 200
    # Without any header, a redirect loop is detected only after five redirects.
    assert [visit(client, host, headers) for _ in range(6)][-1] == 400
    # The REST API answers without HTTPS, which says nothing about the pages.
    assert visit(client, HOST, path="/v1/site") == 200
    assert "X-Forwarded-Proto: https" in warning(client)
    assert visit(client, HOST, secure=True) == 200
    assert warning(client) is None


@pytest.mark.usefixtures("public")
@pytest.mark.parametrize("address", ["203.0.113.9", "203.0.113.9:443", "[2001:db8::9]"])
def test_a_scanner_that_asks_for_the_ip_address_is_no_fault_on_a_quiet_board(client, address):
    assert visit(client, address, secure=True) == 400
    assert warning(client) is None
    # This is what a proxy sends that does not pass on the visitor's Host.
    assert visit(client, "192.0.2.1:8000", secure=True) == 400
    assert "'192.0.2.1:8000'" in warning(client)
