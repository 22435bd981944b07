"""Browser test of searching for a comment: by keyboard on a wide screen, and on a phone without JavaScript.

`board` calls the site's REST API: `post()` writes a post, `call()` sends any request, and `made()` also asserts success.

Korean labels: 검색 (search), 게시판 (board).
"""

import secrets

import pytest
from browser.conftest import NewVisitor
from playwright.sync_api import expect
from running_board import EmbeddedBoard
from waiting import wait_until

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it


@pytest.mark.parametrize(("script", "width"), [(True, 1280), (False, 360)])
def test_a_comment_is_found_and_opened(visitor: NewVisitor, board: EmbeddedBoard, script: bool, width: int) -> None:
    word, article_id = f"w{secrets.token_hex(6)}", board.post()["id"]
    # "in Seoul": a search for 서울 (Seoul) must find the word with its suffix.
    board.made("comment", "POST", "comments", {"article_id": article_id, "content": f"서울에서 {word}"})
    wait_until(lambda: board.call("search", "GET", "search", q=word).json().get("items"), "the comment in the index")
    user = visitor(script=script, width=width)
    page = user.open("/b/free")
    if script:
        page.keyboard.press("/")
    else:
        page.get_by_role("link", name="검색", exact=True).click()
    expect(page.get_by_role("searchbox")).to_be_focused()
    page.keyboard.type(f"서울 {word}\n")
    expect(page.locator(".found mark")).to_have_text(["서울", word])
    page.get_by_label("게시판").select_option("kafka")
    user.press("검색")
    expect(page.get_by_text("찾은 결과가 없습니다")).to_be_visible()  # "Nothing was found"
    page.go_back()
    page.locator(".found .t a").click()
    expect(page.locator(".thread li:target")).to_contain_text(word)
