"""Finds and creates the authors of imported texts: one for each pair of address and name.

`name` and `address` are as a message has them, and either may be empty. An import that calls `author_for` must end with
`claims.finish_import`, because sweeps and purges spare these authors and their files until then.
"""

from dataclasses import dataclass
from datetime import datetime

from django.db.models import F, Q, QuerySet
from servicekit.ids import IMPORT_STEP, first_imported_id
from servicekit.outbox.publishing import now, unit_of_work

from board_web.accounts.models import Departure, User
from board_web.club.importing import names
from board_web.club.importing.message import without_addresses
from board_web.club.importing.models import NAME_MAX, Author, ErasedAuthor, digest

IDS_AT_ONCE = 500  # How many ids one query checks. An export may give thousands of authors the same time.


@dataclass(frozen=True)
class Identity:
    """What tells authors apart: the digest of the address, and the name that pages show."""

    address_key: str
    name: str

    @classmethod
    def of_sender(cls, name: str, address: str, address_key: str = "") -> "Identity":
        """An export gives `address_key` in place of the address of an author who was imported there."""
        address = address.lower()
        return cls(address_key or digest(address or ("name", name)), _shown_name(name, address))

    @classmethod
    def of_author(cls, author: Author) -> "Identity":
        return cls(author.address_key or author.key, author.name)

    @property
    def key(self) -> str:
        return digest(self.address_key, self.name)

    @property
    def has_address(self) -> bool:
        return self.address_key not in (digest(("name", self.name)), digest(("name", "")))

    def may_be(self, author: Author) -> bool:
        """Return whether the author may be this sender as an earlier release read them, with a wrong name or address."""
        other = Identity.of_author(author)
        if other.address_key == author.key:
            return True  # Release 1.0.0 made one author of all who wrote through a list's address.
        if not (self.has_address and other.has_address):
            return True  # A different name alone proves nothing, because it may have been garbled.
        return self.address_key == other.address_key or names.agree(self.name, other.name)


def author_for(*, name: str, address: str, time: datetime, address_key: str = "") -> Author | None:
    """Get or create the author of a message that was sent at `time`. Return None if staff have erased this author."""
    author = find(name=name, address=address, address_key=address_key)
    if author is not None and author.is_importing:
        return author
    identity = Identity.of_sender(name, address, address_key)
    with unit_of_work():
        # The update finds no row if a sweep or staff have just deleted it.
        if author is not None and Author.objects.filter(pk=author.pk).update(is_importing=True, address_key=identity.address_key):
            # A sweep that has stalled during the whole import sees by the version that its findings are outdated.
            User._base_manager.filter(id=author.pk).update(version=F("version") + 1)
            author.refresh_from_db()
            return author
        if is_erased(name=name, address=address, address_key=address_key):
            return None
        return _create(identity, time)


def find(*, name: str, address: str, address_key: str = "") -> Author | None:
    """Return the existing author that `author_for` would return, without writing anything."""
    identity = Identity.of_sender(name, address, address_key)
    author = Author.objects.filter(key=identity.key).first()
    if author is not None:
        return author
    old_author = Author.objects.filter(key=identity.address_key, name=identity.name).first()
    if old_author is None or _has_doubtful_claim(old_author):
        return None
    return old_author


def is_erased(*, name: str, address: str, address_key: str = "") -> bool:
    return ErasedAuthor.objects.filter(key=Identity.of_sender(name, address, address_key).key).exists()


def extend_erasure(*, name: str, address: str) -> None:
    """Call it for the sender of a deleted text. If staff erased them under a garbled name, the right one is erased too."""
    identity = Identity.of_sender(name, address)
    if ErasedAuthor.objects.filter(address_key=identity.address_key).exists() and find(name=name, address=address) is None:
        with unit_of_work():
            ErasedAuthor.objects.get_or_create(key=identity.key, address_key=identity.address_key)


def address_keys() -> set[str]:
    """Return the digests of all authors' addresses, even those of erased ones."""
    present = {Identity.of_author(author).address_key for author in Author.objects.iterator()}
    return present | set(ErasedAuthor.objects.values_list("address_key", flat=True))


def sharing(address_key: str) -> QuerySet[Author]:
    """Return all authors of one address."""
    return Author.objects.filter(Q(address_key=address_key) | Q(key=address_key))


def is_any_taken_back(address_key: str) -> bool:
    """Return whether staff have taken the texts of one of an address's names back from a member."""
    return sharing(address_key).filter(was_taken_back=True).exists()


def _has_doubtful_claim(author: Author) -> bool:
    """Release 1.0.0 gave an address's texts to a member of any name. With a new row, that claim is decided again."""
    if author.address_key or author.member_id is None:
        return False
    member = User.objects.filter(id=author.member_id, renamed_at=None).first()  # A new name says nothing about the claim.
    return member is not None and not names.agree(member.name, author.name)


def _shown_name(name: str, address: str) -> str:
    masked = without_addresses(name, lambda found: found == address or " at " in name)
    shown = " ".join(masked.replace("…@…", "").split())
    first_letters = "".join(filter(str.isprintable, address[:2]))
    return shown[:NAME_MAX] or f"{first_letters}{names.NAMELESS_END}"


def _create(identity: Identity, time: datetime) -> Author:
    user_id = _free_id(first_imported_id(time))
    user = User.objects.create(id=user_id, name="-", folded_name=f"#{user_id}", password="!", created_at=now())  # noqa: S106 - unusable
    return Author.objects.create(
        user=user, key=identity.key, address_key=identity.address_key, name=identity.name, is_importing=True
    )


def _free_id(first: int) -> int:
    """Return the first imported id from `first` on that no author has or had."""
    while True:
        candidates = range(first, first + IDS_AT_ONCE * IMPORT_STEP, IMPORT_STEP)
        bounds = (candidates.start, candidates.stop)
        free = set(candidates)
        free -= set(User._base_manager.filter(id__range=bounds).values_list("id", flat=True))
        free -= set(Departure.objects.filter(user_id__range=bounds).values_list("user_id", flat=True))
        if free:
            return min(free)
        first = candidates.stop
