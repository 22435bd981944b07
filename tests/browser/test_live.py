"""Browser tests of live updates: an open page shows new counts, comments, posts and broker states without a reload.

Updates arrive as server-sent events; `rest()` and `listen()` are the page's own functions that close and open that stream.
`board.stopped(name)` pauses a process of the site.

Korean labels: 댓글 쓰기 (write a comment), 등록 (submit), 답글 (reply), 내용 (content), 저장 (save), 삭제 (delete), 수정 (edit),
수정됨 (edited), 좋아요 (likes), 댓글 (comments), 새 글 N개 보기 (show N new posts). Other Korean strings are typed test data.
"""

import re

import pytest
from browser.conftest import NewVisitor
from browser.visitor import Visitor
from playwright.sync_api import Page, expect
from running_board import EmbeddedBoard

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it
STREAM = "**/live?*"


def watching(user: Visitor, path: str) -> Page:
    """Open a page and wait until its event stream is connected."""
    page = user.open(path)
    expect(page.locator(".brokers i")).to_have_count(3)  # The header's three broker lights come from the stream.
    return page


def test_counts_update_in_another_browser(visitor: NewVisitor) -> None:
    writer, reader = visitor(), visitor()
    writer.join()
    title = f"글 {writer.name}"
    path = writer.write(title)
    row = watching(reader, "/b/free").locator(".posts li", has_text=title)
    expect(row.locator(".likes")).to_contain_text("0")
    writer.open(path).get_by_role("button", name=re.compile("좋아요 0")).click()
    expect(row.locator(".likes")).to_contain_text("1")
    expect(row.locator(".n")).to_be_hidden()  # The comment count, which is hidden at 0.
    writer.comment(path, "첫 댓글")
    expect(row.locator(".n")).to_contain_text("1")


@pytest.mark.ci
def test_new_comment_appears_without_disturbing_the_readers_input(visitor: NewVisitor) -> None:
    writer, reader = visitor(), visitor()
    writer.join()
    path = writer.write(f"글 {writer.name}")
    writer.comment(path, "먼저")
    writer.page.get_by_label("댓글 쓰기").fill("- 하나\n- 둘")
    writer.press("등록")
    writer.comment_of("하나").wait_for()
    reader.join()
    page = watching(reader, path)
    reader.comment_of("먼저").get_by_role("link", name="답글").click()
    page.get_by_label(re.compile("답글")).fill("아직 쓰는 중")
    writer.comment(path, "나중")
    expect(reader.comment_of("나중")).to_be_visible()
    expect(page.get_by_role("heading", name="댓글 3", level=2)).to_be_visible()
    expect(page.locator(".thread .prose li")).to_have_text(["하나", "둘"])
    writer.comment_of("먼저").get_by_role("link", name="답글").click()
    writer.page.get_by_label(re.compile("답글")).fill("아래에")
    writer.press("등록")
    expect(reader.comment_of("먼저").locator("li")).to_contain_text("아래에")
    expect(page.get_by_label(re.compile("답글"))).to_have_value("아직 쓰는 중")


def test_open_post_shows_its_edit_and_deletion(visitor: NewVisitor) -> None:
    writer, reader, guest = visitor(), visitor(), visitor()
    writer.join()
    title = f"글 {writer.name}"
    path = writer.write(title)
    page, row = watching(reader, path), watching(guest, "/b/free").locator(".posts li", has_text=title)
    writer.open(f"{path}/edit").get_by_label("내용").fill("고친 본문입니다.")
    writer.press("저장")
    expect(page.locator("article .prose")).to_have_text("고친 본문입니다.")
    writer.open(f"{path}/delete")
    writer.press("삭제")
    expect(page.get_by_role("status")).to_have_text("삭제된 글입니다")  # "This post was deleted"
    expect(page.locator("body")).not_to_contain_text("고친 본문입니다.")
    expect(row).to_have_count(0)
    # The page polls the post's event trace while a group has not committed, which may last until after the deletion.
    assert page.locator("[data-way]").evaluate("async box => (await fetch(box.dataset.way)).status") == 204


def test_open_comment_shows_its_edit_and_deletion(visitor: NewVisitor) -> None:
    writer, reader = visitor(), visitor()
    writer.join()
    path = writer.write(f"글 {writer.name}")
    writer.comment(path, "먼저")
    writer.comment_of("먼저").get_by_role("link", name="답글").click()
    writer.page.get_by_label(re.compile("답글")).fill("답")
    writer.press("등록")
    page = watching(reader, path)
    writer.choose("수정", comment="먼저")
    writer.page.get_by_label("내용").fill("고친 댓글")
    writer.press("저장")
    expect(page.locator(".thread .prose")).to_have_text(["고친 댓글", "답"])
    expect(reader.comment_of("고친 댓글").first).to_contain_text("수정됨")
    writer.choose("삭제", comment="고친 댓글")
    writer.press("삭제")
    expect(page.get_by_text("삭제된 댓글입니다.")).to_be_visible()  # "This comment was deleted."
    expect(page.locator(".thread .prose")).to_have_text(["답"])


def test_new_posts_are_announced_without_moving_the_list(visitor: NewVisitor) -> None:
    writer, reader = visitor(), visitor()
    writer.join()
    page = watching(reader, "/b/free")
    first = page.locator(".posts li").first
    before = first.bounding_box()
    title = f"새 글 {writer.name}"
    writer.write(f"딴 게시판 {writer.name}", board="kafka")  # A post on another board is not announced.
    writer.write(title)
    news = page.get_by_role("link", name="새 글 1개 보기")
    expect(news).to_be_visible()
    assert first.bounding_box() == before
    news.click()
    expect(page.locator(".posts li").first).to_contain_text(title)
    expect(page.get_by_role("link", name="보기")).to_have_count(0)


def test_page_catches_up_after_its_stream_reconnects(visitor: NewVisitor) -> None:
    writer, reader = visitor(), visitor()
    writer.join()
    path = writer.write(f"글 {writer.name}")
    page = watching(reader, path)
    page.evaluate("rest()")
    writer.open(path).get_by_role("button", name=re.compile("좋아요 0")).click()
    writer.comment(path, "그사이")
    page.evaluate("listen()")
    expect(page.get_by_role("link", name="좋아요 1")).to_be_visible()
    expect(reader.comment_of("그사이")).to_be_visible()


def test_page_retries_a_refresh_that_failed_with_503(visitor: NewVisitor) -> None:
    writer, reader = visitor(), visitor()
    writer.join()
    path = writer.write(f"글 {writer.name}")
    page = watching(reader, path)
    page.route(f"**{path}", lambda route: route.fulfill(status=503), times=1)
    writer.comment(path, "그래도")
    expect(reader.comment_of("그래도")).to_be_visible()


def test_all_windows_of_a_browser_share_one_stream(visitor: NewVisitor) -> None:
    """A browser opens at most six connections to one server."""
    writer, reader = visitor(), visitor()
    writer.join()
    pages = [reader.page.context.new_page() for _ in range(8)]
    for page in pages:
        page.goto("/b/free")
        expect(page.locator(".brokers i")).to_have_count(3)
    writer.write(f"하나 {writer.name}")
    for page in pages:
        expect(page.get_by_role("link", name="새 글 1개 보기")).to_be_visible()
    # The window that owns the stream hands it over when it closes.
    for page in pages[:7]:
        page.close()
    writer.write(f"둘 {writer.name}")
    expect(pages[7].get_by_role("link", name="새 글 2개 보기")).to_be_visible()


def test_hidden_page_closes_its_stream(visitor: NewVisitor) -> None:
    page = watching(visitor(), "/b/free")
    hide = "hidden => { Object.defineProperty(document, 'hidden', { value: hidden, configurable: true });"
    hide += " document.dispatchEvent(new Event('visibilitychange')); return stream === null }"
    assert page.evaluate(hide, True)
    with page.expect_request(STREAM):
        assert not page.evaluate(hide, False)


def test_header_marks_a_broker_that_is_down(visitor: NewVisitor, board: EmbeddedBoard) -> None:
    page = watching(visitor(), "/")
    expect(page.get_by_role("img", name="작동 중인 브로커: 3/3")).to_be_visible()  # "Brokers running: 3/3"
    with board.stopped(board.broker_names()[1]):
        # The controller waits for its session to expire.
        expect(page.get_by_role("img", name="작동 중인 브로커: 2/3")).to_be_visible(timeout=60_000)
        part = page.locator(".brokers i").nth(1)
        expect(part).to_have_class("off")
        expect(part).to_have_css("border-top-style", "dotted")
        expect(page.locator(".brokers i").last).to_have_css("border-top-style", "solid")
    expect(page.get_by_role("img", name="작동 중인 브로커: 3/3")).to_be_visible()
