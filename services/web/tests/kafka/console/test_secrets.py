"""Checks that the console shows deleted or hidden texts, which the Kafka log still contains, only to staff.

The console shows a record's text to the public only if the article or comment service still shows that text.
"""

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


def with_data(event: Envelope, **data: Any) -> Envelope:
    """The event with other data."""
    return dataclasses.replace(event, data=event.data | data)


def secrets_in(page: Any) -> set[str]:
    """Return the secrets that appear anywhere in the page's HTML."""
    return set(SECRET.findall(page.html))


class Story:
    """An article with its events and its state in the fake services. Each text is a unique secret that tests search for."""

    def __init__(self, services: BoardServices, log: Any) -> None:
        self.services, self.log = services, log
        self.row = services.article(title=secret(), content=secret())  # The post as the fake article service has it.
        self.history = History(self.row["id"])
        self.tell(with_data(self.history.create(), title=self.row["title"], content=self.row["content"]))

    def tell(self, event: Envelope) -> None:
        """Write the event to its topic."""
        self.log.write("article-topic" if event.type.startswith("article") else "comment-topic", event)

    @property
    def texts(self) -> set[str]:
        return {self.row["title"], self.row["content"]}

    def comment(self) -> dict[str, Any]:
        """Add a comment to the fake service and to the log, and return the service's row."""
        comment = self.services.comment(self.row["id"], content=secret())
        self.tell(with_data(self.history.comment(), comment_id=comment["id"], content=comment["content"]))
        return comment


@pytest.fixture
def story(services: BoardServices, log: Any) -> Callable[[], Story]:
    return lambda: Story(services, log)


@pytest.fixture
def newest(guest: Any) -> Callable[[str], set[str]]:
    """Return a function that finds the secrets on a topic's public pages: the newest records and the live view."""

    def read(topic: str) -> set[str]:
        page, live = guest.get(f"/console/topics/{topic}/0"), guest.get(f"/console/topics/{topic}/0?live")
        assert page.status == live.status == 200
        assert secrets_in(page) == secrets_in(live)
        return secrets_in(page)

    return read


def test_texts_that_the_board_shows_are_public_in_the_console(
    story: Callable[[], Story], newest: Callable[[str], set[str]]
) -> None:
    post = story()
    comment = post.comment()
    assert post.texts <= newest("article-topic")
    assert comment["content"] in newest("comment-topic")


def test_deleted_post_and_its_comments_are_shown_only_to_staff(
    story: Callable[[], Story], newest: Callable[[str], set[str]], services: BoardServices, join: Callable[..., Any]
) -> None:
    post = story()
    comment = post.comment()
    del services.now.articles[post.row["id"]]
    assert not newest("article-topic") & post.texts
    # The comment is withheld because its post is deleted, although the comment service still has it.
    assert comment["content"] not in newest("comment-topic")
    staff = join("cheolsu", is_staff=True)
    assert post.texts <= secrets_in(staff.get("/console/topics/article-topic/0"))
    assert comment["content"] in secrets_in(staff.get("/console/topics/comment-topic/0"))
    # The live view is the same for everybody, so it withholds the texts from staff too.
    assert not post.texts & secrets_in(staff.get("/console/topics/article-topic/0?live"))
    assert not post.texts & secrets_in(join("younghee").get("/console/topics/article-topic/0"))


def test_hidden_post_and_the_reason_are_withheld(
    story: Callable[[], Story], newest: Callable[[str], set[str]], guest: Any
) -> None:
    post = story()
    reason = secret()
    post.row["hidden_reason"] = reason
    post.tell(with_data(post.history.hide(), reason=reason))
    assert not newest("article-topic") & {*post.texts, reason}
    journey = guest.get(f"/console/journey/{post.row['id']}")
    assert journey.status == 403 and not secrets_in(journey)
    # The post is visible again, but the reason stays withheld.
    post.row["hidden_reason"] = ""
    assert post.texts <= newest("article-topic") and reason not in newest("article-topic")


def test_earlier_version_of_an_edited_text_is_withheld(story: Callable[[], Story], newest: Callable[[str], set[str]]) -> None:
    post = story()
    comment = post.comment()
    old_texts, old_comment = post.texts, comment["content"]
    post.row |= {"content": secret()}
    post.tell(with_data(post.history.update(), title=post.row["title"], content=post.row["content"]))
    comment["content"] = secret()
    # Of the old and the new texts, only the present ones are shown.
    assert newest("article-topic") & {*old_texts, *post.texts} == post.texts
    assert not newest("comment-topic") & {old_comment}


def test_deleted_comment_is_withheld(story: Callable[[], Story], newest: Callable[[str], set[str]]) -> None:
    """This holds even while the comment service keeps a placeholder for the comment."""
    post = story()
    comment = post.comment()
    content = comment["content"]
    comment |= {"deleted": True}
    assert content not in newest("comment-topic")


@pytest.mark.ci
def test_hidden_comment_is_shown_only_to_staff(
    story: Callable[[], Story], newest: Callable[[str], set[str]], join: Callable[..., Any]
) -> None:
    comment = story().comment()
    comment["hidden_reason"] = "욕설"
    assert comment["content"] not in newest("comment-topic")
    assert comment["content"] in secrets_in(join("cheolsu", is_staff=True).get("/console/topics/comment-topic/0"))
    comment["hidden_reason"] = ""
    assert comment["content"] in newest("comment-topic")


@pytest.mark.ci
def test_records_that_are_not_board_events_are_shown_only_to_staff(
    log: Any, newest: Callable[[str], set[str]], join: Callable[..., Any]
) -> None:
    """Private data may be in any part of a foreign record, so nine secrets are spread over keys, headers and values."""
    texts = [secret() for _ in range(9)]
    event = History("100").create(title=texts[0])
    foreign_json = json.dumps({"type": texts[1], "data": texts[2]}).encode()
    for topic in ("article-topic", "article-topic.read-view.dlt", "read_view-jobs"):
        # The arguments are topic, value, key and headers. The values are JSON that is no event, plain text, and binary data.
        log.write(topic, foreign_json, texts[3], trace=texts[4], **{texts[5]: "1"})
        log.write(topic, texts[6].encode(), "100")
        log.write(topic, f"\0{texts[7]}".encode(), "100")
        # A valid event, but with a key that is not its post's id.
        log.write(topic, event, texts[8])
        assert newest(topic) & set(texts) == set()
    staff = join("cheolsu", is_staff=True)
    # Staff see every secret except the one in the binary value, whose bytes are shown as numbers.
    assert secrets_in(staff.get("/console/topics/read_view-jobs/0")) == set(texts) - {texts[7]}


def test_account_names_and_the_ids_of_likers_are_withheld(
    story: Callable[[], Story], log: Any, newest: Callable[[str], set[str]], guest: Any
) -> None:
    name = secret()
    # `joined` builds the event of a sign-up.
    log.write("user-topic", joined("77", name))
    assert newest("user-topic") == set()
    post = story()
    post.tell(post.history.like(user_id="987654321"))
    page = guest.get("/console/topics/article-topic/0")
    assert "like_count" in page.html and "987654321" not in page.html


@pytest.mark.ci
@pytest.mark.parametrize("down", [{"article"}, {"comment"}, {"article", "comment"}])
def test_texts_are_withheld_while_their_service_is_down(
    down: set[str], story: Callable[[], Story], newest: Callable[[str], set[str]], services: BoardServices
) -> None:
    post = story()
    comment = post.comment()
    services.down = down
    assert comment["content"] not in newest("comment-topic")
    assert bool(newest("article-topic") & post.texts) == ("article" not in down)


@pytest.mark.ci
def test_dead_letter_reason_and_record_are_shown_only_to_staff(log: Any, guest: Any, join: Callable[..., Any]) -> None:
    reason, value = secret(), secret()
    headers = {
        "dlt.reason": reason,
        "dlt.topic": "article-topic",
        "dlt.partition": "0",
        "dlt.offset": "0",
        "dlt.group": "read-view",
    }
    offset = log.write("article-topic.read-view.dlt", value.encode(), "100", **headers)
    page = guest.get("/console/dead-letters")
    assert "read-view" in page.text and not secrets_in(page)
    staff, path = join("cheolsu", is_staff=True), f"/console/topics/article-topic.read-view.dlt/0/{offset}"
    assert secrets_in(staff.get("/console/dead-letters")) >= {reason, value}  # Other tests have left dead letters too.
    assert secrets_in(staff.get(path)) == {reason, value}
    assert not secrets_in(guest.get(path))


def found_by(visitor: Any, query: str) -> list[str]:
    """Search article-topic, and return the paths of the matching records."""
    page = visitor.get(f"/console/topics/article-topic/search?{query}")
    assert page.status == 200
    return re.findall(r'<a href="(/console/topics/article-topic/0/\d+)"', page.html)


@pytest.mark.full
def test_search_and_download_reveal_nothing_that_is_withheld(
    story: Callable[[], Story], log: Any, guest: Any, join: Callable[..., Any], services: BoardServices
) -> None:
    post, foreign, header, staff = story(), secret(), secret(), join("cheolsu", is_staff=True)
    title = post.row["title"]
    log.write("article-topic", post.history.like(user_id="1928374655"), trace=header)
    log.write("article-topic", json.dumps({"type": foreign}).encode(), foreign)
    (path,) = found_by(guest, f"text={title}&key={post.row['id']}&type=article.created")
    assert secrets_in(guest.get(path)) == post.texts
    assert "correlationid" not in guest.get(f"{path}?format=text").html
    assert [guest.get(f"{path}?download={part}").status for part in ("key", "value", "record")] == [403] * 3
    for query in ("text=1928374655", f"text={header}", f"text={foreign}", f"key={foreign}", f"type={foreign}"):
        assert (len(found_by(guest, query)), len(found_by(staff, query))) == (0, 1), query

    post.row["hidden_reason"] = "spam"
    assert (found_by(guest, f"text={title}"), found_by(staff, f"text={title}")) == ([], [path])
    assert not secrets_in(guest.get(path))
    # Without the service, a search would pass over public records.
    services.down = {"article"}
    assert guest.get(f"/console/topics/article-topic/search?text={title}").status == 503
