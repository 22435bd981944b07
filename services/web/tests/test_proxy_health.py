"""/readyz warns when the requests that come through a proxy are refused."""

import pytest
from board_web import proxy_health

pytestmark = pytest.mark.django_db
PROXIED = {"X-Forwarded-For": "203.0.113.7"}


def warning(client):
    answer = client.get("/readyz")
    assert answer.status_code == 200 and int(answer["Content-Length"]) == len(answer.content)
    return answer.json().get("warnings", {}).get("proxy")


def visit(client, host, headers=PROXIED):
    return client.get("/livez", headers={"Host": host, **headers}).status_code


def test_a_refused_visitor_is_reported_until_one_is_accepted(client):
    assert warning(client) is None
    assert visit(client, "board.example.org") == 400
    assert "'board.example.org'" in warning(client) and "BOARD_PUBLIC_URL is not set" in warning(client)
    assert visit(client, "localhost") == 200
    assert warning(client) is None


def test_a_wrong_host_without_a_proxy_is_no_fault(client):
    assert visit(client, "board.example.org", {}) == 400
    assert warning(client) is None


def test_a_scanner_counts_only_while_nobody_else_is_served(client, monkeypatch):
    assert (visit(client, "localhost"), visit(client, "scanner.example")) == (200, 400)
    assert warning(client) is None
    monkeypatch.setattr(proxy_health, "QUIET_SECONDS", -1)
    assert visit(client, "\x1b[2J" + "x" * 500) == 400
    assert "\x1b" not in warning(client) and "x" * 101 not in warning(client)
