"""Gives an imported author's texts and files to the member who confirms their address. Each step can be repeated."""

import threading
from collections.abc import Iterator
from contextlib import suppress

from django.core.files.storage import default_storage
from django.db.models import F
from servicekit.outbox.idling import wake_after_commit
from servicekit.outbox.leadership import LeaderPeriodic
from servicekit.outbox.publishing import now
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.clients.http import Refused, ask
from board_web.importing import authors, names
from board_web.importing.models import Author, digest
from board_web.mail.models import Subscription
from board_web.pictures import removing, uses
from board_web.pictures.models import Picture, file_name
from board_web.uploads import operations


def claim(user: User, **_: object) -> None:
    """Make the user's texts under their confirmed address theirs, unless somebody who shares the address was first."""
    if user.is_waiting:
        return
    of_address = authors.sharing(digest(user.email.lower()))
    own_names = names.own_names(user.name, set(of_address.values_list("name", flat=True)))
    of_address.filter(name__in=own_names, member_id=None).update(member_id=user.id, due_at=now())
    wake_after_commit()


def finish_import() -> None:
    """Note that the services have an import's texts, and start their hand-overs. Call it in a transaction."""
    Picture.objects.filter(owner__author__isnull=False, seen_at=None).update(seen_at=now())
    Author.objects.filter(is_importing=True).update(is_importing=False)
    Author.objects.exclude(member_id=None).update(due_at=now())
    for subscription in Subscription.objects.filter(confirmed_email=F("user__email")).order_by("since"):
        claim(subscription.user)
    wake_after_commit()


def hand_over(author: Author, member_id: int) -> Iterator[None]:
    """Move the files and then the texts, yielding after each step. Raises Refused, Unavailable or OSError."""
    began, member, pictures = now(), User.objects.filter(id=member_id).first(), Picture.objects.filter(owner=author.user)
    for picture in pictures.all() if member else ():  # If the account is deleted, the sweep removes them after the texts.
        for path in {picture.address.path, picture.address.page_path}:
            with suppress(FileNotFoundError), default_storage.open(picture.file_name(path)) as file:
                operations.replace(default_storage, file_name(member_id, path), file)
        pictures.filter(id=picture.id).update(owner=member, seen_at=None, created_at=now())  # A draft, until its text follows.
        yield
    removing.remove_files_of(author.pk, kept=pictures.values_list("id", flat=True), before=began)
    for kind in uses.KINDS:
        url = f"{uses.service_url(kind)}/v1/writers/{author.pk}/{kind}"
        while ask("PATCH", url, user=author.user, body={"writer_id": str(member_id)}).body["remaining"]:
            yield
    if member:
        uses.note_seen(member, uses.ids_used_by(member))
    Author.objects.filter(pk=author.pk, due_at=author.due_at).update(due_at=None)  # An import may have added more meanwhile.


class HandOver(LeaderPeriodic):
    name = "imported authors"

    def __init__(self) -> None:
        super().__init__(2.0, errors=(Refused, Unavailable, OSError))

    def needs_polling(self) -> bool:
        return False

    def run_once(self, stop: threading.Event) -> None:
        for author in Author.objects.exclude(due_at=None):
            if author.member_id and any(stop.is_set() for _ in hand_over(author, author.member_id)):
                return
