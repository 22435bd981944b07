"""Tests of the pages for reading, writing, editing, deleting and liking an article, against fakes of the other services.

A post is an article. Comments translate the site's own messages; other Korean strings are sample texts that a test writes and
then looks for, such as "제목" (title) and "긴 글" (long text).
"""

import gzip
import re
from collections.abc import Callable
from typing import Any

import pytest
from board_services import BoardServices
from django.db import connection
from django.test.utils import CaptureQueriesContext
from page_visitor import PASSWORD

Join = Callable[..., Any]


def test_article_page_shows_the_escaped_text_its_comments_and_its_kafka_record(guest: Any, services: BoardServices) -> None:
    article = services.article(title="<오프셋>", content="**굵게(bold)**은 <script>alert(1)</script>")
    first = services.comment(article["id"], content="첫 댓글")
    services.comment(article["id"], parent_id=first["id"], content="답글")
    services.comment(article["id"], content="지워질 댓글", deleted=True)
    page = guest.get(f"/a/{article['id']}")
    assert "<h1>&lt;오프셋&gt;</h1>" in page.html
    assert "<strong>굵게(bold)</strong>은 &lt;script&gt;" in page.html
    # Korean: "2 comments", "deleted comment"
    assert "댓글 2" in page.text and "삭제된 댓글입니다" in page.text and "지워질 댓글" not in page.text
    thread = re.sub(r">\s+<", "><", page.html)
    # The reply is nested in its parent's list item.
    assert re.search(rf'<li id="c{first["id"]}">.*<ol><li id="c\d+">.*답글.*</li></ol></details></li>', thread, re.DOTALL)
    # Korean: "topic, partition, latest event's offset", "this post's journey"
    assert "토픽 article-topic 파티션 1 최근 이벤트의 오프셋 4211" in page.text and "이벤트 추적" in page.text
    # An event that is still in flight has no offset yet, but it has a journey page.
    services.now.asked_for.add(article["id"])
    page = guest.get(f"/a/{article['id']}")
    assert "article-topic" not in page.text and f'href="/console/journey/{article["id"]}"' in page.html
    services.now.asked_for.clear()
    guest.post("/preferences", form_at="/", events="off")
    page = guest.get(f"/a/{article['id']}")
    assert "article-topic" not in page.text and "이벤트 추적" not in page.text


def test_a_long_page_is_compressed_with_padding_and_revalidated(guest, services):
    """Random padding varies the compressed length, which protects against the BREACH attack."""
    path = f"/a/{services.article(content='한글 ' * 20_000)['id']}"
    responses = [guest.client.get(path, headers={"Accept-Encoding": "gzip, br"}) for _ in range(6)]
    last = responses[-1]
    assert gzip.decompress(last.content) == guest.client.get(path).content and int(last["Content-Length"]) == len(last.content)
    assert "Accept-Encoding" in last["Vary"] and len({len(response.content) for response in responses[1:]}) > 1
    assert last["ETag"].startswith("W/") and guest.client.get(path, headers={"If-None-Match": last["ETag"]}).status_code == 304


def test_long_thread_is_paginated_by_cursor(guest: Any, services: BoardServices) -> None:
    article = services.article()
    for number in range(120):
        services.comment(article["id"], content=f"댓글 {number}.")
    page = guest.get(f"/a/{article['id']}")
    assert "댓글 120" in page.text and "댓글 99." in page.text and "댓글 100." not in page.text
    more = re.search(r'href="(\?after=[^"#]+)#comments"', page.html)
    assert more is not None
    assert "댓글 119." in guest.get(f"/a/{article['id']}{more[1]}").text


@pytest.mark.ci
def test_article_page_makes_two_service_calls_however_long_its_thread_is(join: Join, services: BoardServices) -> None:
    minji, article = join("minji"), services.article()
    for number in range(100):
        services.comment(article["id"], writer_id=number + 1)
    services.asked.clear()
    with CaptureQueriesContext(connection) as queries:
        assert minji.get(f"/a/{article['id']}").status == 200
    assert sorted(service for service, _, _ in services.asked) == ["comment", "read-view"]
    assert len(queries) <= 5


@pytest.mark.ci
def test_only_staff_can_post_on_the_notice_board(join: Join, services: BoardServices) -> None:
    minji, boss = join("minji"), join("boss", is_staff=True)
    assert 'href="/b/notice/new"' not in minji.get("/b/notice").html and 'value="notice"' not in minji.get("/b/notice/new").html
    assert minji.post("/b/notice/new", board="notice", title="공지", content="아님").status == 422
    assert services.now.articles == {}
    assert 'href="/b/notice/new"' in boss.get("/b/notice").html
    assert boss.post("/b/notice/new", board="notice", title="점검", content="일요일").status == 303


def test_member_can_write_read_edit_and_delete_a_post(join: Join, services: BoardServices) -> None:
    minji = join("minji")
    written = minji.post("/b/questions/new", board="questions", title="질문 있습니다", content="오프셋이 뭔가요?")
    assert written.status == 303
    page = minji.get(written.location)
    assert "질문 있습니다" in page.text and "minji" in page.text and "수정" in page.text  # Korean: "edit"
    (article,) = services.now.articles.values()
    assert (article["board_id"], article["writer_id"]) == ("2", minji.id)

    edited = minji.post(f"{written.location}/edit", title="해결했습니다", content="답", version=1)
    assert edited.location == written.location
    assert "해결했습니다" in minji.get(written.location).text

    assert "되돌릴 수 없습니다" in minji.get(f"{written.location}/delete").text  # Korean: "cannot be undone"
    there = minji.post(f"{written.location}/delete").location
    assert there == "/b/questions?deleted=1" and "글을 삭제했습니다." in minji.get(there).text  # Korean: "the post was deleted"
    gone = minji.get(written.location)
    assert gone.status == 410 and "삭제된 글입니다" in gone.text  # Korean: "deleted post"


@pytest.mark.ci
@pytest.mark.parametrize("hidden_reason", ["", "rude"])
def test_deleting_a_post_keeps_the_comments_of_others(
    join: Join, guest: Any, services: BoardServices, hidden_reason: str
) -> None:
    minji = join("minji", language="en")
    article = services.article(writer_id=minji.id, title="secret title", content="secret text")
    path = f"/a/{article['id']}"
    comment = services.comment(article["id"], content="an answer", hidden_reason=hidden_reason)
    assert "all comments stay" in minji.get(f"{path}/delete").text
    assert "comments are deleted with it" in join("olga", is_staff=True, language="en").get(f"{path}/delete").text
    services.hold()
    assert minji.post(f"{path}/delete").location == path
    for page in map(minji.get, ("/b/free", "/u/minji", path)):
        assert "Post deleted by its author" in page.text and "secret" not in page.html
    assert f"{path}/edit" not in minji.get(path).html
    services.release()
    thread = guest.get(path)
    # Korean: "post deleted by its author"
    assert "작성자가 삭제한 글" in thread.text and (hidden_reason or "an answer") in thread.text and "secret" not in thread.html

    # When nobody else's comment is left, the empty post can go too.
    comment |= {"deleted": True}
    services.comment(article["id"], writer_id=minji.id)
    assert minji.post(f"{path}/delete").location == "/b/free?deleted=1" and guest.get(path).status == 410


@pytest.mark.parametrize("is_answered", [False, True])
@pytest.mark.ci
def test_a_deleted_post_stays_only_for_the_comments_of_others(
    join: Join, guest: Any, services: BoardServices, is_answered: bool
) -> None:
    minji = join("minji")
    article = services.article(writer_id=minji.id)
    for _ in range(5):
        services.comment(article["id"], writer_id=minji.id)
    if is_answered:
        services.comment(article["id"])
    assert minji.post(f"/a/{article['id']}/delete").status == 303
    assert guest.get(f"/a/{article['id']}").status == (200 if is_answered else 410)


def test_a_post_is_only_emptied_while_its_comments_are_unknown(join: Join, services: BoardServices) -> None:
    minji = join("minji")
    article = services.article(writer_id=minji.id)
    services.down.add("comment")
    assert minji.post(f"/a/{article['id']}/delete").status == 303
    assert services.now.articles[article["id"]]["content"] == ""


def test_the_authors_own_lists_do_not_add_an_emptied_post_that_has_lost_its_comments(join: Join, services: BoardServices) -> None:
    minji, article = join("minji"), services.article()
    article["writer_id"] = minji.id
    answer, link = services.comment(article["id"]), f'href="/a/{article["id"]}'  # The link may lead on to the new comment.
    minji.post(f"/a/{article['id']}/delete")
    assert link in minji.get("/b/free").html
    answer["deleted"] = True
    assert [path for path in ("/b/free", "/u/minji") if link in minji.get(path).html] == []


@pytest.mark.ci
def test_no_page_shows_the_stored_title_of_an_emptied_post(join: Join, services: BoardServices) -> None:
    minji = join("minji", language="en")
    article = services.article(writer_id=minji.id)
    services.comment(article["id"])
    path = f"/a/{article['id']}"
    minji.post(f"{path}/delete")
    conflict = minji.post(f"{path}/edit", title="Rota", content="April", version=1)
    assert "Post deleted by its author" in conflict.text and "April</textarea>" in conflict.html
    pages = [conflict, *map(minji.get, (path, f"{path}/edit", f"{path}/delete", "/", "/feed.atom"))]
    article["hidden_reason"] = "Off topic"
    pages.append(minji.get("/u/minji"))
    assert "Off topic" in pages[-1].text
    assert [number for number, page in enumerate(pages) if "[deleted]" in page.html] == []


def test_line_endings_are_normalized_and_indentation_is_kept(join: Join, services: BoardServices) -> None:
    """A browser sends CRLF, and leading spaces may be code."""
    join("minji").post("/b/free/new", board="free", title="코드", content="    if x:\r\n        y()")
    assert [article["content"] for article in services.now.articles.values()] == ["    if x:\n        y()"]


def test_fields_have_no_maxlength_and_overlong_text_is_kept(join: Join, services: BoardServices) -> None:
    """With `maxlength`, a browser would silently truncate pasted text."""
    minji, path = join("minji"), f"/a/{services.article()['id']}"
    assert not re.search(r"<(textarea|input)[^>]*maxlength", minji.get(path).html + minji.get("/b/free/new").html)
    page = minji.post(f"{path}/comments", form_at=path, content="가" * 4097)
    assert page.status == 422 and "가" * 4097 in page.html


def test_a_preview_saves_nothing(join: Join, services: BoardServices) -> None:
    minji = join("minji")
    page = minji.post("/b/free/new", board="kafka", title="제목", content="**굵게**", preview="1")
    assert page.status == 200 and "<strong>굵게</strong>" in page.html and "**굵게**</textarea>" in page.html
    assert '<option value="kafka" selected>' in page.html and services.now.articles == {}
    article = services.article(writer_id=minji.id)
    page = minji.post(f"/a/{article['id']}/edit", title="제목", content="*다르게*", version=1, preview="1")
    assert "<em>다르게</em>" in page.html and article["version"] == 1


@pytest.mark.ci
def test_form_submitted_twice_creates_one_post(join: Join, services: BoardServices) -> None:
    key = "0b5f1f64-6d0c-4a4e-9d3b-0f2f4c0e7a11"  # The form's idempotency key.
    minji = join("minji")
    sent = [minji.post("/b/free/new", board="free", title="한 번", content="글", key=key).location for _ in range(2)]
    assert sent[0] == sent[1] and len(services.now.articles) == 1
    # After the back button, the same key with another text makes a second post.
    sent = [minji.post("/b/free/new", board="free", title="두 번째", content="다른 글", key=key).location for _ in range(2)]
    assert sent[0] == sent[1] and len(services.now.articles) == 2


def test_a_refused_form_keeps_its_text(join: Join, services: BoardServices) -> None:
    """The form is rejected by validation and by an outage. The error is shown in the reader's language."""
    minji = join("minji")
    empty = minji.post("/b/free/new", board="free", title="", content="긴 글")
    # Korean: "enter a title"
    assert empty.status == 422 and "긴 글</textarea>" in empty.html and "제목을 입력해 주세요" in empty.text
    services.down = {"article"}
    down = minji.post("/b/free/new", board="free", title="제목", content="긴 글")
    # Korean: "cannot be saved now"
    assert down.status == 422 and "긴 글</textarea>" in down.html and "지금은 저장할 수 없습니다" in down.text
    services.down = set()
    assert minji.post("/b/free/new", board="free", title="제목", content="긴 글").status == 303


def test_typed_post_is_kept_when_boards_are_unknown_or_the_database_is_locked(
    join: Join, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The boards are unknown when the web service has started before the article service."""
    from board_web.shared.clients import board
    from django.contrib.auth.models import AnonymousUser
    from django.db import OperationalError

    minji = join("minji")
    services.down = {"article"}
    with monkeypatch.context() as patched:
        patched.setattr(board, "boards", board.Boards())
        page = minji.post("/b/free/new", form_at="/settings", board="free", title="제목", content="긴 글")
        assert page.status == 503 and "긴 글</textarea>" in page.html and 'value="제목"' in page.html
        assert minji.get("/b/free").status == 503

    def get_user(request: Any) -> AnonymousUser:
        if request.method == "POST":
            raise OperationalError("database is locked")
        return AnonymousUser()

    services.down = set()
    monkeypatch.setattr("django.contrib.auth.middleware.get_user", get_user)
    page = minji.post("/b/free/new", form_at="/login", board="free", title="제목", content="긴 글")
    assert page.status == 503 and "긴 글</textarea>" in page.html


@pytest.mark.parametrize(
    ("message", "free_bytes", "is_full"),
    [("database or disk is full", 10**9, True), ("disk I/O error", 0, True), ("database is locked", 10**9, False)],
)
def test_error_page_names_a_full_disk(
    guest: Any, monkeypatch: pytest.MonkeyPatch, message: str, free_bytes: int, is_full: bool
) -> None:
    from types import SimpleNamespace

    from django.db import OperationalError

    def enter(request: Any, form: Any) -> None:
        raise OperationalError(message)

    monkeypatch.setattr("board_web.forum.pages.views.accounts.enter", enter)
    monkeypatch.setattr("shutil.disk_usage", lambda path: SimpleNamespace(free=free_bytes))
    page = guest.post("/login", name="minji", password="any password")
    assert page.status == 503 and ("디스크가 가득" in page.text) == is_full  # "the disk is full"


def test_validation_error_of_a_service_is_shown_beside_its_field(
    join: Join, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    from board_web.forum.pages.forms import ArticleForm

    monkeypatch.setattr(ArticleForm.base_fields["title"], "validators", [])
    page = join("minji").post("/b/free/new", board="free", title="가" * 201, content="글")
    # Korean: "too long"
    assert page.status == 422 and re.search(
        r'id="id_title"[^>]*>\s*<div id="id_title_error"><p class="wrong">너무 깁니다', page.html
    )


def test_somebody_else_may_not_edit_or_delete(join: Join, services: BoardServices) -> None:
    article = services.article(writer_id=join("minji").id)
    other, path = join("jun_h"), f"/a/{article['id']}"
    assert "수정" not in other.get(path).text  # Korean: "edit"
    assert other.get(f"{path}/edit").status == other.get(f"{path}/delete").status == 403
    assert other.post(f"{path}/edit", form_at="/b/free/new", board="free", title="x", content="x", version=1).status == 422
    assert other.post(f"{path}/delete", form_at="/b/free/new").status == 403
    assert services.now.articles[article["id"]]["title"] == "제목"
    assert join("staff", is_staff=True).post(f"{path}/delete").status == 303


def test_conflicting_edit_shows_both_versions(join: Join, services: BoardServices) -> None:
    minji = join("minji")
    article = services.article(writer_id=minji.id)
    article |= {"content": "다른 탭에서 쓴 글", "version": 2}
    page = minji.post(f"/a/{article['id']}/edit", title="제목", content="이 탭에서 쓴 글", version=1)
    assert page.status == 422 and "이 탭에서 쓴 글</textarea>" in page.html and "다른 탭에서 쓴 글" in page.text
    assert 'name="version" value="2"' in page.html
    assert minji.post(f"/a/{article['id']}/edit", title="제목", content="이 탭에서 쓴 글", version=2).status == 303


def test_saving_twice_is_no_conflict(join: Join, services: BoardServices) -> None:
    """A double click without JavaScript, or a second try after an answer that did not come."""
    minji = join("minji")
    path = f"/a/{services.article(writer_id=minji.id)['id']}"
    sent = [minji.post(f"{path}/edit", title="제목", content="새 글", version=1) for _ in range(2)]
    assert [page.status for page in sent] == [303, 303] and sent[1].location == path


@pytest.mark.ci
def test_hidden_post_can_be_edited_by_its_author_but_not_read_by_others(join: Join, services: BoardServices) -> None:
    minji, staff, other = join("minji"), join("mod", is_staff=True), join("jun_h")
    article = services.article(writer_id=minji.id, content="숨긴 글", hidden_reason="광고")
    path = f"/a/{article['id']}"
    assert "숨긴 글" in minji.get(f"{path}/edit").text
    services.down = {"read-view"}
    page = other.get(path)
    assert page.status == 403 and "운영진이 숨긴 글입니다" in page.text  # Korean: "hidden by staff"
    assert staff.post(f"{path}/delete").status == 303


def test_like_can_be_given_and_withdrawn(join: Join, services: BoardServices) -> None:
    minji, article = join("minji"), services.article()
    path = f"/a/{article['id']}"
    assert minji.post(f"{path}/like", form_at=path, liked="1").location == f"{path}#like"
    page = minji.get(path)
    # Korean: "1 like"
    assert "좋아요 1" in page.text and 'aria-pressed="true">' in page.html and 'name="liked" value="0"' in page.html
    minji.post(f"{path}/like", form_at=path, liked="0")
    assert "좋아요 0" in minji.get(path).text  # Korean: "0 likes"


def test_article_is_shown_while_the_comment_service_is_down(guest: Any, services: BoardServices) -> None:
    article = services.article(content="읽을 수 있는 글")
    services.down = {"comment"}
    page = guest.get(f"/a/{article['id']}")
    # Korean: "comments cannot be loaded now"
    assert page.status == 200 and "읽을 수 있는 글" in page.text and "지금은 댓글을 불러올 수 없습니다" in page.text


def test_article_page_is_503_while_its_services_are_down(guest: Any, services: BoardServices) -> None:
    services.down = {"read-view", "article"}
    page = guest.get(f"/a/{services.article()['id']}")
    # Korean: "try again shortly"
    assert page.status == 503 and "잠시 후 다시" in page.text and page.response["Retry-After"] == "1"


def test_guest_is_redirected_to_login_with_a_return_path(guest: Any, services: BoardServices) -> None:
    assert guest.get("/b/free/new").location == "/login?next=%2Fb%2Ffree%2Fnew"


def test_login_links_return_to_the_composer_or_the_like_button(guest: Any, join: Join, services: BoardServices) -> None:
    path = f"/a/{services.article()['id']}"
    page = guest.get(path).html
    assert f'href="/login?next={path.replace("/", "%2F")}%23composer"' in page and f'href="/login?next={path}/like"' in page
    assert join("minji").get(f"{path}/like").location == f"{path}#like"


def test_like_is_applied_after_the_login_that_it_required(guest: Any, join: Join, services: BoardServices) -> None:
    join("minji")
    path = f"/a/{services.article()['id']}"
    assert guest.post("/login", name="minji", password=PASSWORD, next=f"{path}/like").location == f"{path}/like"
    assert "좋아요 1" in guest.get(path).text  # Korean: "1 like"
