"""Browser tests of the rule that an open page keeps no text that was edited, deleted, hidden or made private.

`Scene` is a saved post with a poll and a comment, written through the REST API. The pages are in English.
"""

import re
import secrets
from collections.abc import Iterator
from typing import Any

import pytest
from browser.conftest import NewVisitor
from browser.visitor import PASSWORD, Visitor
from playwright.sync_api import Page, expect
from running_board import EmbeddedBoard
from waiting import wait_until

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it
HIDE = """hidden => {
    Object.defineProperty(document, "hidden", { value: hidden, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"));
}"""


class Scene:
    def __init__(self, board: EmbeddedBoard, author: Visitor, commenter: Visitor) -> None:
        self.board, self.author, self.commenter = board, author, commenter
        self.title, self.text, self.answer = (f"{name}{secrets.token_hex(4)}" for name in ("title", "text", "answer"))
        self.tokens = {"staff": board.staff_token(), "author": self._join(author), "commenter": self._join(commenter)}
        self.board_id = self.add_board()
        poll = {"question": "Which day?", "options": ["Monday", "Friday"], "multiple": False, "names_shown": False}
        body = {"board_id": self.board_id, "title": self.title, "content": self.text, "poll": poll}
        self.id = self.call("author", "POST", "articles", body)["id"]
        self.comment_id = self.call("commenter", "POST", "comments", {"article_id": self.id, "content": self.answer})["id"]
        self.call("author", "PUT", f"saved/{self.id}")

    def _join(self, visitor: Visitor) -> str:
        response = visitor.page.request.post("/v1/tokens", data={"name": visitor.join(), "password": PASSWORD})
        return str(response.json()["token"])

    def call(self, who: str, method: str, path: str, body: dict[str, Any] | None = None) -> Any:
        headers = {"Authorization": f"Bearer {self.tokens[who]}"}
        response = self.author.page.request.fetch(f"/v1/{path}", method=method, data=body, headers=headers)
        assert response.ok, response.text()
        return response.json() if response.body() else None

    def add_board(self, reading: str = "everybody") -> str:
        slug = f"b{secrets.token_hex(4)}"
        body = {"slug": slug, "name_ko": slug, "name_en": slug, "reading": reading, "listed": False}
        return str(self.call("staff", "POST", "boards", body)["id"])

    def make_popular(self) -> None:
        """Give it more likes than the sample's posts have."""
        for fan in range(100, 140):
            self.board.like(self.id, fan)

    def tab(self, visitor: Visitor, path: str, shows: str) -> Page:
        """Open a page in a tab of its own, once it shows this text, and wait for its stream."""
        page = visitor.page.context.new_page()
        page.on("pageerror", lambda error: visitor.complaints.append(str(error)))
        wait_until(lambda: page.goto(path) and shows in page.locator("body").inner_text(), f"{shows} on {path}")
        expect(page.locator(".brokers i")).to_have_count(3)
        return page

    def tabs_with_title(self) -> list[Page]:
        of_people = f"/u/{self.author.name}", f"/u/{self.commenter.name}/comments"
        paths = "/", "/?sort=active", f"/a/{self.id}", "/saved", f"/search?q={self.text}", "/notifications", *of_people
        return [self.tab(self.author, path, self.title) for path in paths]


@pytest.fixture
def scene(board: EmbeddedBoard, visitor: NewVisitor) -> Scene:
    return Scene(board, visitor(language="en"), visitor(language="en"))


def expect_gone(pages: list[Page], text: str) -> None:
    for page in pages:
        expect(page.locator("body")).not_to_contain_text(text)
        expect(page).not_to_have_title(re.compile(text))


def test_open_pages_follow_a_post_until_it_leaves_the_lists(scene: Scene) -> None:
    home, post = (scene.tab(scene.commenter, path, scene.title) for path in ("/", f"/a/{scene.id}"))
    post.get_by_label("Your comment").fill("still typing")
    scene.call("author", "PATCH", f"articles/{scene.id}", {"title": f"new {scene.id}"})
    expect(post).to_have_title(re.compile(f"new {scene.id}"))
    expect_gone([home, post], scene.title)
    scene.call("author", "DELETE", f"articles/{scene.id}/text")
    row = home.locator(f'.posts [data-article="{scene.id}"]')
    expect(row).to_contain_text("Post deleted by its author")
    expect(post.locator("article").locator(".poll, .quote")).to_have_count(0)
    expect_gone([post], scene.text)
    scene.call("commenter", "DELETE", f"comments/{scene.comment_id}")
    expect(row).to_have_count(0)
    expect(post.get_by_label("Your comment")).to_have_value("still typing")


@pytest.mark.parametrize("change", ["edit", "empty", "hide", "delete"])
def test_no_open_page_keeps_the_title(scene: Scene, change: str) -> None:
    pages = [*scene.tabs_with_title(), scene.tab(scene.commenter, f"/a/{scene.id}", scene.title)]
    if change == "hide":  # Its author may still read it.
        pages = [page for page in pages[:-1] if not re.search(r"/a/|/u/[^/]+$", page.url)] + pages[-1:]
    who, method, route, body = {
        "edit": ("author", "PATCH", "", {"title": "Another title"}),
        "empty": ("author", "DELETE", "/text", None),
        "hide": ("staff", "PUT", "/hidden", {"reason": "Off topic"}),
        "delete": ("staff", "DELETE", "", None),
    }[change]
    scene.call(who, method, f"articles/{scene.id}{route}", body)
    expect_gone(pages, scene.title)


@pytest.mark.parametrize("change", ["edit", "hide", "delete"])
def test_no_open_page_keeps_a_comment(scene: Scene, change: str) -> None:
    paths = f"/a/{scene.id}", f"/c/{scene.comment_id}/reply", f"/u/{scene.commenter.name}/comments", "/notifications"
    pages = [scene.tab(scene.author, path, scene.answer) for path in paths]
    found = scene.tab(scene.author, f"/search?q={scene.answer}", scene.title)
    pages[0].locator("a.reply").click()
    for page in pages[:2]:
        page.locator("textarea").fill("my reply")
    who, method, route, body = {
        "edit": ("commenter", "PATCH", "", {"content": "Another answer"}),
        "hide": ("staff", "PUT", "/hidden", {"reason": "Off topic"}),
        "delete": ("commenter", "DELETE", "", None),
    }[change]
    scene.call(who, method, f"comments/{scene.comment_id}{route}", body)
    expect_gone(pages, scene.answer)
    expect(found.locator("main .empty")).to_be_visible()
    for page in pages[:2]:
        expect(page.locator("textarea")).to_have_value("my reply")


def test_popular_lists_follow_counts_and_titles_although_popular_lags(scene: Scene) -> None:
    scene.make_popular()
    ranking, home = (scene.tab(scene.commenter, path, scene.title) for path in ("/popular", "/"))
    wait_until(lambda: home.reload() and scene.title in home.locator(".ranks").inner_text(), "the post in the popular box")
    scene.call("commenter", "PUT", f"articles/{scene.id}/likes/me")
    expect(ranking.locator(f'[data-article="{scene.id}"] [data-count=like_count]')).to_have_text("41")
    with scene.board.stopped("popular worker"), ranking.expect_response("**/popular"):
        scene.call("author", "PATCH", f"articles/{scene.id}", {"title": "A better title"})
    expect(ranking.locator(".ranked")).to_contain_text("A better title")
    expect(home.locator(".ranks")).to_contain_text("A better title")
    scene.call("staff", "DELETE", f"articles/{scene.id}")
    expect_gone([ranking, home], "A better title")


def test_an_open_ranking_follows_the_points_and_keeps_an_unfolded_explanation(scene: Scene) -> None:
    scene.make_popular()
    points = scene.tab(scene.commenter, "/popular", scene.title).locator(f'[data-article="{scene.id}"] .points')
    expect(points).to_contain_text("122")
    points.locator("summary").click()
    scene.call("commenter", "PUT", f"articles/{scene.id}/likes/me")
    expect(points).to_contain_text("125")
    expect(points).to_have_attribute("open", "")
    scene.call("staff", "DELETE", f"articles/{scene.id}")


def test_an_edit_keeps_the_choice_in_a_poll_and_leaves_no_old_text_in_the_head(scene: Scene) -> None:
    page = scene.tab(scene.commenter, f"/a/{scene.id}", scene.title)
    page.get_by_label("Friday").check()
    scene.call("author", "PATCH", f"articles/{scene.id}", {"content": "Another text"})
    expect_gone([page], scene.text)
    expect(page.get_by_label("Friday")).to_be_checked()
    assert scene.text not in page.content()


def test_a_restored_post_returns_to_the_lists_that_showed_it(scene: Scene) -> None:
    pages = [scene.tab(scene.commenter, path, scene.title) for path in ("/", f"/u/{scene.author.name}")]
    scene.call("staff", "PUT", f"articles/{scene.id}/hidden", {"reason": "Off topic"})
    expect_gone(pages, scene.title)
    scene.call("staff", "DELETE", f"articles/{scene.id}/hidden")
    for page in pages:
        expect(page.locator(".posts")).to_contain_text(scene.title)


def test_a_hidden_post_returns_to_its_open_page_when_it_is_restored(scene: Scene) -> None:
    page = scene.tab(scene.commenter, f"/a/{scene.id}", scene.answer)
    scene.call("staff", "PUT", f"articles/{scene.id}/hidden", {"reason": "Off topic"})
    expect(page.get_by_role("status")).to_have_text("This post was hidden by a moderator.")
    for text in (scene.title, scene.text, scene.answer, "Which day"):
        expect_gone([page], text)
    scene.call("staff", "DELETE", f"articles/{scene.id}/hidden")
    expect(page.get_by_text(scene.answer)).to_be_visible()
    expect(page.get_by_role("status")).to_have_count(0)
    page.evaluate("window.isSamePage = true")
    page.get_by_role("button", name="Likes 0").click()
    expect(page.get_by_role("button", name="Likes 1")).to_have_attribute("aria-pressed", "true")
    assert page.evaluate("window.isSamePage")


@pytest.fixture
def private_board_id(scene: Scene) -> Iterator[str]:
    board_id = scene.add_board("staff")
    yield board_id
    for changed_id in (board_id, scene.board_id):  # Other tests share the site, and need it to be public.
        scene.call("staff", "PATCH", f"boards/{changed_id}", {"reading": "everybody"})


@pytest.mark.parametrize("change", ["move", "close the board"])
def test_no_open_page_keeps_a_post_that_has_become_private(scene: Scene, private_board_id: str, change: str) -> None:
    pages = [scene.tab(scene.commenter, path, scene.title) for path in ("/", f"/a/{scene.id}", f"/search?q={scene.text}")]
    unseen = scene.tab(scene.author, "/saved", scene.title)
    unseen.evaluate(HIDE, True)
    if change == "move":
        scene.call("staff", "PUT", f"articles/{scene.id}/board", {"board_id": private_board_id})
    else:
        scene.call("staff", "PATCH", f"boards/{scene.board_id}", {"reading": "staff"})
    expect_gone(pages, scene.title)
    expect_gone(pages[1:2], scene.answer)
    unseen.evaluate(HIDE, False)
    expect_gone([unseen], scene.title)


def test_a_guests_page_loses_its_texts_when_the_site_closes(scene: Scene, visitor: NewVisitor) -> None:
    page = scene.tab(visitor(language="en"), f"/a/{scene.id}", scene.title)
    headers = {"Authorization": f"Bearer {scene.tokens['staff']}"}
    scene.board.made("article", "PUT", "reading", {"site": "members"}, headers=headers)
    try:
        expect_gone([page], scene.title)
        # Neither this page nor a new one asks for the stream, which is refused.
        assert page.evaluate("(listen(), stream)") is None
        page.reload()
        assert page.evaluate("(listen(), stream)") is None
    finally:
        scene.board.made("article", "PUT", "reading", {"site": "everybody"}, headers=headers)


def test_a_hidden_tab_catches_up_with_an_edit_and_its_list_does_not_move(scene: Scene) -> None:
    page, seen = scene.tab(scene.commenter, "/", scene.title), scene.tab(scene.author, "/", scene.title)
    page.evaluate(HIDE, True)
    scene.call("author", "POST", "articles", {"board_id": scene.board_id, "title": "A newer post", "content": "Text"})
    scene.call("author", "PATCH", f"articles/{scene.id}", {"title": "Another title"})
    expect_gone([seen], scene.title)
    assert scene.title in page.locator("main").inner_text()
    page.evaluate(HIDE, False)
    expect(page.locator(".posts > li:not(.pinned)").first).to_contain_text("Another title")
    expect(page.get_by_role("link", name="Show new posts (1)")).to_be_visible()
