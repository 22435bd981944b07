"""Tests of changing a name: its events, the monthly limit, and the reservation of the former name."""

from contextlib import suppress
from datetime import timedelta
from functools import partial

import pytest
from at_once import at_once
from board_web.accounts import events, expiry, renaming, selectors, services
from board_web.accounts.models import FormerName, User
from board_web.club.personal import export, leaving
from board_web.forum.mail import reset_mail
from django.db.models import F
from servicekit.rest.problems import BadInput, FieldConflict
from servicekit.testing import published

PASSWORD = "outbox before broker"
pytestmark = [pytest.mark.ci, pytest.mark.usefixtures("database")]


def person(name: str, *, is_staff: bool = False) -> User:
    return services.account_create(name=name, password=PASSWORD, is_staff=is_staff)


def log_in(name: str, password: str = PASSWORD) -> User:
    return services.log_in(name=name, password=password, address="127.0.0.1")


def let_days_pass(days: int) -> None:
    User.objects.update(renamed_at=F("renamed_at") - timedelta(days=days))
    FormerName.objects.update(reserved_until=F("reserved_until") - timedelta(days=days))
    expiry.sweep()


def test_a_change_is_published_once_exported_and_erased_with_the_account() -> None:
    olga = person("olga")
    for _ in range(2):
        renaming.change_own(olga, "Olga")
    _, named, updated = published()
    assert (named.data["name"], named.aggregateversion, updated.type) == ("Olga", 2, "user.updated")
    assert events.state(User.objects.get())[0].data == named.data and "renamed_at" in named.data
    assert export._account(olga)["former_names"] == ["olga"]
    leaving.account_delete(olga, by=olga)
    assert not FormerName.objects.exists()


@pytest.mark.full
def test_the_old_name_is_reserved_and_the_new_one_fixed_for_30_days() -> None:
    olga, other = person("olga"), person("other")
    renaming.change_own(olga, "helga")
    let_days_pass(29)
    for name in ("olga", "OLGA", "oIga", "ól.ga", "heIga"):
        for take in (person, partial(renaming.change_own, other)):
            with pytest.raises(FieldConflict):
                take(name)
    with pytest.raises(BadInput, match="changed again at"):
        renaming.change_own(olga, "inga")
    assert log_in("olga") == log_in("helga") == olga

    let_days_pass(1)
    assert not FormerName.objects.exists() and published()[-1].aggregateversion == 3
    renaming.change_own(other, "olga")
    renaming.change_own(olga, "inga")
    assert log_in("olga") == other


def test_only_staff_can_undo_their_change() -> None:
    olga, staff = person("olga"), person("mina", is_staff=True)
    renaming.change_as_staff(olga, "helga", by=staff)
    with pytest.raises(BadInput, match="changed again at"):
        renaming.change_own(olga, "olga")
    renaming.change_as_staff(olga, "olga", by=staff)
    assert FormerName.objects.get().name == "helga"


def test_a_member_renamed_by_staff_logs_in_with_the_old_name_until_they_know_the_new_one() -> None:
    olga = person("olga")
    renaming.change_as_staff(olga, "helga", by=person("mina", is_staff=True))
    renaming.dismiss_notice(olga, "an outdated page")
    let_days_pass(90)
    newcomer = services.account_create(name="olga", password="a quite different one")
    assert (log_in("olga"), log_in("olga", "a quite different one")) == (olga, newcomer)
    assert reset_mail._recipients("olga") == [olga.id, newcomer.id]
    renaming.dismiss_notice(olga, "helga")
    with pytest.raises(services.WrongPassword):
        log_in("olga")


def test_a_reset_finds_present_and_former_names_in_any_script() -> None:
    olga = person("Ольга")
    renaming.change_own(olga, "Ελένη")
    assert reset_mail._recipients("ольга") == reset_mail._recipients("Ελένη") == [olga.id]


def test_a_mention_of_a_former_name_links_to_no_member_with_a_shorter_name() -> None:
    renaming.change_own(person("Jun"), "JUN")
    renaming.change_own(person("Jun Park"), "hiker")
    assert selectors.mentioned_by(["Jun Park", "Jun"]) == {"Jun Park": None, "Jun": "JUN"}


def test_of_concurrent_changes_one_gets_a_name_and_one_counts_for_a_member() -> None:
    olga, mina, jun = person("olga"), person("mina"), person("jun")

    def change(user: User, name: str) -> None:
        with suppress(BadInput):
            renaming.change_own(User.objects.get(id=user.id), name)

    # The first two names look alike, but no unique index rejects them.
    wishes = [(olga, "Lisa Lee"), (mina, "lisalee"), (jun, "kim"), (jun, "park")]
    at_once([partial(change, *wish) for wish in wishes])
    assert FormerName.objects.count() == 2


def test_a_sign_up_cannot_take_a_name_that_was_reserved_after_its_first_check(monkeypatch: pytest.MonkeyPatch) -> None:
    def take_and_give_up(*_: object) -> None:
        renaming.change_own(services.account_create(name="olga", password=None), "helga")

    monkeypatch.setattr(services, "check_password_rules", take_and_give_up)
    with pytest.raises(FieldConflict, match="reserved"):
        person("olga")
