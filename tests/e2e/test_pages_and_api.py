"""Each of a member's actions has the same effect through the pages and through the REST API.

Two equal scenes go through the table STEPS, one with forms and one with requests. After each step, a guest, two members and
staff read both scenes, on the pages and through the API, and must see the same. The words in STEPS that begin with "zq" are
markers, by which a text is found on a page. Each page in LISTS must also have the same rows as its route.
"""

import json
import re
import secrets
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from html import unescape
from string import Template

import pytest
from model.browser import Browser, Connections
from model.checks import eventually, expect
from model.progress import Progress

PASSWORD, NEW_PASSWORD = "outbox before broker", "inbox after broker"
# These differ between the scenes, or from one reading to the next.
IGNORED_FIELDS = re.compile(r"at|since|.*_at|view_count|up_to|next_cursor")
STOP_WORKER = "stop read-view's worker"
POLL = {"question": "zqpoll", "options": ["yes", "no"], "names_shown": True}
# Each page that lists posts, and the route that gives an app the same list.
LISTS = {
    "/": "/v1/home?page_size=25",
    "/b/$slug?sort=active": "/v1/home?board_id=$board&sort=active",
    "/popular": "/v1/lists/popular",
    "/popular?period=7d": "/v1/lists/popular?period=7d",
    "/saved": "/v1/saved",
}


@dataclass
class Step:
    """`$name` stands for an id or a name of the scene. `fields` go to both the form and the request."""

    who: str
    page: str | None  # None for a step that only sets the scene, and uses the API in both.
    request: str
    fields: dict = field(default_factory=dict)
    form: dict = field(default_factory=dict)
    body: dict = field(default_factory=dict)
    creates: str = ""
    is_refused: bool = False
    removes: str = ""  # A marker that `outsider` must not find afterwards.
    outsider: str = "guest"


def post(who, marker, **more):
    fields = {"title": marker, "content": f"**{marker}text** @$bob"}
    return Step(who, "/b/$slug/new", "POST articles", fields, {"board": "$slug"}, {"board_id": "$board"}, **more)


def comment(who, content, parent=None, **more):
    fields = {"content": content} | ({"parent_id": parent} if parent else {})
    return Step(who, "/a/$post/comments", "POST comments", fields, body={"article_id": "$post"}, **more)


def switch(who, page, name, path, *, on=True, **more):
    return Step(who, page, f"{'PUT' if on else 'DELETE'} {path}", form={name: str(int(on))}, **more)


def like(who, **more):
    return switch(who, "/a/$post/like", "liked", "articles/$post/likes/me", **more)


def save(who, **more):
    return switch(who, "/a/$post/save", "saved", "saved/$post", **more)


def edit_comment(who, content, version, **more):
    return Step(who, "/c/$comment/edit", "PATCH comments/$comment", {"content": content, "version": version}, **more)


def report(who, kind, subject, **more):
    fields = {"reason": "other", "note": f"zqreport{kind}$slug"}
    return Step(who, f"/report/{kind}/{subject}", "POST reports", fields, body={"kind": kind, "subject_id": subject}, **more)


STEPS = [
    switch("bob", "/b/$slug/follow", "following", "follows/boards/$board"),
    post("ann", "zqfirst", creates="post"),
    post("ann", "zqsecond", creates="second"),
    Step("ann", "/a/$post/edit", "PATCH articles/$post", {"title": "zqedited", "content": "zqnew @$bob", "version": 1}),
    Step("bob", "/a/$post/edit", "PATCH articles/$post", {"title": "zqrefused", "content": "", "version": 2}, is_refused=True),
    switch("bob", "/a/$post/follow", "following", "follows/articles/$post"),
    comment("bob", "zqcomment", creates="comment"),
    Step("ann", "GET /a/$post", "PUT threads/$post/read"),
    comment("ann", "zqreply @$bob", "$comment"),
    edit_comment("bob", "zqchanged", 1),
    edit_comment("bob", "zqrefused", 1, is_refused=True),
    Step("ann", None, "PATCH articles/$post", {"poll": POLL}),
    Step("bob", "/a/$post/vote", "PUT articles/$post/votes/me", {"version": 3}, {"choice0": "0"}, {"choices": [0]}),
    Step("bob", "/a/$post/vote", "DELETE articles/$post/votes/me", form={"withdraw": "1"}),
    like("bob"),
    save("bob"),
    report("ann", "comment", "$comment"),
    switch("bob", "/a/$post/notifications", "muted", "mutes/$post"),
    Step("bob", "/settings/name", "PUT accounts/me/name", {"name": "$robert", "password": PASSWORD}),
    # A pinned post.
    Step("staff", None, "PUT articles/$post/pinned"),
    Step("staff", None, "DELETE articles/$post/pinned"),
    # A block.
    switch("ann", "/u/$robert/block", "blocked", "blocks/$bob_id"),
    comment("bob", "zqblocked"),
    switch("ann", "/u/$robert/block", "blocked", "blocks/$bob_id", on=False),
    # A private board.
    Step("staff", None, "PATCH boards/$board", {"reading": "members"}, removes="zqedited"),
    comment("bob", "zqprivate", removes="zqprivate"),
    Step("staff", None, "PATCH boards/$board", {"reading": "staff"}, removes="zqedited", outsider="bob"),
    post("bob", "zqrefused", is_refused=True),
    comment("bob", "zqrefused", is_refused=True),
    report("bob", "article", "$post", is_refused=True),
    save("ann", is_refused=True),
    save("bob", on=False),
    Step("staff", None, "PATCH boards/$board", {"reading": "everybody"}),
    # A locked post.
    Step("staff", None, "PUT articles/$post/locked"),
    comment("bob", "zqrefused", is_refused=True),
    edit_comment("bob", "zqrefused", 2, is_refused=True),
    like("bob", on=False),
    Step("bob", "/c/$comment/delete", "DELETE comments/$comment", removes="zqchanged"),
    # A stopped worker.
    STOP_WORKER,
    Step("ann", "/a/$second/delete", "DELETE articles/$second", removes="zqsecond"),
    Step("ann", "/a/$post/delete", "DELETE articles/$post", removes="zqedited"),
]


class Scene:
    """A board of its own with two members, who use either the pages or the API."""

    def __init__(self, connections, staff, *, uses_pages):
        self.uses_pages = uses_pages
        self.values = {name: f"{name}{secrets.token_hex(4)}" for name in ("slug", "ann", "bob", "robert")}
        self.people = {"guest": Browser(connections), "staff": staff}
        for name in ("ann", "bob"):
            self.values[f"{name}_id"], self.people[name] = join(connections, self.values[name])
        fields = {"slug": self.values["slug"], "name_ko": "시험", "name_en": "Test"}
        self.values["board"] = staff.call("web", "POST", "boards", fields).json()["id"]

    def fill(self, value):
        return json.loads(Template(json.dumps(value)).substitute(self.values))

    def take(self, step):
        person = self.people[step.who]
        if not self.uses_pages or step.page is None:
            method, path = self.fill(step.request).split()
            response = person.call("web", method, path, self.fill(step.fields | step.body))
        elif step.page.startswith("GET "):
            response = person.request("web", *self.fill(step.page).split())
        else:
            response = person.submit(self.fill(step.page), **self.fill(step.fields | step.form))
        assert response.is_refusal == step.is_refused, f"{step}: {response}"
        if step.creates:
            self.values[step.creates] = re.findall(r"\d{10,}", response.location or response.json()["id"])[-1]

    def seen(self):
        """Return what each person sees at each path, with the scene's ids and names replaced by their placeholders."""
        public = ["/v1/home?page_size=10", "/b/$slug", *(["/v1/threads/$post", "/a/$post"] if "post" in self.values else [])]
        own = ["/v1/notifications", "/v1/blocks", "/v1/saved", "/v1/follows", "/v1/mutes", "/saved"]
        paths = {"guest": [*public, "/b/$slug.atom"], "ann": public + own, "bob": public + own, "staff": [*public[2:], "/mod"]}
        return {(who, path): self.read(who, path) for who in paths for path in paths[who]}

    def read(self, who, path):
        response = self.people[who].read("web", self.fill(path))
        if response.status != 200:
            return response.status
        text = response.text
        for name, value in self.values.items():
            text = text.replace(f'"{value}"', f'"${name}"') if value.isdigit() else text.replace(value, f"${name}")
        if path == "/mod":
            return set(re.findall(r"zqreport\w+\$slug", text))
        if not path.startswith("/v1/"):
            main = re.search(r"(?s)<(main|feed)\b.*</\1>", text)[0]
            return set(re.findall(r'\bzq[a-z]+\b|class="mention" href="[^"]+"', main))
        body = json.loads(re.sub(r'"([\w.]+:)?\d+"', '"an id"', text), object_hook=without_ignored_fields)
        return [item for item in body["items"] if item["board_id"] == "$board"] if path.startswith("/v1/home") else body

    def lists(self, who):
        """Return, for each list, its rows on the page and in the API."""
        person = self.people[who]

        def both(page, route):
            html, response = (person.read("web", self.fill(path)) for path in (page, route))
            return html.text if html.status == 200 else "", response.json() if response.status == 200 else {"items": []}

        found = {}
        for page, route in LISTS.items():
            html, body = both(page, route)
            found[page] = rows_of(html), [row_of(article) for article in in_order_of_the_page(body)]
        html, body = both("/", "/v1/home?ranking=true")
        on_page = re.findall(r'href="/a/(\d+)"', "".join(re.findall(r'(?s)<ol class="ranks">.*?</ol>', html)))
        found["the home page's ranking"] = on_page, [item["article"]["id"] for item in body["ranking"]["items"]]
        html, body = both("/search?q=$bob", "/v1/lists/search?q=$bob")
        on_page = [(id_of(row), title_of(row).removeprefix("Comment ")) for row in list_elements(html, "found")]
        found["/search"] = on_page, [(hit["comment_id"] or hit["article_id"], hit["title"]["text"]) for hit in body["items"]]
        return found


def list_elements(html, css_class):
    """Return the HTML of the rows that link to a post or a comment."""
    listed = "".join(re.findall(rf'(?s)<[ou]l class="{css_class}\b.*?</[ou]l>', html))
    return [row for row in listed.split("<li")[1:] if 'class="t"' in row]


def id_of(row):
    return re.search(r'href="/[ac]/(\d+)', row)[1]


def title_of(row):
    link = re.search(r'(?s)class="t">\s*<a[^>]*>(.*?)</a>', row)[1]
    return " ".join(unescape(re.sub(r"<[^>]*>", "", link)).split())


def rows_of(html):
    """Return each row's id, title, writer, mark of being unread, and number of new comments."""
    return [
        (
            id_of(row),
            title_of(row),
            re.search(r'class="person"[^>]*>([^<]*)', row)[1],
            'class="unread"' in row.partition(">")[0],
            int("".join(re.findall(r'class="plus">\+(\d+)', row)) or 0),
        )
        for row in list_elements(html, "posts")
    ]


def in_order_of_the_page(body):
    """Return a list's posts as a page shows them: the pinned ones first and only there, marked as pinned instead of unread."""
    pinned = {article["id"]: article | {"is_unread": False} for article in body.get("pinned", [])}
    articles = [item.get("article", item) for item in body["items"]]
    return [*pinned.values(), *(article for article in articles if article and article["id"] not in pinned)]


def row_of(article):
    return tuple(article[name] for name in ("id", "title", "writer_name", "is_unread", "new_comments"))


def without_ignored_fields(fields):
    return {name: value for name, value in fields.items() if not IGNORED_FIELDS.fullmatch(name)}


def join(connections, name):
    person = Browser(connections)
    account = person.call("web", "POST", "accounts", {"name": name, "password": PASSWORD}).json()
    person.token = account["token"]
    assert not person.submit("/login", name=name, password=PASSWORD).is_refusal
    return account["id"], person


@pytest.fixture(scope="module")
def scenes(own_board):
    with closing(Connections(own_board.urls)) as connections:
        name = f"olga{secrets.token_hex(4)}"
        _, staff = join(connections, name)
        staff.token = own_board.must("token", name, "--staff", "--existing").strip()
        yield Scene(connections, staff, uses_pages=True), Scene(connections, staff, uses_pages=False)


def compare(scenes, step, before):
    """Wait until both scenes show the step's effect, and return what is seen then."""
    seen = {}

    def check():
        with_pages, with_api = (scene.seen() for scene in scenes)
        differences = {key: (value, with_api[key]) for key, value in with_pages.items() if value != with_api[key]}
        expect(not differences, f"after {step}, the pages' scene and the API's differ: {differences}")
        expect("zqrefused" not in str(with_api), f"{step} was refused, but its text is shown")
        expect(step.is_refused or with_api != before, f"{step} changed nothing")
        leaks = [path for (who, path), value in with_api.items() if who == step.outsider and step.removes in str(value)]
        expect(not step.removes or not leaks, f"after {step}, the text is still at {leaks}")
        for who in ("guest", "ann", "bob"):
            unequal = {name: rows for name, rows in scenes[1].lists(who).items() if rows[0] != rows[1]}
            expect(not unequal, f"after {step}, {who} gets other rows on the page than from the API: {unequal}")
        seen.update(with_api)

    eventually(check)
    return seen


@pytest.mark.timeout(600)
def test_everybody_sees_the_same_after_a_form_and_after_a_request(own_board, scenes):
    progress = Progress(own_board)
    seen = scenes[0].seen()
    is_worker_running = True
    with ExitStack() as stack:
        for step in STEPS:
            if step == STOP_WORKER:
                own_board.must("stop", "read-view-worker")
                stack.callback(own_board.must, "restart", "read-view-worker")
                is_worker_running = False
                continue
            for scene in scenes:
                scene.take(step)
            if is_worker_running:
                progress.wait_for_events()
            seen = compare(scenes, step, seen)
    progress.wait_for_events()

    for scene in scenes:
        assert [scene.read("guest", path) for path in ("/a/$second", "/v1/threads/$second")] == [410, 410]
    # The author's deletion has kept the comments, and the mention of Bob has followed his change of name.
    thread = seen["guest", "/v1/threads/$post"]
    assert thread["article"]["is_emptied"]
    assert [comment["writer_name"] for comment in thread["comments"]] == [None, "$ann", "$robert", "$robert"]
    assert '<a class="mention" href="/u/$robert">@$bob</a>' in thread["comments"][1]["content_html"]


def test_a_new_password_ends_the_old_one_and_the_refresh_tokens_either_way(scenes):
    change = Step("dan", "/settings/password", "PUT accounts/me/password", {"password": PASSWORD, "new_password": NEW_PASSWORD})
    for scene in scenes:
        guest, name = scene.people["guest"], f"dan{secrets.token_hex(4)}"
        _, scene.people["dan"] = join(guest.connections, name)
        tokens = guest.call("web", "POST", "tokens", {"name": name, "password": PASSWORD, "stay_logged_in": True}).json()
        scene.take(change)
        assert guest.call("web", "POST", "tokens/refresh", {"refresh_token": tokens["refresh_token"]}).status == 401
        assert guest.call("web", "POST", "tokens", {"name": name, "password": PASSWORD}).status == 401
        assert guest.call("web", "POST", "tokens", {"name": name, "password": NEW_PASSWORD}).status == 201
