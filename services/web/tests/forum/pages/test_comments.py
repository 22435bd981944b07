"""Tests of the pages for writing, finding, editing and deleting comments and replies, against fakes of the other services.

`/a/<id>` is an article's page, with 100 comments on each page, and `/c/<id>` redirects to a comment's place there. A form's `key`
is its idempotency key.

Comments translate the site's own messages; other Korean strings are sample texts that a test writes and then looks for, such as
"댓글" (comment) and "답글" (reply).
"""

import re
from collections.abc import Callable
from typing import Any

import pytest
from board_services import BoardServices

Join = Callable[..., Any]


def test_member_can_comment_and_reply(join: Join, services: BoardServices) -> None:
    minji, article = join("minji"), services.article()
    path = f"/a/{article['id']}"
    sent = minji.post(f"{path}/comments", form_at=path, content="첫 댓글", parent_id="")
    first = services.now.comments[article["id"]][0]
    assert sent.location == f"/c/{first['id']}" and minji.get(sent.location).location == f"{path}#c{first['id']}"

    assert "첫 댓글" in minji.get(f"/c/{first['id']}/reply").text
    sent = minji.post(f"{path}/comments", form_at=f"/c/{first['id']}/reply", content="답글", parent_id=first["id"])
    second = services.now.comments[article["id"]][1]
    assert (second["parent_id"], second["content"]) == (first["id"], "답글")
    assert sent.location == f"/c/{second['id']}"


def test_a_comment_is_found_on_a_later_page(guest: Any, services: BoardServices) -> None:
    article = services.article()
    for number in range(250):
        last_comment = services.comment(article["id"], content=f"댓글 {number}.")
    url = guest.get(f"/c/{last_comment['id']}").location
    assert url.startswith(f"/a/{article['id']}?after=") and url.endswith(f"#c{last_comment['id']}")
    assert "댓글 249." in guest.get(url).text  # Korean: "comment 249"


def test_a_refused_comment_keeps_its_text(join: Join, services: BoardServices) -> None:
    minji, article = join("minji"), services.article()
    path = f"/a/{article['id']}"
    services.down = {"comment"}
    page = minji.post(f"{path}/comments", form_at=path, content="긴 댓글", parent_id="")
    # Korean: "cannot be saved now"
    assert page.status == 422 and "긴 댓글</textarea>" in page.html and "지금은 저장할 수 없습니다" in page.text
    services.down = set()
    empty = minji.post(f"{path}/comments", form_at=path, content="  ", parent_id="")
    assert empty.status == 422 and services.now.comments == {}


def test_reply_to_a_missing_comment_is_offered_again_as_a_comment(join: Join, services: BoardServices) -> None:
    minji, article = join("minji"), services.article()
    path = f"/a/{article['id']}"
    page = minji.post(f"{path}/comments", form_at=path, content="긴 답글", parent_id="99")
    # Korean: "this comment takes no more replies"
    assert page.status == 422 and "긴 답글</textarea>" in page.html and "답글을 더 달 수 없는 댓글" in page.text
    assert 'name="parent_id" value=""' in page.html


def test_comment_on_a_deleted_article_is_rejected_and_its_text_kept(join: Join, services: BoardServices) -> None:
    minji, article = join("minji"), services.article()
    path = f"/a/{article['id']}"
    del services.now.articles[article["id"]]
    page = minji.post(f"{path}/comments", form_at="/settings", content="긴 댓글", parent_id="")
    assert page.status == 410 and "삭제된 글입니다" in page.text and "긴 댓글</textarea>" in page.html  # Korean: "deleted post"
    assert "다시 등록" not in page.text and services.now.comments == {}  # Korean: "submit again"


def test_comments_are_accepted_while_the_article_service_is_down(join: Join, services: BoardServices) -> None:
    minji, article = join("minji"), services.article()
    services.down = {"article"}
    assert minji.post(f"/a/{article['id']}/comments", form_at="/settings", content="댓글").status == 303


def test_a_form_posts_each_of_its_texts_once_and_a_new_form_posts_them_again(join: Join, services: BoardServices) -> None:
    minji, article = join("minji"), services.article()
    path = f"/a/{article['id']}"
    first_key, second_key = (re.findall(r'name="key" value="([^"]+)"', minji.get(path).html)[0] for _ in range(2))
    sent = [(first_key, "Thanks!"), (first_key, "Thanks!"), (second_key, "Thanks!"), (second_key, "Thanks again!")]
    places = [minji.post(f"{path}/comments", form_at=path, content=text, key=key).location for key, text in sent]
    assert [comment["content"] for comment in services.now.comments[article["id"]]] == ["Thanks!", "Thanks!", "Thanks again!"]
    assert places[0] == places[1] and len(set(places)) == 3


def follow(visitor: Any, url: str) -> str:
    """Follow redirects until they reach an article's page, and return its URL."""
    while not url.startswith("/a/"):
        url = visitor.get(url).location
    return url


def test_reply_is_shown_together_with_its_parent(guest: Any, services: BoardServices) -> None:
    """This holds even if a page of comments would end between the two."""
    article = services.article()
    for number in range(100):
        last = services.comment(article["id"], content=f"댓글 {number}.")
    reply = services.comment(article["id"], parent_id=last["id"], content="답글")
    page = guest.get(follow(guest, f"/c/{reply['id']}"))
    assert "댓글 99." in page.text and f'id="c{reply["id"]}"' in page.html

    # Two pages are needed for more replies than fit on one. The second says what they answer.
    for _ in range(100):
        newest = services.comment(article["id"], parent_id=last["id"])
    page = guest.get(follow(guest, f"/c/{newest['id']}"))
    assert f'id="c{newest["id"]}"' in page.html
    assert f'<a href="/c/{last["id"]}">이전 댓글에 대한 답글</a>' in page.html  # Korean: "reply to an earlier comment"


def test_member_can_delete_only_their_own_comment(join: Join, services: BoardServices) -> None:
    minji, article = join("minji"), services.article()
    comment = services.comment(article["id"], writer_id=minji.id, content="실수")
    path = f"/c/{comment['id']}/delete"
    assert join("jun_h").get(path).status == 403
    assert "이 댓글을 삭제할까요?" in minji.get(path).text  # Korean: "delete this comment?"
    return_url = minji.post(path).location
    assert return_url == f"/a/{article['id']}?deleted=1#deleted"
    page = minji.get(return_url)
    assert "댓글을 삭제했습니다." in page.text and "실수" not in page.text  # Korean: "the comment was deleted"


def test_deleting_a_comment_returns_to_its_place_in_the_thread(join: Join, services: BoardServices) -> None:
    minji, article = join("minji"), services.article()
    first_hundred = [services.comment(article["id"]) for _ in range(100)]
    plain_comment, answered_comment, last_comment = (services.comment(article["id"], writer_id=minji.id) for _ in range(3))
    services.comment(article["id"], parent_id=answered_comment["id"])
    # The notice of the deletion (id="deleted") stands where the comment was, between its two neighbours.
    page = minji.get(minji.post(f"/c/{plain_comment['id']}/delete").location)
    positions = [
        page.html.index(f'id="{element_id}"')
        for element_id in (f"c{first_hundred[-1]['id']}", "deleted", f"c{answered_comment['id']}")
    ]
    assert positions == sorted(positions)
    # A comment with a reply stays as a placeholder, which itself says that it was deleted.
    return_url = minji.post(f"/c/{answered_comment['id']}/delete").location
    assert (
        return_url.endswith(f"#c{answered_comment['id']}") and "삭제된 댓글입니다" in minji.get(return_url).text
    )  # Korean: "deleted comment"
    # For the last comment, the notice stands at the end of the page.
    page = minji.get(minji.post(f"/c/{last_comment['id']}/delete").location)
    assert page.html.index('id="deleted"') > page.html.index(f'id="c{last_comment["id"]}"')


def test_a_page_whose_comments_are_gone_leads_to_the_last_one(guest: Any, services: BoardServices) -> None:
    article = services.article()
    *_, last_of_first_page, alone_on_second_page = (services.comment(article["id"]) for _ in range(101))
    second_page_url = guest.get(f"/c/{alone_on_second_page['id']}").location
    services.now.comments[article["id"]].remove(alone_on_second_page)
    # The empty page redirects, in several steps, to the last comment that is left.
    assert (
        follow(guest, guest.get(guest.get(second_page_url).location).location)
        == f"/a/{article['id']}#c{last_of_first_page['id']}"
    )


@pytest.mark.full
def test_long_thread_can_be_paged_forwards_and_backwards(guest: Any, services: BoardServices) -> None:
    article = services.article()
    comments = [services.comment(article["id"])["id"] for _ in range(450)]
    path = f"/a/{article['id']}"
    latest_link = re.search(r'href="([^"]+/latest)"', guest.get(path).html)
    assert latest_link is not None
    url = follow(guest, guest.get(latest_link[1]).location)
    assert url.endswith(f"#c{comments[-1]}")
    # Go back page by page. `/c/<id>/before` redirects to the comment before that one, which ends the previous page.
    for first_index in (400, 300, 200, 100):
        previous_link = re.search(r'rel="prev" href="([^"]+)"', guest.get(url).html)
        assert previous_link is not None and previous_link[1] == f"/c/{comments[first_index]}/before"
        url = follow(guest, previous_link[1])
        assert url.endswith(f"#c{comments[first_index - 1]}")
    assert 'rel="prev"' not in guest.get(url).html
    assert follow(guest, f"/c/{comments[99]}/before").endswith(f"#c{comments[98]}")
    assert follow(guest, f"/c/{comments[0]}/before") == f"{path}#comments"


@pytest.mark.ci
def test_the_author_can_edit_a_comment_and_no_other_member(join: Join, services: BoardServices) -> None:
    minji, other, article = join("minji"), join("jun"), services.article()
    comment = services.comment(article["id"], writer_id=minji.id, content="실수")
    path, article_path = f"/c/{comment['id']}/edit", f"/a/{article['id']}"
    assert path not in other.get(article_path).html and other.get(path).status == 403
    assert other.post(path, form_at="/settings", content="다른 말", version=1).status == 422
    assert path in minji.get(article_path).html and "실수</textarea>" in minji.get(path).html
    assert minji.post(path, content=" ").status == 422
    services.down = {"comment"}
    outage_page = minji.post(path, form_at="/settings", content="고친 댓글", version=1)
    assert outage_page.status == 422 and "고친 댓글</textarea>" in outage_page.html
    services.down = set()
    assert minji.post(path, content="고친 댓글", version=1).location == f"/c/{comment['id']}"
    page = minji.get(article_path)
    assert "고친 댓글" in page.text and "수정됨" in page.text and "실수" not in page.text  # Korean: "edited"
    minji.post(f"/c/{comment['id']}/delete")
    assert minji.get(path).status == 404


@pytest.mark.ci
def test_concurrent_edits_of_a_comment_do_not_overwrite_each_other(join: Join, services: BoardServices) -> None:
    minji, article = join("minji"), services.article()
    path = f"/c/{services.comment(article['id'], writer_id=minji.id)['id']}"
    assert 'name="version" value="1"' in minji.get(f"{path}/edit").html
    # The same edit ("from the phone") sent twice is one change. Another edit ("from the laptop") of that version is a conflict.
    sent = [minji.post(f"{path}/edit", content="휴대폰에서 고침", version=1) for _ in range(2)]
    assert [page.location for page in sent] == [path, path]
    page = minji.post(f"{path}/edit", content="노트북에서 고침", version=1)
    assert page.status == 422 and "노트북에서 고침</textarea>" in page.html and "휴대폰에서 고침" in page.text
    assert 'name="version" value="2"' in page.html
    assert minji.post(f"{path}/edit", content="노트북에서 고침", version=2).location == path
    # An edit without a version could overwrite any other, so it is refused, and its text is kept.
    page = minji.post(f"{path}/edit", content="버전 없이 고침")
    assert page.status == 422 and "버전 없이 고침</textarea>" in page.html


def test_former_text_of_an_edited_comment_can_be_posted_again(join: Join, services: BoardServices) -> None:
    minji, article = join("minji"), services.article()
    path = f"/a/{article['id']}"
    keys = ["0b5f1f64-6d0c-4a4e-9d3b-0f2f4c0e7a11", "7c1ff7ac-5a0b-4d55-8f0e-0a4f4b1c2d33"]
    first = minji.post(f"{path}/comments", form_at=path, content="고마워요", key=keys[0]).location
    minji.post(f"{first}/edit", content="고마워요, 잘 읽었어요", version=1)
    assert minji.post(f"{path}/comments", form_at=path, content="고마워요", key=keys[1]).location != first
    assert [stored["content"] for stored in services.now.comments[article["id"]]] == ["고마워요, 잘 읽었어요", "고마워요"]


def test_missing_comment_is_404(join: Join) -> None:
    minji = join("minji")
    assert minji.get("/c/99").status == minji.get("/c/99/reply").status == 404


def test_latest_comments_reaches_the_end_of_a_long_thread(guest: Any, services: BoardServices) -> None:
    post = services.article()["id"]
    first = services.comment(post)
    services.now.comments[post] += [first | {"id": str(10_000 + number)} for number in range(5000)]
    assert guest.get(f"/a/{post}/comments/latest?after=100").location == "/c/14999"


def test_a_preview_of_a_comment_saves_nothing(join: Join, services: BoardServices) -> None:
    minji, article_id = join("minji"), services.article()["id"]
    comment = services.comment(article_id, writer_id=minji.id)
    new = minji.post(f"/a/{article_id}/comments", f"/a/{article_id}", content="**굵게**", parent_id=comment["id"], preview="1")
    edited = minji.post(f"/c/{comment['id']}/edit", content="**굵게**", version=1, preview="1")
    for page in (new, edited):
        assert page.status == 200 and "<strong>굵게</strong>" in page.html and "**굵게**</textarea>" in page.html
    assert f'name="parent_id" value="{comment["id"]}"' in new.html
    assert [stored["content"] for stored in services.now.comments[article_id]] == ["댓글"]
