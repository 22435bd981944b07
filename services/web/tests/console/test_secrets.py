"""The log keeps what people have deleted, and what staff have hidden. Nobody but staff reads it there."""

import dataclasses
import json
import re
import secrets
from collections.abc import Callable
from typing import Any

import pytest
from board_services import BoardServices
from event_histories import History, joined
from servicekit.envelope import Envelope

SECRET = re.compile(r"secret-[0-9a-f]{8}")


def secret() -> str:
    return f"secret-{secrets.token_hex(4)}"


def saying(event: Envelope, **data: Any) -> Envelope:
    """The event with other data."""
    return dataclasses.replace(event, data=event.data | data)


def found(page: Any) -> set[str]:
    return set(SECRET.findall(page.html))


class Story:
    """An article with its events, and how the board shows it. Every text is a secret of its own."""

    def __init__(self, services: BoardServices, log: Any) -> None:
        self.services, self.log = services, log
        self.row = services.article(title=secret(), content=secret())
        self.history = History(self.row["id"])
        self.tell(saying(self.history.create(), title=self.row["title"], content=self.row["content"]))

    def tell(self, event: Envelope) -> None:
        self.log.write("article-topic" if event.type.startswith("article") else "comment-topic", event)

    @property
    def texts(self) -> set[str]:
        return {self.row["title"], self.row["content"]}

    def comment(self) -> dict[str, Any]:
        comment = self.services.comment(self.row["id"], content=secret())
        self.tell(saying(self.history.comment(), comment_id=comment["id"], content=comment["content"]))
        return comment


@pytest.fixture
def story(services: BoardServices, log: Any) -> Callable[[], Story]:
    return lambda: Story(services, log)


@pytest.fixture
def newest(guest: Any) -> Callable[[str], set[str]]:
    """The secrets on the pages of a topic that everybody gets: the newest records, and those that are live."""

    def read(topic: str) -> set[str]:
        page, live = guest.get(f"/console/topics/{topic}/0"), guest.get(f"/console/topics/{topic}/0?live")
        assert page.status == live.status == 200
        assert found(page) == found(live)
        return found(page)

    return read


def test_everybody_reads_what_the_board_shows(story: Callable[[], Story], newest: Callable[[str], set[str]]) -> None:
    one = story()
    comment = one.comment()
    assert one.texts <= newest("article-topic")
    assert comment["content"] in newest("comment-topic")


def test_a_deleted_post_is_gone_with_its_comments(
    story: Callable[[], Story], newest: Callable[[str], set[str]], services: BoardServices, join: Callable[..., Any]
) -> None:
    one = story()
    comment = one.comment()
    del services.now.articles[one.row["id"]]
    assert not newest("article-topic") & one.texts
    # The comment service still has it.
    assert comment["content"] not in newest("comment-topic")
    staff = join("cheolsu", is_staff=True)
    assert one.texts <= found(staff.get("/console/topics/article-topic/0"))
    assert comment["content"] in found(staff.get("/console/topics/comment-topic/0"))
    # What is live is the same for all.
    assert not one.texts & found(staff.get("/console/topics/article-topic/0?live"))
    assert not one.texts & found(join("younghee").get("/console/topics/article-topic/0"))


def test_a_hidden_post_and_why_it_is_hidden(story: Callable[[], Story], newest: Callable[[str], set[str]], guest: Any) -> None:
    one = story()
    reason = secret()
    one.row["hidden_reason"] = reason
    one.tell(saying(one.history.hide(), reason=reason))
    assert not newest("article-topic") & {*one.texts, reason}
    journey = guest.get(f"/console/journey/{one.row['id']}")
    assert journey.status == 403 and not found(journey)
    # Shown again, and the reason stays between staff.
    one.row["hidden_reason"] = ""
    assert one.texts <= newest("article-topic") and reason not in newest("article-topic")


def test_an_earlier_text(story: Callable[[], Story], newest: Callable[[str], set[str]]) -> None:
    one = story()
    comment = one.comment()
    before, said = one.texts, comment["content"]
    one.row |= {"content": secret()}
    one.tell(saying(one.history.update(), title=one.row["title"], content=one.row["content"]))
    comment["content"] = secret()
    assert newest("article-topic") & {*before, *one.texts} == one.texts
    assert not newest("comment-topic") & {said}


def test_a_deleted_comment(story: Callable[[], Story], newest: Callable[[str], set[str]]) -> None:
    """Be it that its tombstone stays."""
    one = story()
    comment = one.comment()
    said = comment["content"]
    comment |= {"deleted": True}
    assert said not in newest("comment-topic")


@pytest.mark.full
def test_a_hidden_comment(story: Callable[[], Story], newest: Callable[[str], set[str]], join: Callable[..., Any]) -> None:
    comment = story().comment()
    comment["hidden_reason"] = "욕설"
    assert comment["content"] not in newest("comment-topic")
    assert comment["content"] in found(join("cheolsu", is_staff=True).get("/console/topics/comment-topic/0"))
    comment["hidden_reason"] = ""
    assert comment["content"] in newest("comment-topic")


@pytest.mark.full
def test_what_is_no_event_of_the_board(log: Any, newest: Callable[[str], set[str]], join: Callable[..., Any]) -> None:
    """Anything may be in keys, headers and values."""
    written = [secret() for _ in range(9)]
    event = History("100").create(title=written[0])
    other = json.dumps({"type": written[1], "data": written[2]}).encode()
    for topic in ("article-topic", "article-topic.read-view.dlt", "read_view-jobs"):
        log.write(topic, other, written[3], trace=written[4], **{written[5]: "1"})
        log.write(topic, written[6].encode(), "100")
        log.write(topic, f"\0{written[7]}".encode(), "100")
        # An event below the key of another post.
        log.write(topic, event, written[8])
        assert newest(topic) & set(written) == set()
    staff = join("cheolsu", is_staff=True)
    # Bytes that are no text are shown as numbers.
    assert found(staff.get("/console/topics/read_view-jobs/0")) == set(written) - {written[7]}


def test_accounts_and_who_likes_what(story: Callable[[], Story], log: Any, newest: Callable[[str], set[str]], guest: Any) -> None:
    name = secret()
    log.write("user-topic", joined("77", name))
    assert newest("user-topic") == set()
    one = story()
    one.tell(one.history.like(user_id="987654321"))
    page = guest.get("/console/topics/article-topic/0")
    assert "like_count" in page.html and "987654321" not in page.html


@pytest.mark.full
@pytest.mark.parametrize("down", [{"article"}, {"comment"}, {"article", "comment"}])
def test_without_the_services_nothing_is_shown(
    down: set[str], story: Callable[[], Story], newest: Callable[[str], set[str]], services: BoardServices
) -> None:
    one = story()
    comment = one.comment()
    services.down = down
    assert comment["content"] not in newest("comment-topic")
    assert bool(newest("article-topic") & one.texts) == ("article" not in down)


@pytest.mark.full
def test_a_reason_may_quote_a_text(log: Any, guest: Any, join: Callable[..., Any]) -> None:
    reason = secret()
    headers = {
        "dlt.reason": reason,
        "dlt.topic": "article-topic",
        "dlt.partition": "0",
        "dlt.offset": "0",
        "dlt.group": "read-view",
    }
    log.write("article-topic.read-view.dlt", secret().encode(), "100", **headers)
    page = guest.get("/console/dead-letters")
    assert "read-view" in page.text and not found(page)
    assert found(join("cheolsu", is_staff=True).get("/console/dead-letters")) == {reason}
