"""What an export says about people: the authors of texts, and the member list."""

import csv
from functools import lru_cache
from typing import IO

from django.utils import timezone

from board_web.accounts import selectors
from board_web.accounts.models import User
from board_web.club.importing.authors import Identity
from board_web.club.importing.models import Author, digest
from board_web.forum.mail.models import Subscription
from board_web.forum.pages.views.polls import FORMULA
from board_web.shared.markup.direction import one_line

AUTHORS_CACHED = 10_000
FORMER_MEMBER = "former member"
COLUMNS = ("Name", "Email", "Status", "Role", "Joined", "Remark")
UNCONFIRMED = "unconfirmed address"  # `staff.lists.exclusions` knows the word, so the preview does not select this person.


class Authors:
    """Looks each author up once for a whole export. The cache of `selectors` expires long before most of them write again."""

    def __init__(self) -> None:
        self.has_left = lru_cache(AUTHORS_CACHED)(_has_left)
        self.fields_of = lru_cache(AUTHORS_CACHED)(_author_fields)


def _has_left(user_id: int) -> bool:
    """Whether the account is deleted. The services may still have its texts for a while, but no page shows them."""
    return selectors.names_of([user_id])[user_id] == selectors.DELETED_ACCOUNT_NAME


def name_of(user_id: int) -> str:
    name = selectors.names_of([user_id])[user_id]
    if name == selectors.DELETED_ACCOUNT_NAME:
        return FORMER_MEMBER
    return name or f"user {user_id}"


def _author_fields(user_id: int) -> dict[str, str]:
    """Return the fields of a line that name its author, and by which they can claim it after an import."""
    fields = {"author": name_of(user_id)}
    if address := _confirmed_address(user_id):
        return fields | {"email": address}
    imported = Author.objects.filter(pk=user_id, was_taken_back=False).first()
    if imported is not None:
        return fields | {"email_digest": Identity.of_author(imported).address_key}
    # No address has this digest, so nobody can claim the texts. It keeps two people of the same name apart.
    return fields | {"email_digest": digest("account", user_id)}


def names_without_address(user_ids: set[int]) -> list[str]:
    """Return the names of the members among these users who have no confirmed address."""
    members = User.objects.order_by("id").iterator()
    return [member.name for member in members if member.id in user_ids and not _confirmed_address(member.id)]


def _confirmed_address(user_id: int) -> str:
    """Return the member's address, or "" unless they have confirmed it: a mistyped one may be a stranger's."""
    subscription = Subscription.objects.filter(user_id=user_id).select_related("user").first()
    return subscription.confirmed_email if subscription is not None and subscription.is_confirmed else ""


def write_members(file: IO[str]) -> int:
    """Write the accounts as CSV, and return their number."""
    file.write("\N{BYTE ORDER MARK}")  # Without it, Excel would garble Korean.
    csv.writer(file).writerow(COLUMNS)
    writer = csv.writer(file, quoting=csv.QUOTE_ALL)
    count = 0
    for member in User.objects.order_by("id").iterator():
        role = "staff" if member.is_staff else "member"
        joined = timezone.localdate(member.created_at).isoformat()
        remark = UNCONFIRMED if member.email and not _confirmed_address(member.id) else ""
        cells = member.name, member.email, _status(member), role, joined, remark
        writer.writerow(FORMULA.sub(r"\1'", one_line(cell)) for cell in cells)
        count += 1
    return count


def _status(member: User) -> str:
    if member.is_suspended:
        return "suspended"
    if member.is_waiting:
        return "pending"
    return "active"
