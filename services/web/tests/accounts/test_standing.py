"""Tests of suspensions and staff status: which tokens they revoke, which events they publish, and who may change them.

An account's "standing" is whether it is suspended, staff or waiting for approval. `Decision` is the moderation log.

Tokens are signed, so services need a list to reject revoked ones. The web service keeps that list in `Revocation` rows and writes
it to Valkey, and the worker's `Announcer` writes it again if it is missing. `revocations.known` is a service's copy.
The list has each account's lowest valid generation: a counter that every token carries, and that a revocation increases.
`announcer.check()` is one such write. `standing.revoke_tokens` revokes all tokens of an account.
"""

from contextlib import suppress
from datetime import timedelta
from functools import partial
from typing import Any

import pytest
from at_once import at_once
from board_rules.decisions.models import Decision
from board_web.accounts import expiry, keys, revoking, services, standing
from board_web.accounts.models import Revocation, User
from django.core.exceptions import PermissionDenied
from django.test import Client, RequestFactory
from peers.valkey import ValkeyServer
from redis.exceptions import OutOfMemoryError
from rest_framework.exceptions import AuthenticationFailed
from rest_framework.request import Request
from servicekit.outbox.publishing import now
from servicekit.rest import revocations
from servicekit.rest.identity import TokenAuthentication
from servicekit.rest.problems import BadInput, NotFound
from servicekit.runtime.valkey_names import REVOKED_TOKENS
from servicekit.testing import published

PASSWORD = "outbox before broker"
HOUR = timedelta(hours=1)
pytestmark = pytest.mark.usefixtures("database")


@pytest.fixture
def valkey(server: ValkeyServer, settings: Any, monkeypatch: pytest.MonkeyPatch) -> ValkeyServer:
    """An empty Valkey, and a service that has read nothing yet."""
    settings.VALKEY_URL = server.url
    monkeypatch.setattr(revocations, "known", revocations.Revocations())
    monkeypatch.setattr("servicekit.outbox.publishing.wake_relay", lambda: None)
    with server.client() as client:
        client.flushall()
    return server


def person(name: str, *, is_staff: bool = False) -> User:
    return services.account_create(name=name, password=PASSWORD, is_staff=is_staff)


def is_accepted(token: str) -> bool:
    """Whether a service accepts the token after its next refresh of the revocation list."""
    revocations.known.refresh()
    try:
        TokenAuthentication().authenticate(Request(RequestFactory().get("/", headers={"Authorization": f"Bearer {token}"})))
    except AuthenticationFailed as error:
        if error.get_codes() != "token_revoked":
            raise
        return False
    return True


def ask_for_token(name: str, password: str = PASSWORD) -> Any:
    return Client().post("/v1/tokens", {"name": name, "password": password}, content_type="application/json")


@pytest.mark.usefixtures("valkey")
def test_suspension_revokes_tokens_gives_its_reason_and_is_published() -> None:
    mina, spammer = person("mina", is_staff=True), person("spammer")
    token, until = ask_for_token("spammer").json()["token"], now() + HOUR
    # A login that is under way has loaded the account before the suspension.
    stale_spammer = User.objects.get(id=spammer.id)
    for _ in range(2):  # The repeated suspension must add no event and no log entry.
        standing.suspend(spammer, by=mina, reason=" sells\r\nwatches ", until=until)
    assert not is_accepted(token) and is_accepted(keys.token_for(mina, HOUR))
    assert not is_accepted(keys.token_for(stale_spammer, HOUR)), "a log-in that was under way gets no usable token"
    refusal = ask_for_token("spammer")
    assert (refusal.status_code, refusal.json()["code"]) == (403, "suspended")
    assert "sells watches" in refusal.json()["title"] and f"{until:%Y-%m-%dT%H:%M}" in refusal.json()["title"]
    # Without the right password, nobody learns that the account is suspended.
    assert ask_for_token("spammer", "a guess").json() == ask_for_token("mina", "a guess").json()

    # After the suspension is lifted, new tokens work, but the old token stays revoked.
    standing.unsuspend(spammer, by=None, reason="")
    assert is_accepted(ask_for_token("spammer").json()["token"]) and not is_accepted(token)
    updates = [event.data for event in published("user.updated")]
    assert [(update["suspended_reason"], update["staff_id"], update["version"]) for update in updates] == [
        ("sells watches", str(mina.id), 2),
        ("", None, 3),
    ]
    assert list(Decision.objects.order_by("id").values_list("action", "subject_id", "staff_id")) == [
        ("suspend", spammer.id, mina.id),
        ("unsuspend", spammer.id, None),
    ]


def test_suspension_expires_and_requires_a_reason_and_a_future_end() -> None:
    spammer = person("spammer")
    for reason, until, expected in (
        (" \0", None, ("reason", "required", "a reason is needed")),
        ("x" * 201, None, ("reason", "max_length", "at most 200 characters are allowed")),
        ("spam", now(), ("until", "past", "a time in the future is needed")),
    ):
        with pytest.raises(BadInput) as refusal:
            standing.suspend(spammer, by=None, reason=reason, until=until)
        assert (refusal.value.field, refusal.value.code, refusal.value.problem) == expected
    standing.suspend(spammer, by=None, reason="spam", until=now() + HOUR)
    User.objects.update(suspended_until=now())
    assert ask_for_token("spammer").status_code == 201


@pytest.mark.usefixtures("valkey")
def test_tokens_are_revoked_on_loss_of_staff_status_password_change_and_deletion() -> None:
    mina = person("mina", is_staff=True)
    for change in (
        lambda: standing.set_staff(mina, False, by=None),
        lambda: services.password_change(mina, password=PASSWORD, new_password="another long one", address="127.0.0.1"),
        lambda: (standing.revoke_tokens(mina), User.objects.all().delete()),
    ):
        token = keys.token_for(mina, HOUR)
        assert is_accepted(token), "a new token must work even within the second of the last revocation"
        change()
        assert not is_accepted(token)
    # A revocation is kept until every token that it covers has expired.
    expiry.sweep()
    assert Revocation.objects.count() == 1
    Revocation.objects.update(revoked_at=now() - revoking.LIFETIME_MAX - HOUR)
    expiry.sweep()
    assert not Revocation.objects.exists()


def test_revocations_survive_a_valkey_that_is_emptied_or_down(valkey: ValkeyServer) -> None:
    mina, other, announcer = person("one"), person("other"), revoking.Announcer()
    minas_token, others_token = keys.token_for(mina, HOUR), keys.token_for(other, HOUR)
    standing.revoke_tokens(mina)
    assert not is_accepted(minas_token)
    # Valkey loses the list, but the service keeps its copy.
    with valkey.client() as client:
        client.flushall()
    assert not is_accepted(minas_token)
    # While Valkey is down, a new revocation cannot reach the service, and the worker warns of that.
    valkey.kill()
    try:
        standing.revoke_tokens(other)
        announcer.check()
        assert not is_accepted(minas_token) and is_accepted(others_token) and announcer.warning() is not None
    finally:
        valkey.start()
    # Once Valkey is back, the worker writes the whole list again.
    announcer.check()
    revocations.known = revocations.Revocations()  # a restarted service
    assert not is_accepted(minas_token) and not is_accepted(others_token) and announcer.warning() is None


def test_web_takes_its_first_list_from_the_database(valkey: ValkeyServer, monkeypatch: pytest.MonkeyPatch) -> None:
    mina, jun = person("mina"), person("jun")
    minas_token, juns_token = keys.token_for(mina, HOUR), keys.token_for(jun, HOUR)
    standing.revoke_tokens(mina)
    with valkey.client() as client:
        client.flushall()
    monkeypatch.setattr(revocations.known, "_keep_reading", lambda: None)
    revocations.follow()
    revoking.load_if_unknown()
    of_another_service = revocations.Revocations()
    of_another_service.refresh()
    assert of_another_service.is_revoked(mina.id, 0)
    assert not is_accepted(minas_token) and is_accepted(juns_token)


@pytest.mark.usefixtures("valkey")
def test_an_older_list_in_valkey_brings_no_revoked_token_back() -> None:
    mina = person("mina")
    token = keys.token_for(mina, HOUR)
    standing.revoke_tokens(mina)
    assert not is_accepted(token)
    revocations.announce({})  # Write an empty list.
    assert not is_accepted(token) and is_accepted(keys.token_for(mina, HOUR))
    # A restored database may really be back at generation 0. So a token of that generation is valid if it is issued later.
    is_revoked = revocations.known.is_revoked(mina.id, generation=0, issued_at=(now() + HOUR).timestamp())
    assert not is_revoked, "a login after a database restore must work"


def test_tokens_are_revoked_while_valkey_is_out_of_memory(valkey: ValkeyServer) -> None:
    mina, jun, announcer = person("mina"), person("jun"), revoking.Announcer()
    minas_token, juns_token = keys.token_for(mina, HOUR), keys.token_for(jun, HOUR)
    with valkey.client() as client, client.pubsub() as subscription:
        # With a limit of one byte, Valkey refuses ordinary writes. It must still store and publish the list.
        client.config_set("maxmemory", "1")
        try:
            with pytest.raises(OutOfMemoryError):
                client.set("anything", "else")
            subscription.subscribe(REVOKED_TOKENS)
            assert subscription.get_message(timeout=30)["type"] == "subscribe"
            standing.suspend(mina, by=None, reason="spam")
            assert not is_accepted(minas_token) and is_accepted(juns_token)
            assert subscription.get_message(timeout=30)["type"] == "message"
            standing.revoke_tokens(jun)
            assert not is_accepted(juns_token)
            # The worker also writes a lost list again.
            client.flushall()
            announcer.check()
            revocations.known = revocations.Revocations()  # a restarted service
            assert not is_accepted(minas_token) and not is_accepted(juns_token) and announcer.warning() is None
        finally:
            client.config_set("maxmemory", "0")


def test_last_member_of_staff_can_be_removed_only_by_the_operator() -> None:
    mina, member = person("mina", is_staff=True), person("member")
    services.account_ensure(name="program", is_staff=True)  # nobody can log in as this one
    with pytest.raises(standing.LastStaff):
        standing.set_staff(mina, False, by=mina)
    with pytest.raises(standing.LastStaff):
        standing.suspend(mina, by=mina, reason="tired")
    with pytest.raises(PermissionDenied):
        standing.set_staff(member, True, by=member)
    standing.set_staff(mina, False, by=None)
    assert not User.objects.get(id=mina.id).is_staff
    # The site now has no staff, but a newcomer must not get the status that a new site gives to its first account.
    assert not services.sign_up(name="next", password=PASSWORD, address="127.0.0.1", first_is_staff=True).is_staff


def test_one_stays_when_two_staff_remove_each_other_concurrently() -> None:
    mina, other = person("one", is_staff=True), person("other", is_staff=True)

    def remove(user_id: int, by: User) -> None:
        with suppress(PermissionDenied):
            standing.set_staff(User.objects.get(id=user_id), False, by=by)

    at_once([partial(remove, mina.id, other), partial(remove, other.id, mina)])
    assert User.objects.filter(is_staff=True).count() == 1


def test_an_approval_lets_a_waiting_account_in_once() -> None:
    mina, newcomer, signals = person("mina"), person("newcomer"), []
    standing.set_staff(mina, True, by=None)
    User.objects.filter(id=newcomer.id).update(is_waiting=True)

    def note(sender: type, user: User, **signal: Any) -> None:
        """Record that the Django signal `approved` was sent."""
        signals.append((sender, user))

    standing.approved.connect(note)
    for _ in range(2):
        standing.approve(newcomer, by=mina)
    standing.approved.disconnect(note)
    assert (signals, User.objects.get(id=newcomer.id).is_waiting) == ([(User, newcomer)], False)
    assert list(Decision.objects.filter(action="approve").values_list("staff_id", "reason")) == [(mina.id, "")]


def test_a_decision_needs_a_member_of_staff_and_an_account_that_exists() -> None:
    member = person("member")
    with pytest.raises(PermissionDenied, match=r"^only staff may decide about accounts$"):
        standing.set_staff(member, True, by=member)
    with pytest.raises(NotFound, match=r"^account not found: 7$"):
        standing.approve(User(id=7), by=None)
