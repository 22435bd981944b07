"""The fixture `board`, which simulates the other services by passing events straight to the inbox, and a real Valkey."""

import uuid
from collections.abc import Iterable, Iterator
from dataclasses import replace
from datetime import datetime, timedelta
from itertools import count
from typing import Any

import pytest
from django.utils import timezone
from event_histories import id_of
from notification import badges, caching
from notification.models import Beginning
from notification.valkey_names import ALIVE
from peers.valkey import ValkeyServer, valkey
from service_suite import client_of
from servicekit.consuming.positions import Step
from servicekit.envelope import Envelope, decode, encode, format_time
from servicekit.inbox.handling import make_inbox
from servicekit.rest import service_key

DAY = timedelta(days=1)


class Board:
    """Builds the events that the services would publish, and delivers each unless `is_held` is set. `log` has all of them."""

    def __init__(self) -> None:
        self.inbox, self.log, self.is_held = make_inbox(), list[Envelope](), False
        self.now = timezone.now() - DAY
        self._versions = count(1)
        self._made: dict[str, Envelope] = {}

    def deliver(self, events: Iterable[Envelope]) -> None:
        for event in events:
            self.inbox.apply(Step("topic", 0, 0, 1, is_repeated=True), event)

    def deliver_batch(self, events: Iterable[Envelope]) -> None:
        self.inbox.apply_all([], [replace(event, topic="topic") for event in events])

    def republished(self, events: Iterable[Envelope]) -> list[Envelope]:
        return [replace(event, id=str(uuid.uuid4()), republished=timezone.now()) for event in events]

    def _time(self, at: datetime | None = None) -> tuple[str, str]:
        """Advance the clock, and return a new id and its time."""
        self.now += timedelta(seconds=1)
        return id_of(at or self.now), format_time(at or self.now)

    def _publish(self, event_type: str, subject: object, version: int, /, **data: Any) -> Envelope:
        event = Envelope(str(uuid.uuid4()), "board/test", event_type, 1, self.now, str(subject), "some", version, "a-test", data)
        # Encoding and decoding validates the event against its schema.
        self.log.append(decode(encode(event)))
        if not self.is_held:
            self.deliver(self.log[-1:])
        return self.log[-1]

    def join(self, user_id: int, name: str, at: datetime | None = None) -> None:
        self._publish("user.created", user_id, 1, user_id=str(user_id), name=name, created_at=self._time(at)[1], version=1)

    def rename(self, user_id: int, name: str) -> None:
        joined = next(event for event in self.log if (event.type, event.subject) == ("user.created", str(user_id)))
        self._publish("user.created", user_id, 2, **joined.data | {"name": name, "renamed_at": self._time(None)[1], "version": 2})

    def leave(self, user_id: int) -> None:
        self._publish("user.deleted", user_id, 2, user_id=str(user_id), version=2)

    def _article(self, event_type: str, article_id: str, /, **data: Any) -> Envelope:
        version = next(self._versions)
        return self._publish(
            event_type, article_id, version, **{"board_id": "1"} | data | {"article_id": article_id, "version": version}
        )

    def post(self, by: int, content: str = "본문", title: str = "제목", at: datetime | None = None) -> str:
        article_id, time = self._time(at)
        fields = {"title": title, "content": content, "writer_id": str(by), "created_at": time, "modified_at": time}
        self._made[article_id] = self._article("article.created", article_id, **fields)
        return article_id

    def edit_post(self, article_id: str, **changes: Any) -> None:
        """Edit a post. This also restores a hidden one."""
        fields = self._made[article_id].data | changes | {"modified_at": self._time()[1]}
        self._article("article.updated", fields.pop("article_id"), **fields)

    def move_post(self, article_id: str, board_id: int) -> None:
        self._time()
        fields = self._made[article_id].data | {"board_id": str(board_id)}
        self._made[article_id] = self._article("article.updated", fields.pop("article_id"), **fields)

    def remove_post(self, article_id: str, *, hidden: bool = False, **more: Any) -> None:
        fields = {"created_at": self._made[article_id].data["created_at"]} | ({"reason": "광고"} if hidden else {})
        self._article("article.hidden" if hidden else "article.deleted", article_id, **fields, **more)

    def _comment(self, event_type: str, data: dict[str, Any]) -> Envelope:
        version = next(self._versions)
        return self._publish(event_type, data["article_id"], version, **data | {"comment_count": 1, "comment_version": version})

    def comment(
        self, by: int, article_id: str, content: str = "댓글", parent: str | None = None, at: datetime | None = None, id: str = ""
    ) -> str:
        made_id, time = self._time(at)
        fields = {"comment_id": id or made_id, "article_id": article_id, "parent_id": parent, "writer_id": str(by)}
        self._made[id or made_id] = self._comment("comment.created", fields | {"content": content, "created_at": time})
        return id or made_id

    def _ids(self, comment_id: str) -> dict[str, str]:
        return {"comment_id": comment_id, "article_id": self._made[comment_id].subject}

    def edit_comment(self, comment_id: str, content: str, **more: Any) -> None:
        self._comment("comment.updated", self._ids(comment_id) | more | {"content": content, "modified_at": self._time()[1]})

    def remove_comment(self, comment_id: str, **more: Any) -> None:
        self._comment("comment.deleted", self._ids(comment_id) | more)

    def restore_comment(self, comment_id: str, **more: Any) -> None:
        self._comment("comment.created", self._made[comment_id].data | more)

    def decide(self, action: str, kind: str, subject_id: object, *, by: int = 9) -> None:
        """Make a staff decision."""
        decision_id, time = self._time()
        fields = {"action": action, "kind": kind, "subject_id": str(subject_id), "staff_id": str(by), "reason": "광고"}
        event_type = "comment.decided" if kind == "comment" else "article.decided"
        self._publish(event_type, decision_id, 1, decision_id=decision_id, article_id=None, created_at=time, **fields)

    def call_api(self, user_id: int, method: str, path: str, body: Any = None, **query: Any) -> Any:
        """Call the REST API as this user, assert success, and return the response's body."""
        client = client_of(user_id)
        given = {"data": query} if method == "get" else {"data": body, "content_type": "application/json"}
        response = getattr(client, method)(f"/v1/{path}", **given)
        assert response.status_code in (200, 204), response.content
        return response.json() if response.content else None

    def set_blocks(self, user_id: int, blocked_ids: list[str]) -> None:
        """Send the user's blocks as the web service does."""
        response = client_of(user_id).put(
            "/v1/blocks", {"user_ids": blocked_ids}, "application/json", headers=service_key.headers()
        )
        assert response.status_code == 204, response.content

    def lines(self, user_id: int) -> list[dict[str, Any]]:
        """Return the member's list, which has one line for each group of notifications."""
        return list(self.call_api(user_id, "get", "notifications", page_size=100)["items"])

    def summary(self, user_id: int) -> list[tuple[str, int, bool]]:
        """Return (kind, count, is read) for each line of the user's notification list."""
        return [(line["kind"], line["count"], line["read"]) for line in self.lines(user_id)]

    def unseen(self, user_id: int) -> int:
        """Return the number on the member's badge."""
        return int(self.call_api(user_id, "get", "notifications/count")["unseen"])


@pytest.fixture(scope="session")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ValkeyServer]:
    with valkey(tmp_path_factory.mktemp("valkey")) as found:
        yield found


@pytest.fixture
def board(database: Any, server: ValkeyServer, settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Board]:
    """The service's database was created two days ago, and three members have joined since: 1 민지, 2 Jun, 3 철수."""
    settings.VALKEY_URL = server.url
    badges.valkey().flushall()
    badges.valkey().set(ALIVE, badges.CURRENT)
    monkeypatch.setattr("notification.api.freshness.is_behind", lambda: False)
    # Every member's totals are cached, so that every test would notice an outdated one.
    monkeypatch.setattr(caching, "ROWS_MIN", 0)
    caching.cache.clear()
    Beginning.objects.update(at=timezone.now() - 2 * DAY)
    found = Board()
    for user_id, name in enumerate(("민지", "Jun", "철수"), 1):
        found.join(user_id, name)
    yield found
    badges.changed_members.take(0)
    badges.valkey().connection_pool.disconnect()
