"""Tests of who can read what a member writes: the editor's warnings, the choice of a board, and the advertised feeds.

The editor warns if a text mentions somebody who cannot read it, or links to an upload that its readers cannot open. An upload has
the readers of the posts in which its owner has used it. The `Picture` model also holds attachments.
"""

import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from board_services import BoardServices
from board_web.accounts import standing
from board_web.accounts.models import User
from board_web.accounts.services import account_create
from board_web.forum.pictures import uses
from board_web.forum.pictures.models import Picture
from page_visitor import Page, Visitor
from private_reading import Reading, reading
from servicekit.outbox.publishing import now

__all__ = ["reading"]
pytestmark = pytest.mark.ci
Join = Callable[..., Visitor]
PUBLIC, LOUNGE, COMMITTEE = "free", "kafka", "django"  # The slugs of the boards for everybody, members and staff.
# The warning for a text that mentions Mina, who is no member of staff.
EXCLUDED = "These members cannot read this post, and are not notified: Mina."


class Club:
    """A public board, one for members and one for staff."""

    def __init__(self, services: BoardServices, reading: Reading) -> None:
        self._services, self._reading = services, reading
        self.ids = {board["slug"]: board["id"] for board in services.boards}
        private = {self.ids[LOUNGE]: "members", self.ids[COMMITTEE]: "staff"}
        reading.set(boards=dict.fromkeys(self.ids.values(), "everybody") | private)
        self.colleague = account_create(name="Colleague", password=None, is_staff=True)
        account_create(name="Mina", password=None)

    def post(self, slug: str, **fields: Any) -> dict[str, Any]:
        """Add a post to this board, both in the fake services and in the reading policy."""
        post = self._services.article(board_id=self.ids[slug], **fields)
        self._reading.set(posts={post["id"]: self.ids[slug]})
        return post

    def upload(self, owner_id: int | str | None = None, side: int = 0) -> Picture:
        """Add a PDF attachment, or a square picture if `side` gives its size in pixels. The colleague owns it by default."""
        fields = {"width": side, "height": side, "ending": "jpg" if side else "pdf", "name": "" if side else "secret name.pdf"}
        picture_id, owner_id = f"{Picture.objects.count():024x}", owner_id or self.colleague.id
        return Picture.objects.create(id=picture_id, owner_id=owner_id, stored_bytes=1, created_at=now(), **fields)

    def shared_on(self, slug: str, side: int = 0, **fields: Any) -> str:
        """Let the colleague use a new upload in a post on this board. Return the Markdown that links to the upload."""
        link = self.upload(side=side).address.markdown("budget")
        self.post(slug, writer_id=self.colleague.id, content=link, **fields)
        return link


@pytest.fixture
def club(database: Any, services: BoardServices, reading: Reading, settings: Any, tmp_path: Path) -> Club:
    settings.MEDIA_ROOT = tmp_path
    return Club(services, reading)


@pytest.fixture
def olga(club: Club, join: Join) -> Visitor:
    return join("olga", is_staff=True, language="en")


def warnings(page: Page) -> list[str]:
    return re.findall('<p class="strip warning">(.*?)</p>', page.html)


def digest(page: Page) -> str:
    """Return the form's digest of its warnings. Sending it back as `warned` confirms that the writer has seen them."""
    return re.findall(r'name="warned" value="(\w+)"', page.html)[0]


def warnings_for(writer: Visitor, slug: str, content: str) -> list[str]:
    """Return the warnings that the editor shows for this text on this board."""
    return warnings(writer.post("/b/free/new", board=slug, title="", content=content, preview="warnings"))


@pytest.mark.full
def test_form_with_a_warning_is_shown_again_once_and_then_published(club: Club, olga: Visitor, services: BoardServices) -> None:
    post = club.post(COMMITTEE, writer_id=olga.id)["id"]
    comment = services.comment(post, writer_id=olga.id)["id"]
    forms: dict[str, dict[str, Any]] = {
        "/b/free/new": {"board": COMMITTEE, "title": "t"},
        f"/a/{post}/edit": {"title": "t", "version": 1},
        f"/a/{post}/comments": {},
        f"/c/{comment}/edit": {"version": 1},
    }
    # Each of the four forms is first held back with the warning, and is published when it is sent with the warning's digest.
    for published_count, (path, fields) in enumerate(forms.items()):
        fields["content"] = "@Mina @Colleague please check"
        held_form, preview = olga.post(path, "/", **fields), olga.post(path, "/", **fields, preview="1")
        assert held_form.status == 422 and warnings(held_form) == warnings(preview) == [EXCLUDED], path
        # `data-unsent` tells the page's script that the text is still a draft.
        assert (
            "please check</textarea>" in held_form.html
            and "data-unsent" in held_form.html
            and digest(held_form) == digest(preview)
        )
        assert str([services.now.articles, services.now.comments]).count("please check") == published_count
        assert olga.post(path, "/", **fields, warned=digest(held_form)).status == 303


def test_a_new_warning_holds_the_form_back_again(club: Club, olga: Visitor) -> None:
    fields = {"board": COMMITTEE, "title": "For @Mina", "content": "text"}
    first_digest = digest(olga.post("/b/free/new", **fields))
    fields["content"] = club.upload().address.markdown("draft")
    page = olga.post("/b/free/new", **fields, warned=first_digest)
    assert page.status == 422 and len(warnings(page)) == 2


@pytest.mark.full
def test_warning_appears_only_for_mentioned_members_who_cannot_read_the_post(club: Club, olga: Visitor, join: Join) -> None:
    assert warnings_for(olga, COMMITTEE, "@mina님") == [EXCLUDED]
    assert (
        warnings_for(olga, COMMITTEE, "@Colleague @olga @nobody `@Mina`\n\n> @Mina") == warnings_for(olga, LOUNGE, "@Mina") == []
    )
    standing.suspend(User.objects.get(name="Mina"), by=None, reason="spam")
    assert warnings_for(olga, LOUNGE, "@Mina") == [EXCLUDED]
    # Members may not learn who is suspended.
    assert warnings_for(join("jun"), LOUNGE, "@Mina") == warnings_for(olga, PUBLIC, "@Mina") == []


@pytest.mark.full
@pytest.mark.parametrize("side", [0, 100], ids=["attachment", "picture"])
def test_warning_appears_for_a_colleagues_file_on_a_board_with_more_readers(club: Club, olga: Visitor, side: int) -> None:
    boards = PUBLIC, LOUNGE, COMMITTEE  # From the most readers to the fewest.
    for rank, source in enumerate(boards):
        link = club.shared_on(source, side)
        has_more_readers = [target_rank < rank for target_rank in range(3)]
        assert [bool(warnings_for(olga, target, link)) for target in boards] == has_more_readers, source
    assert warnings_for(olga, LOUNGE, link)[0].startswith("Readers cannot open: budget. Upload")
    # One's own upload needs no warning, because using it in a post gives it that post's readers.
    assert warnings_for(olga, PUBLIC, club.upload(olga.id, side).address.markdown("mine")) == []


def test_links_count_in_every_spelling_but_not_in_code_or_to_other_sites(club: Club, olga: Visitor) -> None:
    path = club.upload().address.path
    for text in (f"http://testserver{path}", f"[**bold**]({path}#page=2)", f"[a][b]\n\n[b]: {path}"):
        assert len(warnings_for(olga, LOUNGE, text)) == 1, text
    assert warnings_for(olga, LOUNGE, f"`[a]({path})` https://example.org{path}") == []


def test_a_file_in_a_comment_has_the_readers_of_its_post(club: Club, olga: Visitor, services: BoardServices) -> None:
    link, post = club.upload().address.markdown("a"), club.post(LOUNGE)
    services.comment(post["id"], writer_id=club.colleague.id, content=link)
    assert warnings_for(olga, PUBLIC, link) and not warnings_for(olga, LOUNGE, link)
    post["hidden_reason"] = "spam"
    assert warnings_for(olga, LOUNGE, link)


def test_a_warning_does_not_tell_whether_a_private_file_or_post_exists(club: Club, join: Join) -> None:
    """A file that is for staff, one in a hidden post, and one that does not exist all get the same warning."""
    member = join("jun", language="en")
    links = club.shared_on(COMMITTEE), club.shared_on(PUBLIC, hidden_reason="spam"), f"[budget](/files/{'f' * 24}.pdf)"
    assert len({tuple(warnings_for(member, LOUNGE, link)) for link in links}) == 1 and warnings_for(member, LOUNGE, links[0])
    # Likewise, previews on a post for staff and on the unknown post 5 have no warning and name no audience.
    for post in (club.post(COMMITTEE)["id"], 5):
        page = member.post(f"/a/{post}/comments", "/", content=f"@Mina {links[0]}", preview="1")
        assert not warnings(page) and 'data-audience=""' in page.html


def test_many_pictures_need_one_lookup_and_an_outage_does_not_block_posting(
    club: Club, olga: Visitor, services: BoardServices
) -> None:
    album = "\n".join(club.upload(side=100).address.markdown("a") for _ in range(uses.LOOKUPS_MAX + 5))
    club.post(LOUNGE, writer_id=club.colleague.id, content=album)
    # A page looks up at most LOOKUPS_MAX files, but one readable post answers for all of its pictures. "(+5)" stands for the
    # pictures that the warning does not name.
    assert warnings_for(olga, LOUNGE, album) == [] and "(+5)" in warnings_for(olga, PUBLIC, album)[0]
    services.down.add("comment")
    assert olga.post("/b/free/new", board=PUBLIC, title="t", content=album).status == 303


def test_only_the_writer_is_warned_beside_a_published_text(
    club: Club, olga: Visitor, join: Join, services: BoardServices
) -> None:
    link = club.shared_on(COMMITTEE)
    post = club.post(LOUNGE, writer_id=olga.id, content=link)["id"]
    services.comment(post, writer_id=olga.id, content=link)
    assert len(warnings(olga.get(f"/a/{post}"))) == 2 and not warnings(join("jun").get(f"/a/{post}"))


def test_no_other_board_is_selected_in_place_of_one_that_is_not_offered(club: Club, join: Join, services: BoardServices) -> None:
    # Only staff may write on the lounge now, so the member's form offers neither it nor the committee's board.
    next(board for board in services.boards if board["slug"] == LOUNGE)["staff_only"] = True
    member = join("jun", language="en")
    for page in (member.get(f"/b/{LOUNGE}/new"), member.post("/b/free/new", board=COMMITTEE, title="t", content="secret")):
        assert re.search('<select name="board"[^>]* required[^>]*>\\s*<option value=""', page.html)


def test_only_feeds_that_a_guest_can_fetch_are_advertised(club: Club, olga: Visitor, reading: Reading) -> None:
    def advertised() -> list[str]:
        paths = "/", "/popular", f"/b/{PUBLIC}", f"/b/{LOUNGE}", f"/b/{COMMITTEE}"
        pages = [olga.get(path) for path in paths]
        assert {page.status for page in pages} == {200}
        return [feed for page in pages for feed in re.findall(r'href="([^"]*\.atom)"', page.html)]

    assert advertised() == ["/feed.atom", "/popular.atom", "/b/free.atom"]
    reading.set(site="members")
    assert advertised() == []


def test_the_form_that_moves_a_post_preselects_no_board(club: Club, join: Join) -> None:
    staff, post = join("chair", is_staff=True, language="en"), club.post(COMMITTEE)
    path = f"/mod/article/{post['id']}"
    assert re.search('<select id="board" name="board">\\s*<option value="">', staff.get(path).html)
    refused = staff.post(path, action="move", board="")
    assert refused.status == 422 and "Choose one of these boards." in refused.text


@pytest.mark.parametrize(("is_staff", "listed_slugs"), [(False, [PUBLIC, LOUNGE]), (True, [PUBLIC, LOUNGE, COMMITTEE])])
def test_a_writers_page_lists_their_hidden_posts_only_of_boards_that_they_may_read(
    club: Club, join: Join, is_staff: bool, listed_slugs: list[str]
) -> None:
    writer = join("jun", is_staff=is_staff, language="en")
    for slug in (PUBLIC, LOUNGE, COMMITTEE):
        club.post(slug, writer_id=writer.id, title=f"title-{slug}", hidden_reason=f"reason-{slug}")
    page = writer.get("/u/jun").html
    assert sorted(re.findall(r"title-(\w+)", page)) == sorted(re.findall(r"reason-(\w+)", page)) == sorted(listed_slugs)
