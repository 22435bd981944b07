"""With `first_is_staff`, the first person who signs up becomes staff.

The site sets it when it offers drills (failure experiments on its Kafka cluster), so that a learner can start them.
"""

import threading
from typing import Any

import pytest
from board_web.accounts import services
from board_web.accounts.models import User

PASSWORD = "outbox before broker"


def sign_up(name: str, **options: Any) -> User:
    return services.sign_up(name=name, password=PASSWORD, address="127.0.0.1", **options)


def test_first_sign_up_becomes_staff_only_if_that_is_enabled(database: Any) -> None:
    assert not sign_up("jun_h").is_staff
    assert sign_up("minji", first_is_staff=True).is_staff
    assert not sign_up("소나무", first_is_staff=True).is_staff
    assert list(User.objects.filter(is_staff=True).values_list("name", flat=True)) == ["minji"]


@pytest.mark.parametrize(("password", "is_staff"), [(PASSWORD, False), (None, True)])
def test_first_sign_up_is_staff_only_if_no_staff_can_log_in_yet(database: Any, password: str | None, is_staff: bool) -> None:
    """Staff accounts for sample data and scripts have no password, so they do not count."""
    services.account_create(name="operator", password=password, is_staff=True)
    assert sign_up("minji", first_is_staff=True).is_staff == is_staff


def test_only_one_of_several_concurrent_sign_ups_becomes_staff(database: Any) -> None:
    barrier = threading.Barrier(6)
    found: list[User] = []

    def sign_up_with_the_others(name: str) -> None:
        from django.db import connection

        barrier.wait()
        try:
            found.append(sign_up(name, first_is_staff=True))
        finally:
            connection.close()

    threads = [threading.Thread(target=sign_up_with_the_others, args=(f"person{number}",)) for number in range(6)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(found) == 6 and sum(user.is_staff for user in found) == 1
    assert User.objects.filter(is_staff=True).count() == 1
