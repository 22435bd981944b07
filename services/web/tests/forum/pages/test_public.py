"""Tests of BOARD_PUBLIC_URL and BOARD_PROXY: the settings derived from them, absolute links, and hiding Kafka from members.

These environment variables give the site's public address and its trusted reverse proxies. The console (pages that show the Kafka
cluster) and the lessons (/learn) are open on a local site, and for staff only on a public one. FIRST_IS_STAFF makes the first
account staff. BOARD_COMPOSE_ADDRESS is the host address on which Docker Compose publishes the site.
"""

import asyncio
import json
import runpy
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from board_web.base import deployment
from board_web.shared.live.feed import Feed
from django.test import RequestFactory
from page_visitor import Visitor

URL = "https://board.example.org"
Join = Callable[..., Visitor]
SettingsFor = Callable[..., dict[str, Any]]
ABOUT_KAFKA = (
    "/console",
    "/console/topics",
    "/console/journey/1",
    "/console/drills",
    "/console/drills/one-post",
    "/learn",
    "/learn/1",
)


@pytest.fixture
def settings_for(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> SettingsFor:
    """Return a function that evaluates settings.py with given environment variables, in a container with gateway 172.18.0.1."""
    # A fake /proc/net/route, which has addresses in hexadecimal and in the machine's byte order.
    gateway = f"{int.from_bytes(bytes([172, 18, 0, 1]), sys.byteorder):08X}"
    routes = tmp_path / "route"
    routes.write_text(f"Iface\tDestination\tGateway\tFlags\neth0\t00000000\t{gateway}\t0003\neth0\t000012AC\t00000000\t0001\n")
    monkeypatch.setattr(deployment, "ROUTES", routes)
    # The test suite sets this variable to open the console, but these tests need its default.
    monkeypatch.delenv("BOARD_CONSOLE")

    def settings_for(**variables: str) -> dict[str, Any]:
        with monkeypatch.context() as patch:
            # The two BOARD_CONTROL variables make it a site that offers drills (failure experiments), which FIRST_IS_STAFF needs.
            for name, value in {"BOARD_CONTROL_URL": "http://127.0.0.1:1", "BOARD_CONTROL_TOKEN_FILE": "-", **variables}.items():
                patch.setenv(name, value)
            # Make the shared settings module read the variables again. Both patches restore the original module afterwards.
            patch.delitem(sys.modules, "servicekit.settings")
            patch.setattr("servicekit.settings", sys.modules["servicekit"].settings)
            return runpy.run_path(str(Path(deployment.__file__).parents[1] / "settings.py"))

    return settings_for


def test_public_url_sets_hosts_secure_cookies_and_console_access(settings_for: SettingsFor) -> None:
    values = settings_for(BOARD_PUBLIC_URL="https://Board.example.org:8443/")
    assert {"board.example.org", "127.0.0.1"} <= set(values["ALLOWED_HOSTS"]) and values["CSRF_TRUSTED_ORIGINS"] == [
        f"{URL}:8443"
    ]
    assert values["SESSION_COOKIE_SECURE"] and values["CSRF_COOKIE_SECURE"] and values["KAFKA_IS_FOR_STAFF"]
    assert not values["FIRST_IS_STAFF"] and settings_for()["FIRST_IS_STAFF"]
    assert not settings_for(BOARD_PUBLIC_URL=URL, BOARD_CONSOLE="everybody")["KAFKA_IS_FOR_STAFF"]


def test_plain_http_in_a_private_network_is_public_with_plain_cookies(settings_for: SettingsFor) -> None:
    values = settings_for(BOARD_PUBLIC_URL="http://192.168.0.5", BOARD_PROXY="192.168.0.1")
    assert "SESSION_COOKIE_SECURE" not in values and "SECURE_SSL_REDIRECT" not in values
    assert values["KAFKA_IS_FOR_STAFF"] and not values["FIRST_IS_STAFF"]


@pytest.mark.parametrize(
    ("variables", "proxies"),
    [
        ({"BOARD_COMPOSE_ADDRESS": "127.0.0.1"}, []),
        ({"BOARD_PROXY": "10.0.0.2"}, ["10.0.0.2"]),
        # With a public URL, a proxy on the same machine is trusted too.
        ({"BOARD_PUBLIC_URL": URL}, ["127.0.0.1", "::1"]),
        ({"BOARD_PUBLIC_URL": URL, "BOARD_PROXY": "10.0.0.2"}, ["10.0.0.2", "127.0.0.1", "::1"]),
        # In a container, that proxy comes from the gateway. If the port is published to the network, visitors may come from the
        # gateway too, so it is not trusted.
        ({"BOARD_PUBLIC_URL": URL, "BOARD_COMPOSE_ADDRESS": "127.0.0.1"}, ["127.0.0.1", "::1", "172.18.0.1"]),
        ({"BOARD_PUBLIC_URL": URL, "BOARD_COMPOSE_ADDRESS": "0.0.0.0"}, ["127.0.0.1", "::1"]),
    ],
)
def test_trusted_proxies_follow_the_variables_and_close_the_console(
    settings_for: SettingsFor, variables: dict[str, str], proxies: list[str]
) -> None:
    values = settings_for(**variables)
    assert (values["PROXIES"], values["CONSOLE_IS_PUBLIC"]) == (proxies, not proxies)


@pytest.fixture
def public(settings_for: SettingsFor, settings: Any) -> None:
    """Apply the settings of a site with a public URL."""
    values = settings_for(BOARD_PUBLIC_URL=URL)
    for name in ("PUBLIC_URL", "CSRF_TRUSTED_ORIGINS", "PROXIES", "CONSOLE_IS_PUBLIC", "KAFKA_IS_FOR_STAFF"):
        setattr(settings, name, values[name])


def test_links_have_the_public_address_whatever_the_request_says(settings: Any) -> None:
    request = RequestFactory().get("/", headers={"Host": "localhost:81"})
    settings.LOCAL_URL = "http://127.0.0.1:81"
    # Without a public URL, links follow the request, or LOCAL_URL if there is no request.
    assert deployment.absolute(request, "/a?b=c") == "http://localhost:81/a?b=c"
    assert deployment.absolute(None, "/u/미") == "http://127.0.0.1:81/u/%EB%AF%B8"
    settings.PUBLIC_URL = URL
    assert deployment.absolute(request, "/a?b=c") == deployment.absolute(None, "/a?b=c") == f"{URL}/a?b=c"


@pytest.mark.usefixtures("public")
def test_untrusted_proxy_gets_400_that_names_the_setting(settings: Any) -> None:
    settings.SECURE_SSL_REDIRECT = True
    client = Visitor().client
    answer = client.get("/", REMOTE_ADDR="10.0.0.2", headers={"X-Forwarded-Proto": "https"})
    assert answer.status_code == 400 and "set BOARD_PROXY=10.0.0.2" in answer.content.decode()
    assert client.get("/").status_code == 301


@pytest.mark.usefixtures("public")
@pytest.mark.parametrize(
    "headers",
    [{"Host": "board.example.org"}, {"X-Forwarded-For": "192.0.2.1"}, {}],
    ids=["public host", "forwarded", "no header"],
)
def test_a_proxy_that_does_not_say_https_causes_no_endless_redirect(
    settings: Any, caplog: pytest.LogCaptureFixture, headers: dict[str, str]
) -> None:
    settings.SECURE_SSL_REDIRECT = True
    settings.SECURE_SSL_HOST = "board.example.org"
    settings.ALLOWED_HOSTS = ["*"]
    client = Visitor().client
    answers = [client.get("/", headers=headers) for _ in range(7)]
    # A proxy that a header reveals gets 400 at once. Without such a header, a cookie counts the redirects and stops the sixth.
    assert [response.status_code for response in answers] == ([400] * 7 if headers else [301] * 5 + [400] * 2)
    assert "X-Forwarded-Proto: https" in answers[-1].content.decode()
    # Each kind of warning is logged once: one for the 400, and one for the redirects before it.
    assert sum("X-Forwarded-Proto" in line for line in caplog.messages) == (1 if headers else 2)
    # A proxy that says that the visitor really used plain HTTP gets the normal redirect.
    assert Visitor().client.get("/", headers=headers | {"X-Forwarded-Proto": "http"})["Location"] == f"{URL}/"


@pytest.mark.usefixtures("public")
@pytest.mark.ci
def test_members_of_a_public_board_see_nothing_about_kafka(join: Join, guest: Visitor) -> None:
    member, staff = join("mina"), join("olga", is_staff=True)
    # `./board` is the operator's command-line tool, and 콘솔 means "console".
    assert "./board" not in guest.get("/").text
    post = member.post("/b/free/new", board="free", title="제목", content="본문").location
    for path in ("/", "/b/free", post, "/settings", "/nowhere"):
        for html in (guest.get(path).html, member.get(path).html):
            assert not [
                word for word in ("/console", "/learn", "brokers", "article-topic", 'name="events"', "콘솔") if word in html
            ]
    assert {visitor.get(path).status for visitor in (guest, member) for path in ABOUT_KAFKA} == {404}
    assert member.post("/learn/1", "/", answer="0").status == 404
    staff_html = staff.get(post).html
    assert staff.get("/learn").status == 200 and "/console/journey" in staff_html and "article-topic" in staff_html


@pytest.mark.parametrize(("is_hidden", "brokers"), [(False, {"1": True}), (True, {})])
def test_live_stream_omits_broker_states_when_kafka_is_for_staff(
    settings: Any, is_hidden: bool, brokers: dict[str, bool]
) -> None:
    settings.KAFKA_IS_FOR_STAFF = is_hidden

    async def first_message() -> Any:
        feed = Feed(1)
        feed._on_update(b'{"brokers": {"1": true}}')
        with feed.viewer(0) as viewer:
            return json.loads((await viewer.next()).removeprefix(b"data: "))

    assert asyncio.run(first_message())["brokers"] == brokers
