"""Gives an imported author's texts and files to the member who confirms their address, or whom staff choose (`giving`).

A claim sets the author's `member_id` and `due_at`. The worker then does the hand-over, each step of which can be repeated, and
clears `due_at`. Until then, no sweep removes a file of the author or of the member (see `holds`).
"""

import logging
import threading
from collections.abc import Iterator

from django.core.files.storage import default_storage
from django.db import IntegrityError
from django.db.models import F, Q, QuerySet
from servicekit.outbox.idling import wake_after_commit
from servicekit.outbox.leadership import LeaderPeriodic
from servicekit.outbox.publishing import now, unit_of_work
from servicekit.rest import service_key
from servicekit.rest.problems import Unavailable
from servicekit.runtime.outages import log_failure

from board_web.accounts.models import Departure, User
from board_web.club.importing import authors, names
from board_web.club.importing.models import Author, digest
from board_web.forum.mail.models import Subscription
from board_web.forum.pictures import removing, uses
from board_web.forum.pictures.models import Picture, file_name
from board_web.shared.clients.http import Refused, ask
from board_web.shared.uploads import operations

log = logging.getLogger(__name__)
INTERVAL_SECONDS = 2.0
_IS_OF_FIRST_RELEASE = Q(address_key="") | Q(address_key=F("key"))  # Selects the authors that release 1.0.0 created.


def claim(user: User, **_: object) -> None:
    """Give the user the texts of their own names under their confirmed address. A waiting account gets nothing."""
    _claim_own_names(user, digest(user.email.lower()))


def _claim_own_names(user: User, address_key: str) -> None:
    if user.is_waiting:
        return
    if user.renamed_at is not None:  # The name may have been chosen to match somebody else at this address, so staff decide.
        return
    of_address = authors.sharing(address_key)
    own_names = names.own_names(user.name, set(of_address.values_list("name", flat=True)))
    for author in of_address.filter(name__in=own_names, was_taken_back=False):
        assign(author, user)


def claim_on_approval(user: User, **_: object) -> None:
    if _confirmed().filter(user=user).exists():
        claim(user)
    wake_after_commit()  # A hand-over that release 1.0.0 began may have waited for the approval.


def assign(author: Author, member: User) -> None:
    """Start a hand-over, unless the author is a member's already."""
    address_key = authors.Identity.of_author(author).address_key  # A row that has it is not taken for a claim of 1.0.0.
    Author.objects.filter(pk=author.pk, member_id=None).update(member_id=member.id, due_at=now(), address_key=address_key)
    wake_after_commit()


def inherit(author: Author, writer_id: int, *, is_mail: bool) -> None:
    """Keep a member's text theirs when a repair reads its author differently, as with a name that was garbled.

    That does not hold for the claims of release 1.0.0, which ignored names, or for those of an export under another name, whose
    address may have been unconfirmed. Nor does it hold if the author is clearly another person, or may have been taken back.
    """
    if author.member_id is not None or author.was_taken_back:
        return
    member = User.objects.filter(id=writer_id).first()
    if member is None or not (is_mail or names.agree(member.name, author.name)):
        return
    sender = authors.Identity.of_author(author)
    if authors.is_any_taken_back(sender.address_key):
        return
    claimed = Author.objects.filter(member_id=member.id)
    if any(map(sender.may_be, claimed)) and not claimed.filter(_IS_OF_FIRST_RELEASE).exists():
        with unit_of_work():
            assign(author, member)
        author.refresh_from_db()


def candidates_for(author: Author) -> list[User]:
    """Return the members who have confirmed the author's address."""
    address_key = authors.Identity.of_author(author).address_key
    members = (subscription.user for subscription in _confirmed().filter(user__is_waiting=False))
    return [member for member in members if digest(member.email.lower()) == address_key]


def finish_import() -> None:
    """Note that the services have an import's texts, and start their hand-overs. Call it in a transaction."""
    Picture.objects.filter(owner__author__isnull=False, seen_at=None).update(seen_at=now())
    Author.objects.filter(is_importing=True).update(is_importing=False)
    Author.objects.exclude(member_id=None).update(due_at=now())
    _renew_old_claims()
    for subscription in _confirmed():
        claim(subscription.user)
    wake_after_commit()


def _renew_old_claims() -> None:
    """A repair splits an author of release 1.0.0 by name. Its member keeps their own names, even with a new address."""
    old_authors = Author.objects.filter(_IS_OF_FIRST_RELEASE)
    for member in User.objects.filter(id__in=old_authors.values("member_id")):
        for author in old_authors.filter(member_id=member.id):
            _claim_own_names(member, author.key)


def _confirmed() -> QuerySet[Subscription]:
    """Return the subscriptions of those who have confirmed their present address, in the order in which they did."""
    return Subscription.objects.filter(confirmed_email=F("user__email")).select_related("user").order_by("since")


def hand_over(author: Author, member_id: int) -> Iterator[None]:
    """Move the texts and then their files, yielding after each step. Raises Refused, Unavailable or OSError."""
    yield from _move_texts(author.user, member_id)
    member = User.objects.filter(id=member_id).first()
    if member is not None:  # The files of a deleted account stay behind, and the sweep removes them.
        used_ids = uses.ids_used_by(member)
        for picture in Picture.objects.filter(owner=author.user):
            if picture.id in used_ids:  # Any other file is that of a deleted text, or of one that an import has yet to add.
                _move_file(picture, member)
                yield
        uses.note_seen(member, used_ids)
    # If an import has added texts meanwhile, it has changed `due_at`, and the hand-over runs again.
    Author.objects.filter(pk=author.pk, due_at=author.due_at).update(due_at=None)


def hand_back(applicant: User) -> None:
    """Return to the archive what release 1.0.0 gave to a waiting account. Raises Refused, Unavailable or OSError.

    A waiting account cannot write or change its address, so all that it has comes from one author.
    """
    claimed = Author.objects.filter(member_id=applicant.id)
    author = claimed.first()
    if author is None:
        return
    _require_waiting(applicant)
    for _ in _move_texts(applicant, author.pk, headers=service_key.headers()):
        _require_waiting(applicant)
    for picture in Picture.objects.filter(owner=applicant):
        _move_file(picture, author.user)
    with unit_of_work():
        if _hold_if_waiting(applicant):
            claimed.update(member_id=None, due_at=None)
    _require_waiting(applicant)


def _hold_if_waiting(applicant: User) -> bool:
    """Keep sweeps off the files, and return whether the account still waits. If not, the worker hands everything over again."""
    with unit_of_work():
        is_waiting = User.objects.select_for_update().filter(id=applicant.id, is_waiting=True).exists()
        Author.objects.filter(member_id=applicant.id).update(due_at=now())
        wake_after_commit()
    return is_waiting


def _require_waiting(applicant: User) -> None:
    if not _hold_if_waiting(applicant):
        raise Unavailable(f"somebody else has just decided about {applicant.name}")


def _move_texts(writer: User, new_writer_id: int, headers: dict[str, str] | None = None) -> Iterator[None]:
    """Change the writer of all posts and comments, yielding after each batch."""
    body = {"writer_id": str(new_writer_id)}
    for kind in uses.KINDS:
        url = f"{uses.service_url(kind)}/v1/writers/{writer.id}/{kind}"
        has_more = True
        while has_more:
            has_more = ask("PATCH", url, user=writer, body=body, headers=headers).body["remaining"] > 0
            yield


def _move_file(picture: Picture, new_owner: User) -> None:
    """Copy the files, change the row, and delete the originals, so that the row names complete files at every moment."""
    for path in {picture.address.path, picture.address.page_path}:
        operations.duplicate(default_storage, picture.file_name(path), file_name(new_owner.id, path))
    with unit_of_work():
        Picture.objects.filter(id=picture.id, owner_id=picture.owner_id).update(owner=new_owner, seen_at=now())
    removing.remove_files(picture)


class HandOver(LeaderPeriodic):
    """Does the hand-overs that are due. One that fails is tried again, and does not keep the others waiting."""

    name = "imported authors"

    def __init__(self) -> None:
        super().__init__(INTERVAL_SECONDS)
        self._failed_ids: set[int] = set()

    def needs_polling(self) -> bool:
        return bool(self._failed_ids)

    def run_once(self, stop: threading.Event) -> None:
        waiting_ids = User.objects.filter(is_waiting=True).values("id")
        failed_ids = set()
        for author in Author.objects.exclude(due_at=None).exclude(member_id__in=waiting_ids).order_by("pk"):
            try:
                self._finish(author, stop)
            except (Refused, Unavailable, OSError, IntegrityError) as error:  # IntegrityError: the member may have just left.
                if author.pk not in self._failed_ids:
                    log_failure(log, error, "the texts of imported author %s are not all handed over yet, will retry", author.pk)
                failed_ids.add(author.pk)
        self._failed_ids = failed_ids

    def _finish(self, author: Author, stop: threading.Event) -> None:
        if author.member_id is None or stop.is_set():
            return
        for _ in hand_over(author, author.member_id):
            if stop.is_set():
                return
        # If the member left while an import was adding these texts, they need another round of the account's erasure.
        if Departure.objects.filter(user_id=author.member_id).update(due_at=now()):
            wake_after_commit()
