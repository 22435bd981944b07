"""Photos in a browser, on a phone's screen: chosen, pasted, dropped, and sent with a plain form."""

from pathlib import Path

import pytest
import requests
from browser.conftest import NewVisitor
from browser.visitor import Visitor
from photos import opened, photo, shows_scene
from playwright.sync_api import FilePayload, Route, expect
from running_board import ANSWER_TIMEOUT_SECONDS, EmbeddedBoard

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board
# Not "free": other tests weigh the page of its newest post, which must be text.
BOARD = "show"
# With a film behind it, as phones write them: more than any other request may have.
PHOTO = FilePayload(name="IMG_1.jpg", mimeType="image/jpeg", buffer=photo((2000, 1000)) + bytes(2 << 20))
GIVE = """(field, [kind, bytes]) => {
  const data = new DataTransfer();
  data.items.add(new File([new Uint8Array(bytes)], "image.png"));
  const options = { bubbles: true, cancelable: true, clipboardData: data, dataTransfer: data };
  field.dispatchEvent(kind === "paste" ? new ClipboardEvent(kind, options) : new DragEvent(kind, options));
}"""


def shown(one: Visitor, board: EmbeddedBoard, alt: str) -> None:
    """Within the screen, in its shape, and upright for guests as well."""
    picture = one.page.get_by_role("img", name=alt)
    expect(picture).to_have_js_property("naturalWidth", 1344)
    box = picture.bounding_box()
    assert box is not None and box["x"] + box["width"] <= 360 and round(box["width"] / box["height"], 1) == 2
    image = opened(requests.get(f"{board.urls['web']}{picture.get_attribute('src')}", timeout=ANSWER_TIMEOUT_SECONDS).content)
    assert shows_scene(image) and not image.getexif()


def test_a_photo_is_chosen_pasted_and_dropped(visitor: NewVisitor, board: EmbeddedBoard) -> None:
    one = visitor(width=360)
    one.sign_up()
    one.write("산에 다녀왔습니다", board=BOARD)
    page, text = one.page, one.page.get_by_label("댓글 쓰기")
    text.fill("저도요")
    with page.expect_file_chooser() as chooser:
        one.press("사진")
    chooser.value.set_files(PHOTO)
    page.get_by_label("사진 설명").fill("남산")
    assert text.input_value().startswith("저도요\n![남산](/pictures/")

    # Who posts while pictures are on their way does not lose them.
    held: list[Route] = []
    page.route("**/pictures", lambda route: held.append(route), times=1)  # noqa: PLW0108 - Playwright inspects it
    with page.expect_request("**/pictures"):
        for kind in ("paste", "drop"):
            text.evaluate(GIVE, [kind, list(photo())])
    one.press("등록")
    held[0].continue_()
    expect(one.comment_of("저도요").get_by_role("img")).to_have_count(3)
    shown(one, board, "남산")

    text.fill("남는 글")
    text.evaluate(GIVE, ["paste", list(b"<svg/>")])
    expect(page.locator(".attach .wrong")).to_contain_text("image.png: 게시판에 올릴 수 있는 사진이 아닙니다.")
    expect(text).to_have_value("남는 글")
    assert ["400" in line for line in one.complaints] == [True]
    one.complaints.clear()
    assert "/PIL/" not in Path(f"/proc/{board.pid('web')}/maps").read_text("utf-8")


def test_without_javascript_a_file_that_is_too_large_costs_no_text(
    visitor: NewVisitor, board: EmbeddedBoard, tmp_path: Path
) -> None:
    one = visitor(script=False, width=360)
    one.sign_up()
    with (tmp_path / "film.jpg").open("wb") as film:
        film.truncate(110 * 10**6)
    page = one.open(f"/b/{BOARD}/new")
    page.get_by_label("제목").fill("사진 한 장")
    page.get_by_label("내용").fill("남는 글")
    page.get_by_label("사진 넣기").set_input_files(tmp_path / "film.jpg")
    one.press("등록")
    expect(page.locator(".wrong.strip")).to_contain_text("100 MB까지")
    expect(page.get_by_label("내용")).to_have_value("남는 글")
    page.get_by_label("사진 넣기").set_input_files(PHOTO)
    page.get_by_label("사진 설명").fill("남산")
    one.press("등록")
    shown(one, board, "남산")
