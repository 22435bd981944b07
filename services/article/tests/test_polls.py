"""Polls through the REST API: voting, editing, hidden names, privacy, removal, and the events."""

from datetime import timedelta
from importlib import import_module
from typing import Any
from unittest.mock import patch

import pytest
from article import polls, services
from article.models import AnonymizedVotes, Article, Vote
from article.upkeep import poll_backfill
from article.upkeep.republishing import Articles
from at_once import at_once
from django.db import connection, transaction
from django.test import Client
from service_suite import client_of
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.publishing import now
from servicekit.rest.identity import Caller
from servicekit.testing import published
from servicekit.upkeep.republishing.tables import Logged, LoggedPart

pytestmark = [pytest.mark.usefixtures("database"), pytest.mark.ci]
JSON = "application/json"
AUTHOR, VOTER, OTHER, STAFF = 7, 424242424242, 8, 9
POLL = {"question": "Who is coming?", "options": ["yes", "no"], "multiple": False, "names_shown": True, "closes_at": None}


def write(**changes: Any) -> Any:
    return client_of(AUTHOR).post("/v1/articles", {"board_id": "1", "title": "t", "content": "", "poll": POLL | changes}, JSON)


def path_of_new(**changes: Any) -> str:
    return f"/v1/articles/{write(**changes).json()['id']}"


def vote(path: str, user_id: int, *choices: int, version: int = 1) -> Any:
    return client_of(user_id).put(f"{path}/votes/me", {"choices": choices, "version": version}, JSON)


def edit(path: str, **changes: Any) -> Any:
    return client_of(AUTHOR).patch(path, {"poll": POLL | changes}, JSON)


def code(response: Any) -> str:
    return str(response.json()["errors"][0]["code"])


def counts(path: str) -> list[int]:
    return [result["count"] for result in Client().get(f"{path}/poll").json()["results"]]


def voter_counts() -> list[int]:
    return [event.data["voter_count"] for event in published("article.voted")]


def test_a_vote_can_be_repeated_changed_and_withdrawn() -> None:
    path = path_of_new()
    assert published()[0].data["has_poll"] is True
    vote(path, OTHER, 0)
    assert vote(path, VOTER, 0).json() == vote(path, VOTER, 0).json()
    assert vote(path, VOTER, 1).json()["results"] == [
        {"text": "yes", "count": 1, "voter_ids": [str(OTHER)], "is_chosen": False},
        {"text": "no", "count": 1, "voter_ids": [str(VOTER)], "is_chosen": True},
    ]
    assert [vote(path, VOTER, *choices).status_code for choices in ((), (-1,), (2,), (0, 1))] == [400, 400, 409, 409]
    assert Client().delete(f"{path}/votes/me").status_code == 401
    for _ in range(2):
        assert client_of(VOTER).delete(f"{path}/votes/me").json()["voter_count"] == 1
    assert (counts(path), voter_counts()) == ([1, 0], [1, 2, 2, 1])


def test_concurrent_votes_count_once_for_each_voter() -> None:
    article_id = int(write(multiple=True).json()["id"])
    voters = [Caller(user_id, "voter") for user_id in (1, 2, 1, 2, 1, 3)]
    at_once([lambda by=by: services.vote_set(article_id=article_id, by=by, choices=[1, 0, 1]) for by in voters])
    assert (counts(f"/v1/articles/{article_id}"), voter_counts(), Article.objects.get().vote_version) == ([3, 3], [1, 2, 3], 3)


def test_hidden_names_are_in_no_response_and_no_event() -> None:
    path, staff = path_of_new(names_shown=False), client_of(STAFF, staff=True)
    client_of(VOTER).put(f"{path}/votes/me", {"choices": [1], "version": 1}, JSON, headers={"X-Correlation-Id": str(VOTER)})
    assert counts(path) == [0, 1]
    for reader in (Client(), client_of(AUTHOR), staff):
        assert str(VOTER).encode() not in reader.get(path).content + reader.get(f"{path}/poll").content
        assert reader.get(f"/v1/writers/{VOTER}/votes").status_code in (401, 403)
    assert [row for row in OutboxEvent.objects.all() if str(VOTER).encode() in bytes(row.value) + row.key.encode()] == []
    assert published()[-1].data.keys() == {"article_id", "voter_count", "vote_version"}


def test_an_edit_never_changes_what_a_vote_means() -> None:
    assert code(edit(path_of_new(names_shown=False))) == "names_hidden"
    path = path_of_new(question="Who?", options=["a", "b"], multiple=True)
    assert edit(path).json()["poll"] == POLL
    assert code(vote(path, VOTER, 0)) == "poll_changed"
    vote(path, VOTER, 0, version=2)
    for change in ({"question": "Who pays?"}, {"options": ["yes!", "no"]}, {"multiple": True}, {"names_shown": False}):
        assert code(edit(path, **change)) == "poll_has_votes"
    assert code(client_of(AUTHOR).patch(path, {"poll": None}, JSON)) == "poll_has_votes"
    assert client_of(AUTHOR).patch(path, {"title": "new"}, JSON).json()["poll"] == POLL
    assert code(edit(path, options=["maybe", "no", "yes"])) == "poll_has_votes"
    assert edit(path, options=["maybe", "yes", "no"]).status_code == 200
    assert counts(path) == [0, 1, 0]


def test_bad_polls_are_refused_and_texts_become_lines() -> None:
    for options in (["a"], ["a", ""], ["a", "b" * 101], [str(number) for number in range(21)], "ab"):
        assert write(options=options).status_code == 400
    for time in ("0001-01-01T00:00:00+09:00", "soon"):
        assert write(closes_at=time).status_code == 400
    assert (code(write(options=["a", " a"])), code(write(closes_at="9999-12-31T23:59:59Z"))) == ("duplicate", "poll_year")
    assert code(write(closes_at=now() - timedelta(minutes=1))) == "poll_over"
    poll = write(question="a\nb", options=["c\r\nd", "e"], closes_at="2999-01-01T09:00:00+09:00").json()["poll"]
    assert poll == POLL | {"question": "a b", "options": ["c d", "e"], "closes_at": "2999-01-01T00:00:00.000Z"}


def test_a_poll_follows_its_closing_time_and_its_post(monkeypatch: pytest.MonkeyPatch) -> None:
    path, staff, voter = path_of_new(), client_of(STAFF, staff=True), client_of(VOTER)
    vote(path, VOTER, 0)
    monkeypatch.setattr(polls, "VOTERS_MAX", 1)
    assert (code(vote(path, OTHER, 0)), vote(path, VOTER, 1).status_code) == ("poll_full", 200)
    staff.put(f"{path}/locked", {}, JSON)
    assert code(vote(path, VOTER, 0)) == "poll_closed"
    staff.delete(f"{path}/locked")
    edit(path, closes_at=now())
    assert code(vote(path, VOTER, 0, version=2)) == code(voter.delete(f"{path}/votes/me")) == "poll_closed"
    assert voter.get(f"{path}/poll").json()["is_open"] is False
    staff.put(f"{path}/hidden", {"reason": "spam"}, JSON)
    assert [reader.get(f"{path}/poll").status_code for reader in (voter, client_of(AUTHOR), staff)] == [403, 200, 200]
    assert vote(path, AUTHOR, 0).status_code == 403
    staff.patch("/v1/boards/3", {"reading": "staff"}, JSON)
    staff.put(f"{path}/board", {"board_id": "3"}, JSON)
    assert voter.get(f"{path}/poll").status_code == vote(path, VOTER, 0).status_code == 404


def test_votes_are_listed_for_their_owner_and_leave_with_the_voter_or_the_post() -> None:
    emptied, deleted, closed = paths = [path_of_new() for _ in range(3)]
    for path in paths:
        vote(path, VOTER, 1)
    first = client_of(VOTER).get(f"/v1/writers/{VOTER}/votes?page_size=2").json()
    rest = client_of(VOTER).get(f"/v1/writers/{VOTER}/votes?cursor={first['next_cursor']}").json()
    assert first["items"] + rest["items"] == [{"article_id": path.split("/")[-1], "options": ["no"]} for path in paths[::-1]]
    client_of(AUTHOR).delete(f"{emptied}/text")
    client_of(AUTHOR).delete(deleted)
    assert code(Client().get(f"{emptied}/poll")) == code(vote(emptied, VOTER, 0)) == "no_poll"
    edit(closed, closes_at=now())
    assert client_of(OTHER).delete(f"/v1/writers/{VOTER}/votes").status_code == 403
    assert client_of(STAFF, staff=True).delete(f"/v1/writers/{VOTER}/votes").json() == {"removed": 1, "remaining": 0}
    assert (Vote.objects.count(), voter_counts()) == (0, [1, 1, 1, 0, 0])
    assert published()[-1].data["action"] == "remove_votes"


def test_a_republish_states_the_votes_above_the_version_in_the_log() -> None:
    vote(path_of_new(), VOTER, 0)
    article, table = Article.objects.get(), Articles()
    logged = Logged(table, {"article-votes": LoggedPart(5, "another digest", {})})
    with transaction.atomic():
        updated, voted = table.restate({article.id: logged})
    assert updated.data["has_poll"] is True
    assert voted.data == {"article_id": str(article.id), "voter_count": 1, "vote_version": 6}


def leave(user_id: int) -> Any:
    """Send the request with which web removes the votes of a deleted account."""
    return client_of(user_id).delete(f"/v1/writers/{user_id}/votes").json()


@pytest.mark.full
@pytest.mark.parametrize("closed_by", ["time", "locked", "hidden"])
def test_a_closed_poll_keeps_its_totals_without_the_voter_until_it_is_reopened(closed_by: str) -> None:
    closed = path_of_new(multiple=True)
    still_open = path_of_new(multiple=True)
    staff = client_of(STAFF, staff=True)
    for path in (closed, still_open):
        vote(path, VOTER, 0, 1)
        vote(path, OTHER, 0)
        vote(path, AUTHOR, 1)
    if closed_by == "time":
        edit(closed, multiple=True, closes_at=now())
    else:
        staff.put(f"{closed}/{closed_by}", {"reason": "over"}, JSON)

    assert leave(VOTER) == leave(OTHER) == {"removed": 2, "remaining": 0}
    assert leave(VOTER) == {"removed": 0, "remaining": 0}
    poll = staff.get(f"{closed}/poll").json()
    assert poll["voter_count"] == 3
    assert [(result["count"], result["voter_ids"]) for result in poll["results"]] == [(2, []), (2, [str(AUTHOR)])]
    assert set(Vote.objects.values_list("user_id", flat=True)) == {AUTHOR}
    assert counts(still_open) == [0, 1]

    if closed_by == "time":
        edit(closed, multiple=True)
    else:
        staff.delete(f"{closed}/{closed_by}")
    assert counts(closed) == [0, 1]
    assert published()[-1].data["voter_count"] == 1


@pytest.mark.parametrize("deleted_part", ["", "/text"])
def test_anonymized_votes_protect_the_options_are_republished_and_leave_with_the_post(deleted_part: str) -> None:
    path = path_of_new()
    vote(path, VOTER, 0)
    edit(path, closes_at=now())
    leave(VOTER)
    assert code(edit(path, options=["a", "b"], closes_at=now())) == "poll_has_votes"
    client_of(AUTHOR).patch(path, {"title": "The result"}, JSON)
    table = Articles()
    with transaction.atomic():
        updated, voted = table.restate({Article.objects.get().id: Logged(table, {})})
    assert updated.data["poll_text"] == "Who is coming?\nyes\nno"
    assert voted.data["voter_count"] == 1
    client_of(AUTHOR).delete(path + deleted_part)
    assert not AnonymizedVotes.objects.exists()


def test_polls_from_before_the_migration_are_published_once_in_their_version() -> None:
    visible, hidden, removed, deleted = [path_of_new() for _ in range(4)]
    client_of(STAFF, staff=True).put(f"{hidden}/hidden", {"reason": "spam"}, JSON)
    client_of(AUTHOR).patch(removed, {"poll": None}, JSON)
    migration = import_module("article.migrations.0012_poll_totals_and_backfill").Migration
    with connection.cursor() as cursor:
        cursor.execute(migration.operations[-1].sql)
    client_of(AUTHOR).delete(deleted)
    earlier_count = len(published())

    assert poll_backfill.publish_batch()
    assert not poll_backfill.publish_batch()
    (event,) = published()[earlier_count:]
    assert visible.endswith(event.subject)
    assert (event.data["version"], event.data["poll_text"]) == (1, "Who is coming?\nyes\nno")


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_two_overlapping_removals_keep_a_vote_only_once() -> None:
    """Both have listed the vote before either has locked its article."""
    path = path_of_new()
    vote(path, VOTER, 0)
    edit(path, closes_at=now())
    with patch.object(polls.changes, "note") as note:
        assert polls.vote_anonymize(Article.objects.get(), VOTER)
    note.assert_called_once_with(str(Article.objects.get().id))
    assert not polls.vote_anonymize(Article.objects.get(), VOTER)
    assert counts(path) == [1, 0]


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_republish_invents_no_deletion_for_an_article_of_which_only_votes_are_left() -> None:
    table = Articles()
    logged = Logged(table, {"article-votes": LoggedPart(5, "a digest", {})})
    with transaction.atomic():
        assert list(table.restate({100: logged})) == []
