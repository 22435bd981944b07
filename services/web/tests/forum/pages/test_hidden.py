"""Checks that only its author and staff see a hidden post and its comments, and that nobody sees those of a deleted post.

Staff hide a post by giving it a `hidden_reason`. /a/ID is a post's page, and /c/ID redirects to a comment. A refused form must
show the typed text again.

Korean test data: 광고(입니다) "advertising", 비밀 댓글 "secret comment", 긴 글 "long text", 고친 글 "edited text".
"""

from collections.abc import Callable

import pytest
from board_services import BoardServices
from page_visitor import Visitor


def test_author_and_staff_can_read_a_hidden_post(join: Callable[..., Visitor], services: BoardServices) -> None:
    author, staff = join("minji"), join("olga", is_staff=True)
    post = services.article(writer_id=author.id, hidden_reason="광고입니다")["id"]
    comment = services.comment(post, content="비밀 댓글")["id"]
    for reader in (author, staff):
        page = reader.get(reader.get(f"/c/{comment}").location)
        assert page.status == 200 and "비밀 댓글" in page.text and "광고입니다" in page.text
        assert 'id="composer"' not in page.html and f"/a/{post}/like" not in page.html
    refused = author.post(f"/a/{post}/comments", form_at="/", content="긴 글")
    assert refused.status == 403 and "긴 글</textarea>" in refused.html and len(services.now.comments[post]) == 1


@pytest.mark.ci
def test_others_cannot_read_or_write_comments_of_a_hidden_or_deleted_post(
    join: Callable[..., Visitor], services: BoardServices
) -> None:
    member = join("jun")
    hidden, deleted = services.article(hidden_reason="광고")["id"], services.article()["id"]
    del services.now.articles[deleted]
    services.now.deleted.add(deleted)
    for post, status in ((hidden, 403), (deleted, 410)):
        comment = services.comment(post, content="비밀 댓글", writer_id=member.id)["id"]
        assert member.get(f"/a/{post}").status == Visitor().get(f"/a/{post}").status == status
        written = member.post(f"/a/{post}/comments", form_at="/", content="긴 글")
        assert written.status == status and "긴 글</textarea>" in written.html
        for path in (*(f"/c/{comment}{end}" for end in ("", "/reply", "/edit", "/delete")), f"/a/{post}/comments/latest"):
            page = member.get(path)
            assert (page.status, "비밀 댓글" in page.html) == (status, False)
        edited = member.post(f"/c/{comment}/edit", form_at="/", content="고친 글", version=1)
        assert edited.status == status and "고친 글</textarea>" in edited.html
