"""Browser tests of drafts and editor warnings on a site whose boards have different audiences (public, members, staff).

The editor saves drafts in localStorage; `saveAll()` is the page's own function for that. A board's audience (`reading`) is who
may read it, and a draft must never be published to more readers by accident.

The `board` fixture is the whole running site, not a forum section: `made(service, method, path, body)` calls its REST API, and
`must(...)` runs a `./board` command.

Korean labels: 제목 (title), 등록 (submit), 불러오기 (restore the draft), 내용 (content), 미리보기 (preview).
"""

import json
import re
import secrets
from collections.abc import Iterator
from dataclasses import dataclass, field

import pytest
from browser.conftest import NewVisitor
from browser.visitor import PASSWORD, Visitor
from playwright.sync_api import FilePayload, Locator, Page, expect
from running_board import EmbeddedBoard
from waiting import wait_until

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it


@dataclass
class Club:
    """Creates boards and staff accounts. `lounge` is the slug of a board for members, and `committee` of one for staff."""

    board: EmbeddedBoard
    headers: dict[str, str]
    lounge: str = ""
    committee: str = ""
    names: dict[str, str] = field(default_factory=dict)  # Role -> the name of its staff account.

    def add(self, name: str, reading: str) -> str:
        """Create a board with this audience, and return its slug."""
        body = {"slug": f"{name}-{secrets.token_hex(3)}", "name_ko": name, "name_en": name, "reading": reading}
        return str(self.board.made("article", "POST", "boards", body, headers=self.headers)["slug"])

    def change(self, slug: str, **fields: str | bool) -> None:
        boards = self.board.made("article", "GET", "boards", headers=self.headers)["items"]
        board_id = next(board["id"] for board in boards if board["slug"] == slug)
        self.board.made("article", "PATCH", f"boards/{board_id}", fields, headers=self.headers)

    def staff(self, visitor: Visitor, role: str = "writer") -> Visitor:
        """Log in as a member of staff. Tests can share these accounts, because each browser profile has its own drafts."""
        if role not in self.names:
            self.names[role] = f"{role}{secrets.token_hex(4)}"
            assert visitor.page.request.post("/v1/accounts", data={"name": self.names[role], "password": PASSWORD}).ok
            self.board.must("staff", self.names[role])
        visitor.log_in(self.names[role], PASSWORD)
        wait_until(lambda: self.committee in visitor.open("/").content(), "the new boards in the menu")
        return visitor


@pytest.fixture(scope="module")
def club(board: EmbeddedBoard) -> Iterator[Club]:
    club = Club(board, {"Authorization": f"Bearer {board.staff_token()}"})
    club.lounge, club.committee = club.add("lounge", "members"), club.add("committee", "staff")
    yield club
    # Other tests share the site. While any board is private, guests cannot open the Kafka console, so make these public.
    for slug in (club.lounge, club.committee):
        club.change(slug, reading="everybody", listed=False)


def button(page: Page, name: str) -> Locator:
    return page.locator("main").get_by_role("button", name=name, exact=True)


def new_tab(writer: Visitor, path: str) -> Page:
    """Open a path in another tab of the same browser. Its JavaScript errors (`complaints`) fail the test too."""
    page = writer.page.context.new_page()
    page.on("pageerror", lambda error: writer.complaints.append(str(error)))
    page.goto(path)
    return page


def type_draft(page: Page, text: str) -> Page:
    """Type a text, and wait until it is saved."""
    page.locator("textarea[name=content]").fill(text)
    page.evaluate("saveAll()")
    return page


def expect_form(page: Page, slug: str, text: str) -> None:
    """Assert the form's text and its selected board. An empty slug means that no board is selected."""
    expect(page.locator("textarea[name=content]")).to_have_value(text)
    expect(page.get_by_role("combobox")).to_have_value(slug)


def stored_texts(page: Page) -> list[str]:
    return sorted(json.loads(draft)["texts"]["content"] for draft in page.evaluate("Object.values(localStorage)"))


def test_each_tab_gets_its_own_draft_back(visitor: NewVisitor, club: Club) -> None:
    writer = club.staff(visitor())
    slugs = {"first": club.committee, "second": club.lounge, "third": club.lounge}
    tabs = {text: type_draft(new_tab(writer, f"/b/{slug}/new"), text) for text, slug in slugs.items()}
    tabs["third"].get_by_role("combobox").select_option(club.committee)
    for text, slug in (slugs | {"third": club.committee}).items():
        tabs[text].reload()
        expect_form(tabs[text], slug, text)

    # A second form in the same tab does not replace the first.
    tabs["first"].goto(f"/b/{club.lounge}/new")
    type_draft(tabs["first"], "fourth").go_back()
    expect_form(tabs["first"], club.committee, "first")

    # A form that comes back with an error keeps its draft, and sending it drops no other.
    page = tabs["second"]
    page.get_by_label("제목").fill("x" * 201)
    button(page, "등록").click()
    expect(page.locator(".wrong")).to_be_visible()
    page.get_by_label("제목").fill("title")
    button(page, "등록").click()
    page.wait_for_url(re.compile(r"/a/\d+$"))
    assert stored_texts(page) == ["first", "fourth", "third"]


def test_a_duplicated_tab_has_a_draft_of_its_own_for_comments_and_edits(visitor: NewVisitor) -> None:
    writer = visitor()
    writer.join()
    post = writer.write("글", board="show")
    for path in (post, f"{post}/edit"):
        original = type_draft(writer.open(path), "original")
        # Like "Duplicate tab", this copies sessionStorage and the state of the history entry.
        with original.expect_popup() as popup:
            original.evaluate("Object.assign(document.createElement('a'), {href: '', target: '_blank', rel: 'opener'}).click()")
        copy = popup.value
        copy.wait_for_load_state()
        copy.evaluate("state => history.replaceState(state, '')", original.evaluate("history.state"))
        copy.reload()
        expect(copy.locator("textarea[name=content]")).to_have_value("original")
        type_draft(copy, "copy")
        for page, text in ((original, "original"), (copy, "copy")):
            page.reload()
            expect(page.locator("textarea[name=content]")).to_have_value(text)
        copy.close()
    assert stored_texts(writer.page) == ["copy", "copy", "original", "original"]


def test_restoring_a_draft_never_selects_a_board_with_more_readers(visitor: NewVisitor, club: Club) -> None:
    writer = club.staff(visitor())
    # Whichever of the two boards the draft is from, the staff's board ends up selected. A notice says if the selection changed.
    for draft_board, form_board in ((club.lounge, club.committee), (club.committee, club.lounge)):
        type_draft(new_tab(writer, f"/b/{draft_board}/new"), "secret").close()
        page = writer.open(f"/b/{form_board}/new")
        writer.press("불러오기")
        expect_form(page, club.committee, "secret")
        expect(page.locator(".draft-notice")).to_be_visible(visible=form_board == club.lounge)
        type_draft(page, "")

    # Drafts in the format of release 0.12: [board, title, content]. The board of one of them no longer exists.
    key = f"draft:{page.locator('html').get_attribute('data-user')}:/new"
    old_drafts = {f"{key} older": ["gone", "t", "homeless"], key: [club.committee, "t", "minutes"]}
    page.evaluate("all => Object.entries(all).forEach(([key, draft]) => localStorage[key] = JSON.stringify(draft))", old_drafts)
    writer.open(f"/b/{club.committee}/new")
    expect(page.locator(".draft")).to_contain_text("committee")
    writer.press("불러오기")
    expect_form(page, club.committee, "minutes")
    type_draft(page, "")
    writer.open("/b/free/new")
    writer.press("불러오기")
    # The draft's board is gone, so no board is selected, and the form cannot be sent until the writer chooses one.
    expect_form(page, "", "homeless")
    assert not page.evaluate("document.querySelector('form.writing').checkValidity()")


def test_draft_warns_when_its_board_has_gained_more_readers(visitor: NewVisitor, club: Club) -> None:
    writer, slug = club.staff(visitor()), club.add("plans", "staff")
    try:
        wait_until(lambda: slug in writer.open("/").content(), "the new board")
        post_tab = type_draft(new_tab(writer, writer.write("plans", board=slug)), "comment")
        form_tab = type_draft(writer.open(f"/b/{slug}/new"), "secret")
    finally:
        club.change(slug, reading="everybody", listed=False)
    # The board is now public. The comment's draft comes back with a warning, and the post's draft without a selected board.
    wait_until(lambda: post_tab.reload() and post_tab.locator("#composer[data-audience=everybody]").count(), "the new audience")
    expect(post_tab.locator(".draft-notice")).to_contain_text("더 많은 사람")  # "more people"
    expect(post_tab.locator("textarea[name=content]")).to_have_value("comment")
    form_tab.reload()
    expect_form(form_tab, "", "secret")


def test_draft_is_not_offered_to_the_next_account_in_the_same_browser(visitor: NewVisitor) -> None:
    first, second = visitor(), visitor()
    first.join()
    second.join()
    page = type_draft(first.open("/b/free/new"), "mine")
    first.open("/b/free")
    first.is_also(second)  # The first browser is now logged in to the second account.
    page.go_back()
    expect(page.locator("header .person")).to_have_text(second.name)
    expect_form(page, "free", "")
    expect(button(page, "불러오기")).to_be_hidden()


def test_writer_is_warned_about_the_audience_while_typing_and_before_publishing(visitor: NewVisitor, club: Club) -> None:
    colleague, writer, member = club.staff(visitor(script=False), "colleague"), club.staff(visitor(width=360)), visitor()
    member.join()
    # Without JavaScript: mentioning a member who cannot read the board gives a warning, and a second submit publishes.
    page = colleague.open(f"/b/{club.committee}/new")
    page.get_by_label("제목").fill("예산")
    page.get_by_label("내용").fill(f"@{member.name}")
    page.locator("[name=files]").set_input_files(FilePayload(name="budget.pdf", mimeType="application/pdf", buffer=b"%PDF"))
    colleague.press("등록")
    expect(page.locator(".warning")).to_contain_text(member.name)
    expect(page.locator(".warnings")).to_be_focused()
    colleague.press("등록")
    link = page.get_by_role("link", name="budget.pdf").get_attribute("href")

    # With JavaScript: the warnings follow the selected board. Members could not open the attachment of the staff's post.
    page = writer.open(f"/b/{club.committee}/new")
    page.get_by_label("제목").fill("예산 공유")
    page.get_by_label("내용").fill(f"@{member.name} [budget.pdf]({link})")
    expect(page.locator(".warnings .warning")).to_contain_text([member.name])
    page.get_by_role("combobox").select_option(club.lounge)
    expect(page.locator(".warnings .warning")).to_contain_text(["budget.pdf"])
    writer.press("등록")
    expect(page.locator(".warnings .wrong")).to_be_in_viewport()
    writer.press("미리보기")
    expect(page.locator("#preview .warning")).to_contain_text("budget.pdf")
    writer.press("등록")
    page.wait_for_url(re.compile(r"/a/\d+$"))
    expect(page.locator("article .warning")).to_contain_text("budget.pdf")
    assert member.page.request.get(str(link)).status == 404 and stored_texts(page) == []
