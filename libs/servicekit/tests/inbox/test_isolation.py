"""Tests that a handler's changes to its context and its event reach nobody else, and that other apps' modules are named."""

import decimal
import sys
import types
from contextvars import ContextVar
from functools import partial, wraps

import pytest
from django.apps import apps
from django.core.cache import caches
from django.core.checks import run_checks
from django.db import transaction
from django.urls import get_urlconf, set_urlconf
from django.utils import timezone, translation
from servicekit.inbox import handles, handling
from servicekit.outbox import NewEvent
from servicekit.testing import deliver

pytestmark = [pytest.mark.usefixtures("database"), pytest.mark.parametrize("database", ["sqlite"], indirect=True)]
PLACED = NewEvent("placed", 7, {"items": [{"name": "tea"}]}, topic="orders", headers={"tenant": "acme"})
on_placed = handles("placed", topic="orders")
tenant = ContextVar("tenant", default=None)


@pytest.fixture(autouse=True)
def no_handlers(monkeypatch, settings):
    monkeypatch.setattr(handling, "_handlers", {})
    settings.USE_I18N = True


def state():
    return (
        translation.get_language(),
        timezone.get_current_timezone_name(),
        get_urlconf(),
        tenant.get(),
        decimal.getcontext().prec,
    )


def change_state(event=None):
    translation.activate("de")
    timezone.activate("Asia/Tokyo")
    set_urlconf("other.urls")
    tenant.set("acme")
    decimal.getcontext().prec = 2


async def change_state_async(event):
    change_state()


def change_state_later(event):
    transaction.on_commit(change_state)


@pytest.mark.parametrize("changing", [change_state, change_state_async, change_state_later])
def test_the_next_handler_the_next_event_and_the_caller_keep_their_context(changing):
    before, seen = state(), []
    on_placed(changing)
    on_placed(lambda event: (seen.append(state()), transaction.on_commit(lambda: seen.append(state()))))
    deliver(PLACED), deliver(PLACED)
    assert [*seen, state()] == [before] * 5


def test_a_callback_has_the_language_of_its_handler_and_no_handler_that_of_its_caller():
    default, seen = state(), []

    @on_placed
    def mail(event):
        seen.append(state())
        translation.activate("de")
        transaction.on_commit(lambda: seen.append(translation.get_language()))

    with translation.override("fr"), timezone.override("Europe/Paris"):
        deliver(PLACED)
        assert translation.get_language() == "fr"
    assert seen == [default, "de"]


def test_handlers_keep_one_client_of_a_cache():
    clients = []
    on_placed(lambda event: clients.append(caches["default"]))
    deliver(PLACED), deliver(PLACED)
    assert clients[0] is clients[1]


def test_each_handler_gets_the_event_as_it_was_published():
    seen = []
    for _ in range(3):
        on_placed(lambda event: seen.append((event.data["items"][0].pop("name"), event.headers.pop("tenant"))))
    deliver(PLACED)
    assert seen == [("tea", "acme")] * 3


def pack(event, key="item"):
    return event.data[key]


@pytest.mark.parametrize("handler", [pack, partial(pack, key="size"), wraps(pack)(partial(pack))], ids=range(3))
def test_an_exception_names_its_handler_and_line(handler):
    on_placed(lambda event: None)
    on_placed(handler)
    with pytest.raises(KeyError) as caught:
        deliver(PLACED)
    assert caught.value.__notes__ == [f"in the handler {__name__}.pack, at {__file__}:{pack.__code__.co_firstlineno + 1}"]


def test_a_check_names_a_consumers_module_that_cannot_be_imported(tmp_path, monkeypatch, settings):
    (tmp_path / "chat").mkdir()
    (tmp_path / "chat/__init__.py").touch()
    (tmp_path / "chat/consumers.py").write_text("import absent_package\n")
    monkeypatch.syspath_prepend(tmp_path)
    chat = types.SimpleNamespace(name="chat", module=__import__("chat"))
    monkeypatch.setattr("servicekit.inbox.discovery.apps", types.SimpleNamespace(get_app_configs=lambda: [chat]))
    try:
        (error,) = [message for message in run_checks([apps.get_app_config("servicekit")]) if message.id == "servicekit.E020"]
        assert "chat.consumers" in error.msg and "absent_package" in error.msg and "INBOX_IGNORED_APPS" in error.msg
        settings.INBOX_IGNORED_APPS = ["chat"]
        assert handling.declared_groups() == []
    finally:
        del sys.modules["chat"]
