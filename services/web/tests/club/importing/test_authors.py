"""Tests of imported authors: claims, hand-overs beside sweeps, and erasure. `services` fakes article and comment."""

import threading
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest
from board_services import BoardServices
from board_web.accounts import renaming, standing
from board_web.accounts.models import User
from board_web.club.importing import authors, claims, erasing
from board_web.club.importing.models import Author, Entry, digest
from board_web.club.personal import account_eraser, leaving
from board_web.forum.mail import subscriptions
from board_web.forum.pictures import removing, uses
from board_web.forum.pictures.adding import attachment_add
from board_web.forum.pictures.models import Picture
from board_web.shared.uploads import operations
from django.core.files.storage import default_storage
from django.core.files.uploadedfile import SimpleUploadedFile
from django.db import IntegrityError
from missing_tables import errors_with_traceback
from page_visitor import PASSWORD, Visitor
from servicekit.outbox.publishing import now
from servicekit.rest.problems import Unavailable
from servicekit.upkeep.erasing.waiting import NotErased

ADDRESS = "secretary@example.org"
SENT = datetime(2019, 5, 4, tzinfo=UTC)
Join = Callable[..., Visitor]


@pytest.fixture(autouse=True)
def _board(join: Join, services: BoardServices, settings: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def change_writer(method: str, url: str, *, user: User, body: dict[str, str], headers: object) -> SimpleNamespace:
        for post in services.now.articles.values():
            if post["writer_id"] == str(user.id):
                post.update(body)
        return SimpleNamespace(body={"remaining": 0})

    settings.MEDIA_ROOT = tmp_path
    monkeypatch.setattr(claims, "ask", change_writer)


@dataclass
class Imported:
    author: Author
    file: Picture
    post: dict[str, Any]


def author_named(name: str, address: str = ADDRESS) -> Author:
    return authors.author_for(name=name, address=address, time=SENT)


def store_file(author: Author) -> Picture:
    return attachment_add(author.user, SimpleUploadedFile("a.txt", b"minutes"), "a.txt", key="import")


def import_post(services: BoardServices, name: str = "Gil Old") -> Imported:
    author = author_named(name)
    file = store_file(author)
    post = services.article(id=str(author.pk), writer_id=str(author.pk), content=file.address.markdown("minutes"))
    claims.finish_import()
    return Imported(author, file, post)


def confirmed_member(name: str = "Gil Old", **fields: Any) -> User:
    user_id = 100 + User.objects.count()
    member = User.objects.create(id=user_id, name=name, folded_name=name.lower(), email=ADDRESS, created_at=now(), **fields)
    subscriptions.confirm(member)
    return member


def names_of(member: User) -> set[str]:
    return set(Author.objects.filter(member_id=member.id).values_list("name", flat=True))


def assert_has_file(owner_id: int, file: Picture) -> None:
    row = Picture.objects.get(id=file.id, owner_id=owner_id)
    with default_storage.open(row.file_name(row.address.path)) as stored:
        assert stored.read() == b"minutes"


def run_worker() -> None:
    claims.HandOver().run_once(threading.Event())


def purge_a_year_later() -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(removing, "now", lambda: now() + timedelta(days=365))
        removing.erase_unused(now())
        erasing.erase_unused(now())


def after_first_call(monkeypatch: pytest.MonkeyPatch, owner: object, name: str, action: Callable[[], object]) -> None:
    """Run `action` when the function is about to return for the first time, as another thread might."""
    original = getattr(owner, name)

    def interrupted(*arguments: Any) -> Any:
        monkeypatch.setattr(owner, name, original)
        result = original(*arguments)
        action()
        return result

    monkeypatch.setattr(owner, name, interrupted)


def test_each_pair_of_address_and_name_is_an_author() -> None:
    senders = [
        ("Gil Old", ADDRESS),
        ("Hal New", ADDRESS),
        ("", ADDRESS),
        ("Gil Old", ""),
        (f"Gil Old {ADDRESS}", "g@example.org"),
    ]
    assert authors.find(name="Gil Old", address=ADDRESS) is None and not authors.address_keys()
    created = [author_named(*sender) for sender in senders]
    assert [author.name for author in created] == ["Gil Old", "Hal New", "se…", "Gil Old", "Gil Old"]
    assert len(set(created)) == len(senders) and [author_named(*sender) for sender in senders] == created
    assert digest(ADDRESS) in authors.address_keys() and digest("") not in authors.address_keys()


@pytest.mark.parametrize(("claimant", "is_reused"), [(None, True), ("gil", True), ("Hal New", False)])
def test_an_author_of_1_0_0_is_reused_unless_somebody_else_has_claimed_it(claimant: str | None, is_reused: bool) -> None:
    old = author_named("Gil Old")
    member_id = confirmed_member(claimant).id if claimant else None
    Author.objects.update(key=digest(ADDRESS), address_key="", is_importing=False, member_id=member_id)
    assert digest(ADDRESS) in authors.address_keys() and author_named("Hal New") != old
    assert (author_named("Gil Old") == old) == is_reused


@pytest.mark.parametrize(("claimant", "is_kept"), [("hiker7", True), ("Gil Old", True), ("Hal New", False)])
def test_a_repair_leaves_members_their_own_texts_after_a_change_of_address(claimant: str, is_kept: bool) -> None:
    author_named("Gil Old")
    member = confirmed_member(claimant)
    Author.objects.update(key=digest(ADDRESS), address_key="", is_importing=False, member_id=member.id)
    User.objects.update(email="new@example.org")
    repaired_ids = [author_named(name).pk for name in ("Gil Old", "Old, Gil")]
    claims.finish_import()
    assert {author.member_id for author in Author.objects.filter(pk__in=repaired_ids)} == {member.id if is_kept else None}


def test_a_waiting_account_claims_when_it_is_approved(services: BoardServices) -> None:
    import_post(services)
    member = confirmed_member("Hal New", is_waiting=True)
    import_post(services, "Hal New")
    assert names_of(member) == set()
    standing.approve(member, by=None)
    assert names_of(member) == {"Hal New"}


def test_a_new_name_claims_no_texts_of_somebody_else_at_the_address(services: BoardServices) -> None:
    member = confirmed_member("Hal New")
    import_post(services, "Hal New")
    renaming.change_own(member, "Gil Old")
    import_post(services, "Gil Old")
    assert names_of(member) == {"Hal New"}


def test_an_approval_claims_nothing_for_an_unconfirmed_address(services: BoardServices) -> None:
    import_post(services)
    member = User.objects.create(id=1, name="gil", folded_name="gil", email=ADDRESS, created_at=now(), is_waiting=True)
    standing.approve(member, by=None)
    assert names_of(member) == set()


def test_a_rejection_gives_way_to_an_approval_during_it(services: BoardServices, monkeypatch: pytest.MonkeyPatch) -> None:
    imported = import_post(services)
    member = confirmed_member()
    run_worker()
    User.objects.update(is_waiting=True)
    after_first_call(monkeypatch, operations, "duplicate", lambda: standing.approve(member, by=None))
    with pytest.raises(Unavailable, match="somebody else"):
        leaving.account_delete(User.objects.get(), by=None)
    purge_a_year_later()
    run_worker()
    assert imported.post["writer_id"] == str(member.id)
    assert_has_file(member.id, imported.file)


def test_a_hand_over_may_stall_after_any_step(services: BoardServices, monkeypatch: pytest.MonkeyPatch) -> None:
    imported = import_post(services)
    member = confirmed_member()
    after_first_call(monkeypatch, operations, "duplicate", purge_a_year_later)
    for _ in claims.hand_over(Author.objects.get(), member.id):
        purge_a_year_later()
    purge_a_year_later()
    assert_has_file(member.id, imported.file)
    assert len(list(operations.walk(default_storage))) == 1


def test_a_hand_over_may_run_after_a_purge_has_listed_the_files(services: BoardServices, monkeypatch: pytest.MonkeyPatch) -> None:
    def claim_and_hand_over() -> None:
        confirmed_member()
        run_worker()

    imported = import_post(services)
    after_first_call(monkeypatch, removing.holds, "is_held", claim_and_hand_over)
    purge_a_year_later()
    assert_has_file(User.objects.get().id, imported.file)


def test_a_failing_hand_over_delays_no_other(services: BoardServices, tmp_path: Path) -> None:
    first = import_post(services)
    second = import_post(services, "Hal New")
    gil = confirmed_member()
    hal = confirmed_member("Hal New")
    obstacle = tmp_path / "pictures" / str(gil.id)
    obstacle.touch()
    worker = claims.HandOver()
    worker.run_once(threading.Event())
    assert_has_file(hal.id, second.file)
    assert worker.needs_polling()
    obstacle.unlink()
    worker.run_once(threading.Event())
    assert_has_file(gil.id, first.file)
    assert not worker.needs_polling()


@pytest.mark.parametrize(("state", "later"), [(None, "done"), ("sending", "done"), ("sending", "interrupted")])
def test_name_and_files_without_a_text_stay_until_an_import_is_finished(state: str | None, later: str) -> None:
    author = author_named("Gil Old")
    file = store_file(author)
    if state:
        Author.objects.update(is_importing=False)
        Entry.objects.create(text_id=1, article_id=1, state=state)
    purge_a_year_later()
    assert_has_file(Author.objects.get().pk, file)
    Entry.objects.update(state=later)
    claims.finish_import()
    purge_a_year_later()
    assert not Author.objects.exists() and not list(operations.walk(default_storage))


@pytest.mark.parametrize("purge", [removing.erase_unused, erasing.erase_unused], ids=["files", "names"])
def test_a_whole_import_may_run_after_a_purge_has_found_no_text(
    services: BoardServices, monkeypatch: pytest.MonkeyPatch, purge: Callable[[datetime], None]
) -> None:
    file = store_file(author_named("Gil Old"))
    claims.finish_import()
    monkeypatch.setattr(uses, "ids_used_by", lambda owner: set())
    after_first_call(monkeypatch, removing, "_require_intact_databases", lambda: import_post(services))
    purge(now())
    assert_has_file(Author.objects.get().pk, file)


def test_a_name_stays_while_a_service_has_lost_its_database(monkeypatch: pytest.MonkeyPatch) -> None:
    author_named("Gil Old")
    claims.finish_import()
    monkeypatch.setattr("board_web.shared.clients.board.outbox", lambda url: {"log": "lost database"})
    with pytest.raises(NotErased, match="lost database"):
        erasing.erase_unused(now())
    assert Author.objects.exists()


def test_texts_that_an_import_adds_after_their_member_has_left_are_erased(
    services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    removed_ids = []
    monkeypatch.setattr(account_eraser, "_remove_article", lambda user, article_id: removed_ids.append(article_id))
    author_named("Gil Old")
    leaving.account_delete(confirmed_member(), by=None)
    account_eraser.AccountEraser().erase_due(threading.Event())
    imported = import_post(services)
    run_worker()
    account_eraser.AccountEraser().erase_due(threading.Event())
    assert removed_ids == [imported.post["id"]] and not Author.objects.exists()


@pytest.mark.full
def test_staff_find_an_author_and_settle_a_doubtful_claim(join: Join, services: BoardServices) -> None:
    staff = join("olga", is_staff=True, language="en")
    other = join("jun", language="en")
    imported = import_post(services)
    import_post(services, "Hal New")
    page = f"/mod/authors/{imported.author.pk}"
    for path in ("/mod/u?name=gil+old", "/mod/u/Gil Old", "/mod/delete/Gil Old"):
        assert staff.get(path).location == page
    for path in ("/mod/authors?q=old", f"/mod/article/{imported.post['id']}"):
        assert page in staff.get(path).html
    assert 'data-initial="G"' in other.get(f"/a/{imported.post['id']}").html.partition("In this conversation")[2]
    assert other.get(page).status == other.get("/mod/authors").status == 403
    assert "Nobody has this name" in other.get("/search?q=minutes&by=Gil+Old").text
    for name in ("Gil+Old", f"%23{imported.author.pk}"):
        found = staff.get(f"/search?q=minutes&by={name}")
        assert found.status == 200 and "Nobody has this name" not in found.text
    author_named("Gil Old", "gil@example.org")
    assert "Several imported authors" in staff.get("/search?q=minutes&by=Gil+Old").text
    assert staff.get("/mod/u/Gil Old").location == "/mod/authors?q=Gil+Old"

    member = confirmed_member("hiker7")
    assert "?to=hiker7" in staff.get(page).html and names_of(member) == set()
    assert staff.post(page, member=member.id).status == 303 and names_of(member) == {"Gil Old"}
    assert "1 imported post or comment is deleted too" in staff.get("/mod/delete/hiker7").text
    assert "imported post" not in staff.get("/mod/delete/jun").text
    services.down.add("comment")
    assert "there are at least 1" in staff.get("/mod/delete/hiker7").text


@pytest.mark.full
def test_staff_give_texts_to_any_member_and_take_them_back(join: Join, services: BoardServices) -> None:
    staff = join("olga", is_staff=True, language="en")
    jun = join("jun", language="en")
    waiting = confirmed_member("pat", is_waiting=True)
    imported = import_post(services)
    page = f"/mod/authors/{imported.author.pk}"
    assert [staff.get(f"{page}?to={name}").status for name in ("nobody", "pat", "%00")] == [404] * 3
    assert [staff.post(page, member=member_id).status for member_id in (waiting.id, imported.author.pk, "x")] == [409] * 3
    assert jun.post(page, member=jun.id).status == 403
    assert "gets 1 post or comment" in staff.get(f"{page}?to=Jun").text and Author.objects.get().member_id is None
    assert [staff.post(page, member=person.id).status for person in (jun, staff)] == [303, 409]
    assert staff.post(page, take_from=jun.id).status == 409  # The hand-over is not finished.
    run_worker()
    assert services.now.articles[imported.post["id"]]["writer_id"] == jun.id
    assert "has these texts" in staff.get("/mod/authors").text and "Take the texts back" in staff.get(page).text

    assert [staff.post(page, take_from=person.id).status for person in (staff, jun)] == [409, 303]
    erasing.erase_unused(now())
    assert "when the import is repeated" in staff.get(page).text
    log = staff.get("/modlog").text
    assert log.count("Imported texts given") == log.count("Imported texts taken back") == 1


@pytest.mark.full
def test_an_erased_author_is_not_imported_again(join: Join, services: BoardServices) -> None:
    staff = join("olga", is_staff=True, language="en")
    author = import_post(services).author
    page = f"/mod/authors/{author.pk}"
    staff.post(page, reason="asked for it", password="wrong")
    assert Author.objects.exists()
    assert "The author is erased" in staff.get(staff.post(page, reason="asked for it", password=PASSWORD).location).text
    assert author_named("Gil Old") is None and not Author.objects.exists() and staff.get(page).status == 404
    assert authors.is_erased(name="Gil Old", address=ADDRESS) and digest(ADDRESS) in authors.address_keys()
    assert author_named("Hal New").pk != author.pk  # With that id, the eraser would remove Hal's texts.


def test_a_violated_constraint_is_logged_as_an_error(
    services: BoardServices, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    import_post(services)
    confirmed_member()
    monkeypatch.setattr(claims, "hand_over", Mock(side_effect=IntegrityError("a constraint")))
    claims.HandOver().run_once(threading.Event())
    assert "a constraint" in errors_with_traceback(caplog.records)
