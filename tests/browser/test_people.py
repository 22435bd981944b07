"""Browser tests of the main flows (sign up, write, reply, like, edit, delete), with and without JavaScript, at two widths.

Korean labels: 글쓰기 (write a post), 답글 (reply), 등록 (submit), 수정 (edit), 제목 (title), 저장 (save), 삭제 (delete),
내 메뉴 (my menu), 로그아웃 (log out), 로그인 (log in), 닉네임 (user name), 비밀번호 (password), 인용 (quote), 좋아요 (likes),
댓글 (comments). Other Korean strings are typed test data.
"""

import re

import pytest
from browser.conftest import NewVisitor
from playwright.sync_api import expect

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board and fills it


@pytest.mark.parametrize(
    ("script", "width"),
    [pytest.param(True, 360, marks=pytest.mark.ci), (False, 360), pytest.param(True, 1280, marks=pytest.mark.soak)],
)
def test_post_is_written_answered_edited_and_deleted(visitor: NewVisitor, script: bool, width: int) -> None:
    writer, reader = visitor(script=script, width=width), visitor(script=script, width=width)
    writer.sign_up()
    title = f"오프셋은 누구의 것인가 {writer.name}"
    writer.open("/b/free").get_by_role("link", name="글쓰기").click()
    path = writer.send_post(title, "**오프셋(offset)**은 그룹의 것입니다.")
    expect(writer.page.locator("article strong")).to_have_text("오프셋(offset)")

    # Somebody else finds it in the list, and answers.
    reader.join()
    reader.open("/b/free")
    reader.page.get_by_role("link", name=title).click()
    reader.comment(path, "숫자로도 볼 수 있을까요?")
    reader.page.get_by_role("button", name=re.compile("좋아요 0")).click()
    expect(reader.page.get_by_role("button", name=re.compile("좋아요 1"))).to_have_attribute("aria-pressed", "true")

    # The writer sees both, replies, and changes the post.
    writer.open(path)
    expect(writer.page.get_by_role("button", name=re.compile("좋아요 1"))).to_have_attribute("aria-pressed", "false")
    writer.comment_of("숫자로도").get_by_role("link", name="답글").click()
    writer.page.locator("textarea").fill("네, 랙이 6입니다.")
    writer.press("등록")
    expect(writer.comment_of("숫자로도").locator("ol")).to_contain_text("랙이 6")
    writer.choose("수정")
    writer.page.get_by_label("제목").fill(f"{title}, 다시")
    writer.press("저장")
    expect(writer.page.get_by_role("heading", level=1)).to_have_text(f"{title}, 다시")

    # Each name leads to what its person wrote.
    reader.open(path)
    reader.page.locator("article").get_by_role("link", name=writer.name).click()
    expect(reader.page.locator("main").get_by_role("link", name=f"{title}, 다시")).to_be_visible()
    reader.open(f"/u/{reader.name}").locator("main").get_by_role("link", name="댓글").click()
    expect(reader.page.get_by_role("link", name=f"{title}, 다시")).to_be_visible()
    reader.page.get_by_role("link", name="숫자로도").click()
    expect(reader.comment_of("숫자로도")).to_be_in_viewport()

    # Only the writer can edit. After the deletion the page says so, and the reader's comment stays.
    reader.open(path)
    expect(reader.page.locator("article").get_by_role("link", name="수정", include_hidden=True)).to_have_count(0)
    writer.choose("삭제")
    writer.press("삭제")
    reader.open(path)
    expect(reader.page.get_by_role("heading", level=1)).to_have_text("작성자가 삭제한 글")  # "Deleted by its author"
    expect(reader.page.locator("article .prose")).to_be_empty()
    expect(reader.comment_of("숫자로도")).to_be_visible()


@pytest.mark.parametrize("script", [True, False], ids=["script", "no-script"])
def test_login_returns_to_the_page_that_required_it(visitor: NewVisitor, script: bool) -> None:
    user = visitor(script=script)
    name = user.sign_up()
    user.page.get_by_role("button", name="내 메뉴").click()
    user.page.get_by_role("button", name="로그아웃").click()
    user.open("/b/kafka")
    user.page.get_by_role("link", name="로그인").click()
    user.page.get_by_label("닉네임").fill(name)
    user.page.get_by_label("비밀번호").fill("not this one")
    user.press("로그인")
    expect(user.page.get_by_role("alert")).to_contain_text("올바르지 않습니다")  # "is incorrect"
    user.page.get_by_label("비밀번호").fill("correct horse battery staple")
    user.press("로그인")
    expect(user.page).to_have_url(re.compile("/b/kafka$"))
    user.page.get_by_role("button", name="내 메뉴").click()
    expect(user.page.get_by_text(name)).to_be_visible()


@pytest.mark.parametrize("script", [True, False], ids=["script", "no-script"])
def test_one_click_quotes_a_comment(visitor, script):
    user = visitor(script=script, width=360)
    name = user.join()
    user.comment(user.write(f"글 {name}"), "아이젠을 꼭 챙기세요")
    user.comment_of("아이젠").get_by_role("link", name="인용").click()
    box = user.page.locator("textarea")
    expect(box).to_have_value(re.compile(rf"^> \[{name}\]\(/c/\d+\)\n> 아이젠을 꼭 챙기세요\n\n$"))
    box.fill(f"{box.input_value()}네")
    user.press("등록")
    expect(user.page.locator(".thread ol blockquote")).to_have_text(f"{name} 아이젠을 꼭 챙기세요")
    if script:
        # With the first three characters selected, only those are quoted.
        user.page.locator(".thread .prose p").first.evaluate(
            "p => getSelection().setBaseAndExtent(p.firstChild, 0, p.firstChild, 3)"
        )
        user.page.locator(".thread").get_by_role("link", name="인용").first.click()
        expect(box).to_have_value(re.compile(r"\)\n> 아이젠\n\n$"))
        # Of a selection from the post into a comment, each link quotes only the part in its own text.
        user.page.locator(".thread .prose p").first.evaluate(
            "p => getSelection().setBaseAndExtent(p.firstChild, 8, document.querySelector('h1'), 0)"
        )
        user.page.locator(".thread").get_by_role("link", name="인용").first.click()
        expect(box).to_have_value(re.compile(r"\)\n> 아이젠을 꼭 챙\n\n$"))
        user.page.locator("article").get_by_role("link", name="인용").click()
        expect(box).to_have_value(re.compile(rf"> \[{name}\]\(/a/\d+\)\n> .+\n\n$"))


def test_a_long_quotation_unfolds_without_script_and_does_not_shift_a_selection(visitor):
    user = visitor(width=360)
    nested = "".join(f"{'> ' * depth}{depth}번째 질문입니다\n" for depth in range(1, 21))
    path = user.write(f"글 {user.join()}")
    user.page.get_by_label("댓글 쓰기").fill(f"{nested}\n아이젠을 꼭 챙기세요")
    user.press("등록")
    user.page.locator(".thread .prose > p").evaluate("p => getSelection().setBaseAndExtent(p.firstChild, 0, p.firstChild, 3)")
    user.page.locator(".thread").get_by_role("link", name="인용").click()
    expect(user.page.locator("textarea")).to_have_value(re.compile(r"\)\n> 아이젠\n\n$"))

    page = visitor(script=False, width=360).open(path)
    deepest = page.get_by_text("20번째 질문입니다")
    expect(deepest).to_be_hidden()
    page.locator(".quotation > summary").press("Enter")
    expect(deepest).to_be_visible()
    assert deepest.bounding_box()["width"] > 150
