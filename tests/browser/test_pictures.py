"""Browser tests of picture uploads on a phone: by file chooser, paste, drag and drop, and a plain form.

A test fails if `complaints`, a visitor's browser console errors, is not empty at its end. `photo(size)` is a sideways JPEG with
an EXIF orientation, and `shows_scene()` checks that an image shows it upright. While a picture uploads, the text has the
placeholder [사진 N 올리는 중…] ("uploading picture N").

Korean labels: 댓글 쓰기 (write a comment), 사진 (picture), 사진 설명 (picture description), 등록 (submit), 내용 (content),
제목 (title), 사진 넣기 (add a picture), 파일 (file), 이전 사진 (previous picture).
"""

import re
from pathlib import Path
from urllib.parse import unquote

import psutil
import pytest
import requests
from browser.conftest import NewVisitor
from browser.visitor import Visitor
from photos import opened, photo, shows_scene
from playwright.sync_api import FilePayload, Route, expect
from running_board import ANSWER_TIMEOUT_SECONDS, EmbeddedBoard
from waiting import wait_until

pytestmark = pytest.mark.timeout(600)  # the first test also starts the board
# The board to post on. Other tests measure the download size of the newest post on "free", so that must have no pictures.
BOARD = "show"
# Padded like a phone's motion photo, so that it exceeds the size limit of all other requests.
PHOTO = FilePayload(name="IMG_1.jpg", mimeType="image/jpeg", buffer=photo((2000, 1000)) + bytes(2 << 20))
# Pastes or drops a file with these bytes into a field.
PASTE_OR_DROP = """(field, [kind, bytes]) => {
  const data = new DataTransfer();
  data.items.add(new File([new Uint8Array(bytes)], "image.png"));
  const options = { bubbles: true, cancelable: true, clipboardData: data, dataTransfer: data };
  field.dispatchEvent(kind === "paste" ? new ClipboardEvent(kind, options) : new DragEvent(kind, options));
}"""


def assert_picture_shown(user: Visitor, board: EmbeddedBoard, alt: str, ratio: float = 2) -> None:
    """Assert that the picture fits the screen, has the expected aspect ratio, and is upright for guests too."""
    picture = user.page.get_by_role("img", name=alt)
    expect(picture).to_have_js_property("naturalWidth", 1344)  # The width of the scaled-down version for pages.
    box = picture.bounding_box()
    assert box is not None and box["x"] + box["width"] <= 360 and box["width"] / box["height"] == pytest.approx(ratio, abs=0.05)
    image = opened(requests.get(f"{board.urls['web']}{picture.get_attribute('src')}", timeout=ANSWER_TIMEOUT_SECONDS).content)
    assert shows_scene(image) and not image.getexif()


@pytest.mark.ci
def test_photo_is_uploaded_by_chooser_paste_and_drop(visitor: NewVisitor, board: EmbeddedBoard) -> None:
    user = visitor(width=360)
    user.join()
    user.write("산에 다녀왔습니다", board=BOARD)
    page, text = user.page, user.page.get_by_label("댓글 쓰기")
    text.fill("저도요")
    with page.expect_file_chooser() as chooser:
        user.press("사진")
    chooser.value.set_files(PHOTO)
    page.get_by_label("사진 설명").fill("남산")
    assert text.input_value().startswith("저도요\n![남산](/pictures/")

    # Submitting while uploads are still running must not lose the pictures.
    held_uploads: list[Route] = []
    page.route("**/pictures", lambda route: held_uploads.append(route), times=1)  # noqa: PLW0108 - Playwright inspects it
    with page.expect_request("**/pictures"):
        for kind in ("paste", "drop"):
            text.evaluate(PASTE_OR_DROP, [kind, list(photo())])
    user.press("등록")
    held_uploads[0].continue_()
    expect(user.comment_of("저도요").get_by_role("img")).to_have_count(3)
    expect(user.comment_of("저도요").locator(".gallery img")).to_have_count(3)
    assert_picture_shown(user, board, "남산", ratio=4 / 3)

    # A pasted file that is no picture shows an error, and keeps the text. Its 400 is the only error in the browser's console.
    text.fill("남는 글")
    text.evaluate(PASTE_OR_DROP, ["paste", list(b"<svg/>")])
    # "is not a picture that can be uploaded"
    expect(page.locator(".attach .wrong")).to_contain_text("image.png: 게시판에 올릴 수 있는 사진이 아닙니다.")
    expect(text).to_have_value("남는 글")
    assert ["status of 400" in line for line in user.complaints] == [True]
    user.complaints.clear()
    # No process of web's server loads the image decoder.
    first = psutil.Process(board.pid("web"))
    for process in (first, *(child for child in first.children() if child.cmdline() == first.cmdline())):
        assert "/PIL/" not in Path(f"/proc/{process.pid}/maps").read_text("utf-8")


class SlowUploader:
    """A member who writes a post, and whose uploads wait until the test lets each one go on."""

    def __init__(self, user: Visitor) -> None:
        user.join()
        self.page = user.open(f"/b/{BOARD}/new")
        self.text, self.status = self.page.get_by_label("내용"), self.page.locator(".attach [aria-live=polite]")
        self._held: list[Route] = []
        self.page.route("**/pictures", lambda route: self._held.append(route))  # noqa: PLW0108 - Playwright inspects it
        self.page.get_by_label("제목").fill("산행")

    def choose(self, *widths: int) -> None:
        """Select one picture of each width, all 50 pixels high, in the file chooser."""
        with self.page.expect_file_chooser() as chooser:
            self.page.get_by_role("button", name="사진", exact=True).click()
        chooser.value.set_files(
            [FilePayload(name=f"{width}.jpg", mimeType="image/jpeg", buffer=photo((width, 50))) for width in widths]
        )

    def next_upload(self) -> Route:
        """Wait for the next held request, which the test then continues or answers."""
        # Playwright runs the route's handler only during one of its own calls, so each poll calls `title()`.
        wait_until(lambda: self.page.title() and self._held, "an upload")
        return self._held.pop(0)

    def expect(self, text: str) -> None:
        """Assert the editor's text. `<60>` stands for the Markdown of the picture of that width."""
        # Escape the text, write its line breaks as \n, and turn each <WIDTH> into a pattern for
        # ![사진](/pictures/ID-WIDTHx50.jpg).
        pattern = re.sub(r"<(\d+)>", r"!\\[사진\\]\\(/pictures/\\w+-\1x50\\.jpg\\)", re.escape(text).replace("\\\n", r"\n"))
        expect(self.text).to_have_value(re.compile(f"^{pattern}$"))


def test_pictures_are_inserted_at_the_original_caret_while_typing_continues(visitor: NewVisitor) -> None:
    user = visitor()
    uploader = SlowUploader(user)
    page, keys = uploader.page, uploader.page.keyboard
    uploader.text.fill("Top.End.")
    for _ in "End.":
        keys.press("ArrowLeft")
    uploader.choose(60, 70, 80)
    uploader.expect("Top.\n[사진 1 올리는 중…]\n[사진 2 올리는 중…]\n[사진 3 올리는 중…]\nEnd.")
    keys.type("Afterwards ever")
    uploader.next_upload().continue_()
    expect(uploader.status).to_have_text("사진 3장 중 2번째를 올리는 중…")  # "Uploading picture 2 of 3"
    keys.type("ybody ")

    # The second upload ends while the input method (IME) composes a Korean syllable. Its placeholder must stay until the
    # composition ends, and replacing it must not disturb the next syllable, which follows without a pause.
    ime = page.context.new_cdp_session(page)

    def compose(syllable: str) -> None:
        ime.send("Input.imeSetComposition", {"text": syllable, "selectionStart": 1, "selectionEnd": 1})

    compose("하")
    uploader.next_upload().continue_()
    expect(uploader.status).to_have_text("사진 3장 중 3번째를 올리는 중…")
    uploader.expect("Top.\n<60>\n[사진 2 올리는 중…]\n[사진 3 올리는 중…]\nAfterwards everybody 하End.")
    ime.send("Input.insertText", {"text": "하"})
    for syllable in ("ㅅ", "사", "산"):
        compose(syllable)
    ime.send("Input.insertText", {"text": "산"})
    uploader.expect("Top.\n<60>\n<70>\n[사진 3 올리는 중…]\nAfterwards everybody 하산End.")

    # Submitting the form waits for the last upload.
    keys.type(". ")
    keys.press("Control+Enter")
    uploader.next_upload().continue_()
    expect(page.locator("article .prose")).to_have_text("Top. Afterwards everybody 하산. End.")
    assert [picture.get_attribute("width") for picture in page.locator("article .prose img").all()] == ["60", "70", "80"]


def test_failed_upload_shows_an_error_and_removes_its_placeholder(visitor: NewVisitor) -> None:
    user = visitor()
    uploader = SlowUploader(user)
    page, keys, problems = uploader.page, uploader.page.keyboard, uploader.page.locator(".attach .wrong")
    uploader.text.fill("Look")
    uploader.choose(60, 70)
    keys.type("More")
    user.press("등록")
    uploader.next_upload().fulfill(body="the answer of a proxy")
    uploader.next_upload().continue_()
    uploader.expect("Look\n<70>\nMore")
    expect(problems).to_contain_text(["60.jpg: 사진을 보내지 못했습니다."])  # "The picture could not be sent."

    # The failure has stopped the submission. Now the member deletes a placeholder during its upload, so no picture is inserted.
    uploader.text.evaluate(PASTE_OR_DROP, ["drop", list(photo((80, 50)))])
    for _ in "\n[사진 3 올리는 중…]\n":
        keys.press("Backspace")
    uploader.next_upload().continue_()
    expect(problems).to_contain_text(["자리 표시가 지워져"])  # "The placeholder was deleted"
    uploader.expect("Look\n<70>\nMore")

    # The draft that the editor saves in localStorage (as JSON) omits the placeholder of a running upload.
    uploader.text.evaluate(PASTE_OR_DROP, ["paste", list(photo((90, 50)))])
    uploader.expect("Look\n<70>\nMore\n[사진 4 올리는 중…]\n")
    wait_until(lambda: r"More\n\n" in page.evaluate("Object.values(localStorage).join()"), "the draft")
    uploader.next_upload().fulfill(body="the answer of a proxy")
    uploader.expect("Look\n<70>\nMore")


def test_a_failure_is_seen_before_posting_and_nothing_else_is_lost(visitor: NewVisitor) -> None:
    user = visitor(width=360)
    uploader = SlowUploader(user)
    page, problem = uploader.page, uploader.page.locator(".attach .wrong")
    page.set_viewport_size({"width": 360, "height": 480})
    uploader.choose(60, 70)
    uploader.next_upload().abort("connectionreset")  # A stale connection costs no picture.
    uploader.next_upload().continue_()
    uploader.next_upload().fulfill(body="the answer of a proxy")
    expect(problem).to_be_in_viewport(ratio=1)
    assert ["ERR_CONNECTION_RESET" in line for line in user.complaints] == [True]
    user.complaints.clear()

    # A further picture neither removes the message, nor splits the picture in which the caret is.
    uploader.text.evaluate("(field) => field.setSelectionRange(20, 20)")
    uploader.choose(80)
    uploader.next_upload().continue_()
    uploader.expect("<60>\n<80>\n\n")
    page.evaluate("scrollTo(0, 0)")
    user.press("등록")
    expect(page.locator(".attach .warning")).to_be_in_viewport()
    expect(problem).to_be_in_viewport(ratio=1)
    user.press("등록")
    expect(page.locator("article .prose img")).to_have_count(2)
    expect(page.locator(".gallery img").first).to_have_css("object-fit", "contain")  # A gallery crops nothing.


def test_oversized_file_does_not_lose_the_text_without_javascript(
    visitor: NewVisitor, board: EmbeddedBoard, tmp_path: Path
) -> None:
    user = visitor(script=False, width=360)
    user.join()
    with (tmp_path / "film.jpg").open("wb") as film:
        film.truncate(110 * 10**6)
    page = user.open(f"/b/{BOARD}/new")
    page.get_by_label("제목").fill("사진 한 장")
    page.get_by_label("내용").fill("남는 글")
    page.get_by_label("사진 넣기").set_input_files(tmp_path / "film.jpg")
    user.press("등록")
    expect(page.locator(".wrong.strip")).to_contain_text("100 MB까지")  # "up to 100 MB"
    expect(page.get_by_label("내용")).to_have_value("남는 글")
    page.get_by_label("사진 넣기").set_input_files(PHOTO)
    page.get_by_label("사진 설명").fill("남산")
    user.press("등록")
    assert_picture_shown(user, board, "남산")


def test_post_with_pictures_and_a_file_has_thumbnails_a_viewer_and_a_download(visitor: NewVisitor) -> None:
    user = visitor(width=360)
    uploader = SlowUploader(user)
    page = uploader.page
    page.unroute("**/pictures")
    uploader.choose(60, 1400)
    with page.expect_file_chooser() as chooser:
        user.press("파일")
    chooser.value.set_files(FilePayload(name="3월 회의록.hwp", mimeType="application/x-hwp", buffer=b"minutes"))
    expect(uploader.text).to_have_value(re.compile("/files/"))
    expect(page.locator(".thumbnails img").nth(1)).to_have_js_property("naturalWidth", 1344)
    # A click on a thumbnail in the editor lets the member type that picture's description.
    page.locator(".thumbnails button").first.click()
    page.keyboard.insert_text("남산")
    user.press("등록")

    page.get_by_role("img", name="남산").click()
    viewer = page.get_by_role("dialog")
    page.keyboard.press("ArrowRight")
    expect(viewer).to_contain_text("2 / 2")
    viewer.get_by_role("button", name="이전 사진").click()
    expect(viewer.get_by_role("img", name="남산")).to_be_visible()
    page.keyboard.press("Escape")
    expect(page.get_by_role("link", name="남산")).to_be_focused()

    # Back closes the viewer, and the viewer leaves no entry in the history.
    page.wait_for_function("() => !history.state?.viewer")
    page.get_by_role("img", name="남산").click()
    page.go_back()
    expect(viewer).to_have_count(0)
    assert "/a/" in page.url and not page.evaluate("history.state?.viewer")

    with page.expect_download() as download:
        page.get_by_role("link", name="3월 회의록.hwp").click()
    assert download.value.path().read_bytes() == b"minutes"


@pytest.mark.parametrize("script", [True, False], ids=["with JavaScript", "without JavaScript"])
def test_a_file_and_a_description_keep_their_punctuation(visitor: NewVisitor, script: bool) -> None:
    name, description = ".회의 [최종] a\\b *x* _y_ <&amp;> \"q\" 'r' #1 100%41; | `c` @jun 👨\u200d👩.pdf", "[a] \\ *b* `c` <d>"
    writer = visitor(script=script)
    writer.join()
    page = writer.open(f"/b/{BOARD}/new")
    page.get_by_label("제목").fill("파일")
    page.locator("[name=files]").set_input_files(FilePayload(name=name, mimeType="application/pdf", buffer=b"%PDF"))
    page.locator("[name=pictures]").set_input_files(FilePayload(name="a.jpg", mimeType="image/jpeg", buffer=photo((200, 100))))
    page.get_by_label("사진 설명").fill(description)
    if script:
        page.locator(".thumbnails button").click()
        expect(page.get_by_label("사진 설명")).to_have_value(description)
    writer.press("등록")
    expect(page.locator(".prose img")).to_have_attribute("alt", description)
    link = page.locator(".prose a[href^='/files/']")
    assert link.locator("b").text_content() == name
    assert unquote(page.request.get(str(link.get_attribute("href"))).headers["content-disposition"]).endswith(f"''{name}")
