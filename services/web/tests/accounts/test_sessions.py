"""Tests that sessions and accounts, which are loaded with plain SQL, are what Django's ORM would load."""

from datetime import timedelta
from typing import Any

import pytest
from board_web.accounts.models import User
from board_web.accounts.services import account_create
from board_web.accounts.sessions import SessionStore
from django.contrib.sessions.backends import db
from django.contrib.sessions.models import Session
from django.forms.models import model_to_dict
from django.utils import timezone


def test_account_has_the_values_that_the_orm_gives(database: Any) -> None:
    user_id = account_create(name="minji", password="outbox before broker", is_staff=True).id
    User.objects.update(suspended_at=timezone.now())
    loaded, expected = User.objects.get(pk=user_id), User.objects.filter(id=user_id).get()
    assert repr(model_to_dict(loaded)) == repr(model_to_dict(expected))  # Equality would take 1 for True.
    assert User.objects.by_id(user_id + 1) is None
    User.objects.update(folded_name="#1")  # The row of an imported author.
    with pytest.raises(User.DoesNotExist):
        User.objects.get(pk=user_id)


def test_session_of_djangos_engine_loads_until_it_ends(database: Any) -> None:
    stored = db.SessionStore()
    stored["name"] = "minji"
    stored.create()
    assert SessionStore(stored.session_key)["name"] == "minji"
    Session.objects.update(expire_date=timezone.now() - timedelta(seconds=1))
    for key in (stored.session_key, "unknown-key"):
        session = SessionStore(key)
        assert session.load() == {} and session.session_key is None
