"""Queries whose lists can be longer than SQLite's limit on variables, which `service_suite` sets for all tests."""

import pytest
from board_web.accounts import renaming, selectors, services
from board_web.accounts.models import User
from board_web.forum.pictures import uses
from django.db import OperationalError
from service_suite import SQLITE_VARIABLES_MAX

pytestmark = [pytest.mark.ci, pytest.mark.usefixtures("database")]
TOO_MANY = range(SQLITE_VARIABLES_MAX + 1)


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_the_tests_have_sqlites_own_limit() -> None:
    with pytest.raises(OperationalError, match="too many SQL variables"):
        User.objects.filter(id__in=TOO_MANY).exists()


@pytest.mark.full
def test_a_page_full_of_mentions_finds_present_and_past_names() -> None:
    # Chinese has no spaces, so each word may begin with any of 19 names.
    words = [chr(0x5000 + number) + "欢迎参加本周六下午的读书会请带上你喜欢的那一本书" for number in range(1000)]
    present = services.account_create(name=words[0][:3], password=None)
    renamed = services.account_create(name=words[-1][:3], password=None)
    renaming.change_own(renamed, "Kim")
    found = {word: list(names.values()) for word, names in selectors.mention_candidates(words).items() if names}
    assert found == {words[0]: [present.name], words[-1]: ["Kim"]}


@pytest.mark.full
def test_any_number_of_people_and_pictures_can_be_looked_up() -> None:
    mina = services.account_create(name="mina", password=None)
    assert selectors.names_of([mina.id, *TOO_MANY])[mina.id] == "mina"
    uses.note_seen(mina, set(map(str, TOO_MANY)))
