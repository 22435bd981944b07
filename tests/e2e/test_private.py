"""Leak test: a guest, a suspended member and a member request a private post on every route of every service.

The site, and each forum in it (also called a board), has a `reading` policy: "everybody", "members" or "staff". `routes` maps
each (service, URL pattern) to whether the route declares a rule for who may read it. Public routes are requested both at
their service's port and at the board's address.
"""

import json
import re
import secrets
from collections.abc import Iterator
from dataclasses import dataclass

import pytest
import requests
from board_cli.drills import drill_lock
from board_cli.services import SERVICES
from board_routes import list_routes, public_path, urls_of
from photos import photo
from running_board import ANSWER_TIMEOUT_SECONDS, AUTHOR, EmbeddedBoard, embedded_board
from waiting import wait_until

pytestmark = [pytest.mark.ci, pytest.mark.timeout(600)]  # the first test also starts the board
# The post is searched by one word and recognized by another, because responses repeat the query.
WORD, SECRET = "zebrafinch", "quokka7731"
# These routes are slow, and the same for everybody.
SKIPPED = ("/v1/openapi", "/readyz")
# The query strings that some routes need to show the post. Placeholders are filled like those of the path.
QUERIES = {
    "/search": f"?q={WORD}",
    "/v1/search": f"?q={WORD}",
    "/v1/lists/search": f"?q={WORD}",
    "/v1/comments": "?article_id=<id:article_id>",
    "/v1/comments/states": "?ids=<id:comment_id>",
    "/v1/articles/states": "?ids=<id:article_id>",
}
# A member must find the post at least here, which shows that the test would notice a leak.
SHOWN = {
    *(f"web {path}" for path in ("/", "/b/<slug:slug>", "/a/<id:article_id>", "/search", "/feed.atom", "/notifications")),
    *(f"web {path}" for path in ("/saved", "/u/<str:name>", "/u/<str:name>/comments", "/pictures/<str:name>")),
    *("article /v1/articles", "read-view /v1/articles", "comment /v1/comments", "search /v1/search"),
    *("notification /v1/notifications", "popular /v1/popular", "web /files/<str:name>", "web /v1/home"),
    *("web /v1/threads/<id:article_id>", "web /v1/saved", "web /v1/lists/popular", "web /v1/lists/search"),
}
SHOWN |= {f"forwarded {route}" for route in SHOWN if not route.startswith("web ")}
Routes = dict[tuple[str, str], bool]


@pytest.fixture(scope="module")
def board(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EmbeddedBoard]:
    """Not the shared board, whose tests expect that nothing is private and that the brokers run."""
    with embedded_board(tmp_path_factory.mktemp("board"), brokers=1, environment={"BOARD_SIGN_UP": "open"}) as found:
        yield found


@pytest.fixture(scope="module")
def routes(board: EmbeddedBoard) -> Routes:
    return list_routes(board.layout)


def test_every_route_has_a_reading_rule(routes: Routes) -> None:
    assert [route for route, has_rule in routes.items() if not has_rule] == [], "wrap the view in `declare` in its urls.py"


def test_the_boards_address_serves_exactly_the_declared_routes(board: EmbeddedBoard, routes: Routes) -> None:
    published = set()
    for service, route in routes:
        if not route.startswith("/v1/"):
            continue
        path = re.sub(r"<.*?>", "1", route)
        public = public_path(service, path)
        if public is None and service == "notification" and public_path("web", path):
            continue  # Web serves blocks and read marks at the board's address, and passes them on.
        if public is None:
            assert service != "web", f"the chart's Ingress publishes {route}, so add it to web's `routes`"
            assert trace(board.urls["web"] + path) == trace(f"{board.urls['web']}/{service}{path}") == (404, None), route
        else:
            assert trace(board.urls["web"] + public) == trace(board.urls[service] + path), route
            published.add(public)
    assert published == {re.sub(r"\{\w+\}", "1", route) for service in SERVICES.values() for route in service.routes}


def trace(url: str) -> tuple[int, str | None]:
    """TRACE changes nothing, and the header Allow shows which view has answered."""
    response = requests.request("TRACE", url, timeout=ANSWER_TIMEOUT_SECONDS)
    return response.status_code, response.headers.get("Allow")


class Person:
    """A visitor: a guest at first, and after `join` a member with both a session and a token."""

    def __init__(self, board: EmbeddedBoard) -> None:
        self._board, self.name = board, f"reader{secrets.token_hex(4)}"
        self.headers: dict[str, str] = {}
        self._cookies: dict[str, str] = {}

    def join(self) -> "Person":
        account = {"name": self.name, "password": secrets.token_urlsafe()}
        made = self._board.ask("web", "POST", "accounts", account).json()
        self.headers = {"Authorization": f"Bearer {made['token']}"}
        self.send("/login", "/login", account)
        return self

    def request(self, url: str, form: dict[str, str] | None = None) -> requests.Response:
        options = {"headers": self.headers, "cookies": self._cookies, "timeout": ANSWER_TIMEOUT_SECONDS}
        response = requests.request("POST" if form else "GET", url, data=form, allow_redirects=False, **options)
        self._cookies |= response.cookies.get_dict()
        return response

    def send(self, page: str, path: str, form: dict[str, str]) -> None:
        web = self._board.urls["web"]
        token = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', self.request(web + page).text)[0]
        assert self.request(web + path, form | {"csrfmiddlewaretoken": token}).status_code == 303

    def attempt(self, method: str, url: str, fields: dict[str, str]) -> requests.Response:
        """Send the fields as JSON to a REST route, and as a form to a page. The response changes no cookie."""
        token = next((value for name, value in self._cookies.items() if "csrf" in name), "")
        body = {} if method == "GET" else {"json": fields} if "/v1/" in url else {"data": fields | {"csrfmiddlewaretoken": token}}
        options = {"headers": self.headers, "cookies": self._cookies, "timeout": ANSWER_TIMEOUT_SECONDS}
        return requests.request(method, url, allow_redirects=False, **options, **body)

    def finds(self, urls: dict[str, str]) -> set[str]:
        """Return the routes that show the secret or its picture."""
        responses = {route: self.request(url) for route, url in urls.items()}
        assert [route for route, response in responses.items() if response.status_code == 500] == []
        return {
            route for route, response in responses.items() if SECRET.encode() in response.content or is_picture(route, response)
        }


def is_picture(route: str, response: requests.Response) -> bool:
    return route.startswith("web /pictures/") and response.status_code == 200


@dataclass
class Club:
    """Makes changes in the article service as staff."""

    board: EmbeddedBoard
    staff: dict[str, str]

    def change(self, method: str, path: str, **body: str) -> dict[str, str]:
        return self.board.made("article", method, path, body, headers=self.staff)

    def new_board(self, reading: str) -> dict[str, str]:
        return self.change("POST", "boards", slug=f"club-{secrets.token_hex(4)}", name_ko="회의", name_en="Club", reading=reading)


def write_secret_post(board: EmbeddedBoard, on: dict[str, str], mentioned: Person, routes: Routes) -> tuple[str, dict[str, str]]:
    """Write a post with a picture, a PDF and a comment. Return its id, and for each route a URL that is about it."""
    author = Person(board).join()
    headers = author.headers | {"Content-Type": "image/jpeg"}
    picture = requests.post(f"{board.urls['web']}/v1/pictures", photo(), headers=headers, timeout=ANSWER_TIMEOUT_SECONDS).json()
    body = {"board_id": on["id"], "title": f"{WORD} {SECRET}", "content": f"@{mentioned.name} {SECRET}\n\n{picture['markdown']}"}
    pdf = {"file": ("minutes.pdf", f"%PDF-1.4\n{SECRET}\n%%EOF\n".encode())}
    file = requests.post(
        f"{board.urls['web']}/v1/files", files=pdf, headers=author.headers, timeout=ANSWER_TIMEOUT_SECONDS
    ).json()
    body["content"] += f"\n\n{file['markdown']}"
    post = board.made("article", "POST", "articles", body, headers=author.headers)
    comment = board.made("comment", "POST", "comments", {"article_id": post["id"], "content": SECRET}, headers=author.headers)
    board.like(post["id"], AUTHOR)
    values = {"article_id": post["id"], "comment_id": comment["id"], "parent_id": comment["id"], "writer_id": post["writer_id"]}
    values |= {"board_id": on["id"], "slug": on["slug"], "name": author.name, "topic": "article-topic"}
    urls, uploads = {}, {"/pictures/<str:name>": picture["url"], "/files/<str:name>": file["url"]}
    for service, route in routes:
        values["subject_id"] = comment["id"] if "/comment/" in route else post["id"]
        path = re.sub(r"<\w+:(\w+)>", lambda part: values.get(part[1], "1"), route + QUERIES.get(route, ""))
        if route not in SKIPPED:
            for way, url in urls_of(board.urls, service, uploads.get(route, path)).items():
                urls[f"{way} {route}"] = url
    return post["id"], urls


def test_no_route_shows_a_post_to_those_who_may_not_read_it(board: EmbeddedBoard, routes: Routes) -> None:
    club = Club(board, {"Authorization": f"Bearer {board.staff_token()}"})
    on = club.new_board("everybody")
    guest, member, suspended = Person(board), Person(board).join(), Person(board).join()
    article_id, urls = write_secret_post(board, on, member, routes)
    member.send("/rules", f"/a/{article_id}/save", {})
    board.must("suspend", suspended.name, "--reason", "spam")
    usual = {route: urls[route] for route in SHOWN}

    def require_hidden(*people: Person) -> None:
        # Each service caches the policy briefly, so first wait for the usual routes, which cover all services that show posts.
        wait_until(lambda: not any(person.finds(usual) for person in people), "the post to be withheld")
        assert [person.finds(urls) for person in people] == [set()] * len(people)

    # First the whole site is for members only.
    club.change("PUT", "reading", site="members")
    wait_until(lambda: member.finds(usual) == SHOWN, "a member to find the post")
    require_hidden(guest)
    only_session = Person(board).join()
    only_session.headers = {}
    assert only_session.finds({route: url for route, url in urls.items() if "/v1/" in route or route == "web /"}) == {"web /"}
    with requests.get(f"{board.urls['web']}/live", stream=True, timeout=ANSWER_TIMEOUT_SECONDS) as stream:
        assert not stream.ok

    # Then the site is public, and only the post's board is for members.
    club.change("PATCH", f"boards/{on['id']}", reading="members")
    club.change("PUT", "reading", site="everybody")
    closed = club.new_board("staff")
    require_hidden(guest, suspended)
    wait_until(lambda: member.finds(usual) == SHOWN, "a member to find the post")

    # Finally the post moves to a staff board while the brokers are paused, so that no event can tell the services.
    with board.stopped(*board.broker_names()):
        club.change("PUT", f"articles/{article_id}/board", board_id=closed["id"], reason=SECRET)
        require_hidden(member)
        assert guest.finds(usual) == suspended.finds(usual) == set()
        assert member.request(urls["web /"]).status_code == 200


def test_a_member_follows_a_private_thread_until_their_access_ends(board: EmbeddedBoard) -> None:
    club = Club(board, {"Authorization": f"Bearer {board.staff_token()}"})
    private_board = club.new_board("members")
    board_id = private_board["id"]
    post_id = board.post(board_id=board_id)["id"]
    member = Person(board).join()
    url = f"{board.urls['web']}/v1/changes?article_id={post_id}"
    wait_until(lambda: member.request(f"{board.urls['web']}/b/{private_board['slug']}").ok, "web to know the new board")
    wait_until(lambda: Person(board).request(url).status_code == 404, "a guest to be refused")
    wait_until(lambda: board.ask("read-view", "GET", f"articles/{post_id}", headers=member.headers).ok, "the post")

    headers = member.headers | {"Accept": "text/event-stream", "Origin": "http://localhost:5173"}
    with requests.get(url, headers=headers, stream=True, timeout=ANSWER_TIMEOUT_SECONDS) as stream:
        assert stream.headers["Access-Control-Allow-Origin"] == headers["Origin"]
        lines = stream.iter_lines(decode_unicode=True)
        changes = (json.loads(line.removeprefix("data: ")) for line in lines if line.startswith("data: "))
        comment_id = board.comment(post_id)["id"]
        assert {"type": "comment.created", "article_id": post_id, "board_id": board_id, "comment_id": comment_id} in changes
        club.change("PATCH", f"boards/{board_id}", reading="staff")
        list(changes)  # This returns only when the server ends the stream.
    assert member.request(url).status_code == 404


# Every parameter and field that takes the id of a post or a comment, and the other fields that some routes require.
ID_QUERY = "?article_id={post}&ids={subject}&key={post}&since={since}&article={post}&comment={comment}"
ID_FIELDS = {"article_id": "{post}", "content": "text", "title": "title", "reason": "spam", "board_id": "1"}
# The routes that take such an id in the query instead of the path.
ID_IN_QUERY = {
    *(f"article /v1/{path}" for path in ("articles/states", "articles/gone", "articles/access", "outbox")),
    *(f"comment /v1/{path}" for path in ("comments", "comments/states", "comment-counts", "comment-counts/new", "outbox")),
    *("comment /v1/internal/comment-counts/new", "read-view /v1/articles", "search /v1/entries", "web /v1/changes"),
}
# Only their presence is compared. The length and the tag of a page change with the random padding of its compression.
CHANGING_HEADERS = {"date", "x-correlation-id", "set-cookie", "content-length", "etag"}


@pytest.mark.full
def test_a_private_post_gets_the_same_responses_as_one_that_never_existed(board: EmbeddedBoard, routes: Routes) -> None:
    club = Club(board, {"Authorization": f"Bearer {board.staff_token()}"})
    post = board.post(board_id=club.new_board("staff")["id"], headers=club.staff)["id"]
    comment = board.made("comment", "POST", "comments", {"article_id": post, "content": SECRET}, headers=club.staff)["id"]
    guest, member = Person(board), Person(board).join()
    wait_until(
        lambda: board.ask("read-view", "GET", f"articles/{post}", headers=club.staff).json().get("comment_count"), "the post"
    )
    wait_until(lambda: member.request(f"{board.urls['web']}/a/{post}").status_code == 404, "web")

    def responses_to(person: Person, method: str, service: str, route: str, post: str, comment: str) -> list[tuple[int, str]]:
        subject = comment if "/comment/" in route or route == "/v1/comments/states" else post
        values = {"article_id": post, "subject_id": subject, "comment_id": comment, "parent_id": comment}
        path = re.sub(r"<\w+:(\w+)>", lambda part: values.get(part[1], "1"), route)
        query = ID_QUERY.format(post=post, comment=comment, subject=subject, since=f"{post}-0" if route.endswith("/new") else 0)
        fields = {name: value.format(post=post) for name, value in ID_FIELDS.items()}
        urls = urls_of(board.urls, service, path + query).values()
        return [masked(person.attempt(method, url, fields), post, comment) for url in urls]

    def masked(response: requests.Response, post: str, comment: str) -> tuple[int, str]:
        """Return the status and the text of a response, with headers, and with ids and random tokens masked."""
        # The headers about the projection's lag come and go with time.
        sent = {name.lower(): value for name, value in response.headers.items() if not name.lower().startswith("x-projection")}
        headers = sorted((name, name in CHANGING_HEADERS or value) for name, value in sent.items())
        text = re.sub(r'"csrfmiddlewaretoken" value="\w+"|[0-9a-f-]{36}', "", f"{headers}\n{response.text}")
        return response.status_code, text.replace(post, "POST").replace(comment, "COMMENT")

    different = {}
    for service, route in routes:
        has_id = re.search("<id:(article|comment|subject)_id>", route)
        if not has_id and f"{service} {route}" not in ID_IN_QUERY:
            continue
        writes = ("POST",) if service == "web" else ("POST", "PUT", "PATCH", "DELETE")
        for person, method in ((guest, "GET"), (member, "GET"), *((member, method) for method in writes)):
            private = responses_to(person, method, service, route, post, comment)
            unknown = responses_to(person, method, service, route, str(int(post) + 1), str(int(comment) + 1))
            assert all(status < 500 for status, _ in private), (service, route, method)
            if private != unknown:
                different[service, route, method, person is member] = private, unknown
    assert different == {}


@pytest.mark.full
def test_staff_run_a_lesson_and_read_the_console_of_a_private_site(board: EmbeddedBoard) -> None:
    """A lesson runs a Kafka failure experiment (a drill), and the console shows Kafka's state. Both work on a private site."""
    Club(board, {"Authorization": f"Bearer {board.staff_token()}"}).change("PUT", "reading", site="members")
    staff, web = Person(board).join(), board.urls["web"]
    board.must("staff", staff.name)
    wait_until(lambda: Person(board).request(f"{web}/").status_code == 302, "the site to be closed")
    for path in ("/learn", "/console", "/console/drills", "/console/topics", "/console/groups", "/console/outbox"):
        assert staff.request(web + path).status_code == 200, path
    staff.send("/learn/1", "/learn/1", {"answer": "0"})
    wait_until(lambda: (run := drill_lock.latest(board.layout)) and run.state != "running", "the lesson to end", 120)
    run = drill_lock.latest(board.layout)
    assert (run.by, run.problem, run.outcome["holds"]) == (staff.name, None, True)
