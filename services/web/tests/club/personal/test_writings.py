"""Tests of exporting and erasing what a member wrote, with the real article and comment services as processes.

Deleting an account leaves a `Departure` row, from which `AccountEraser` removes the member's posts, comments and likes in
repeated rounds (`due_at` is the next one). A post on which others have commented stays, emptied, so that their thread survives.

`ask(method, url, user=...)` calls a service's REST API, and `server` is a real Valkey. `services` is a fake of the services, used
here only to simulate an outage. Korean test data: 민지 is minji, 댓글 "comment", 본문 "body", 광고 "advertising".
"""

import itertools
import json
import os
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from board_rules.decisions.models import Decision
from board_services import BoardServices
from board_web.accounts import erasing, keys, limits, refresh_tokens, revoking
from board_web.accounts.models import Departure, User
from board_web.accounts.services import email_change
from board_web.club.importing.authors import author_for
from board_web.club.importing.claims import HandOver, finish_import
from board_web.club.importing.erasing import author_erase, erase_unused
from board_web.club.importing.models import Author, digest
from board_web.club.personal import account_eraser, leaving
from board_web.forum.mail import subscriptions
from board_web.forum.moderation.models import Block, Report
from board_web.forum.pictures.adding import attachment_add
from board_web.forum.saved import posts
from board_web.shared.clients import writings
from board_web.shared.clients.http import Refused, ask
from django.contrib.sessions.models import Session
from django.core.files.uploadedfile import SimpleUploadedFile
from export_fields import assert_described
from page_visitor import Visitor
from peers.valkey import ValkeyServer
from service_suite import HOST, ROOT, ServiceProcess, free_ports
from servicekit.ids import first_imported_id
from servicekit.outbox.publishing import now
from servicekit.rest.problems import Unavailable
from servicekit.upkeep.erasing.waiting import NotErased

pytestmark = pytest.mark.ci
Json = dict[str, Any]


@pytest.fixture(scope="module")
def service_urls(tmp_path_factory: pytest.TempPathFactory, server: ValkeyServer) -> Iterator[dict[str, str]]:
    """Start the article and comment services, and yield their URLs by the name of the setting."""
    directory, urls = tmp_path_factory.mktemp("origins"), {"VALKEY_URL": server.url}
    ports = dict(zip(("article", "comment"), free_ports(2), strict=True))
    urls |= {f"{name.upper()}_URL": f"http://{HOST}:{port}" for name, port in ports.items()}  # Each asks the other.
    with ExitStack() as stack:
        for name, port in ports.items():
            manage = ROOT / "services" / name / "manage.py"
            env = urls | {"DJANGO_SETTINGS_MODULE": f"{name}.settings", "DATABASE_URL": f"sqlite:///{directory / name}"}
            env["READING_CHECKS"] = "strict"  # As in production: show nothing while it is unknown who may read it.
            subprocess.run([sys.executable, manage, "migrate"], env=os.environ | env, check=True, capture_output=True)
            stack.enter_context(ServiceProcess(manage, "web", directory / f"{name}.log", port=port, **env))
        yield urls


@dataclass
class Story:
    """The test data: three accounts, and the posts and comments that minji and jun wrote."""

    visitor: Visitor  # Logged in as minji.
    minji: User
    jun: User
    olga: User
    articles: str  # The URL of the REST collection of posts.
    comments: str  # The same for comments.
    ids: dict[str, str]  # A post's title or a comment's text -> its id.

    def post(self, user: User, title: str) -> None:
        body = {"board_id": "1", "title": title, "content": f'"{title}"의\n본문'}
        self.ids[title] = ask("POST", self.articles, user=user, body=body).body["id"]

    def comment(self, user: User, title: str, text: str, parent: str | None = None) -> None:
        body = {"article_id": self.ids[title], "content": text} | ({"parent_id": self.ids[parent]} if parent else {})
        self.ids[text] = ask("POST", self.comments, user=user, body=body).body["id"]

    def put(self, user: User, title: str, action: str) -> None:
        """PUT a sub-resource of a post, in order to like, hide, pin or lock it."""
        ask("PUT", f"{self.articles}/{self.ids[title]}/{action}", user=user, body={"reason": "광고"})

    def left_of_minji(self) -> dict[str, list[Json]]:
        """Return the posts, comments, likes and votes of minji that the services still have."""
        lists = {"posts": writings.articles, "comments": writings.comments, "likes": writings.likes, "votes": writings.votes}
        return {name: [item for page in pages(self.ghost()) for item in page] for name, pages in lists.items()}

    def ghost(self) -> User:
        """Return an unsaved user with minji's id, whose tokens work even after the account is deleted."""
        return User(id=self.minji.id, name="-", token_generation=revoking.generation_of(self.minji.id))


@pytest.fixture
def story(join: Callable[..., Visitor], service_urls: dict[str, str], settings: Any, monkeypatch: pytest.MonkeyPatch) -> Story:
    """Write minji's and jun's posts, each titled after its case ("monologue" has only its author's comment). olga is staff."""
    # Use tiny pages, so that export and erasure need several, and exempt the accounts from the limits on posting.
    monkeypatch.setattr(writings, "ARTICLES_PAGE", 2)
    monkeypatch.setattr(writings, "PAGE", 2)
    token_for = keys.token_for
    monkeypatch.setattr(keys, "token_for", lambda user, lifetime: token_for(user, lifetime, is_limited=False))
    visitors = join("민지"), join("jun"), join("olga", is_staff=True)
    for name, url in service_urls.items():
        setattr(settings, name, url)
    minji, jun, olga = (User.objects.get(id=visitor.id) for visitor in visitors)
    data = Story(visitors[0], minji, jun, olga, f"{settings.ARTICLE_URL}/v1/articles", f"{settings.COMMENT_URL}/v1/comments", {})
    for title in ("alone", "monologue", "discussed", "hidden", "hidden and discussed"):
        data.post(minji, title)
    for title in ("of jun", "gone"):
        data.post(jun, title)
    for title in ("discussed", "hidden and discussed"):
        data.comment(jun, title, f"about {title}")
    for title in ("monologue", "of jun", "gone"):
        data.comment(minji, title, f"댓글 {title}")
    data.comment(jun, "of jun", "an answer", parent="댓글 of jun")
    data.put(minji, "of jun", "likes/me")
    poll = {"question": "갈까요?", "options": ["네", "아니요"], "names_shown": False}
    for title, author in (("of jun", jun), ("discussed", minji)):
        ask("PATCH", f"{data.articles}/{data.ids[title]}", user=author, body={"poll": poll})
    ask("PUT", f"{data.articles}/{data.ids['of jun']}/votes/me", user=minji, body={"choices": [0], "version": 2})
    # Staff hide, pin and lock some of the posts, none of which may prevent the erasure.
    for title, action in (("hidden", "hidden"), ("hidden and discussed", "hidden"), ("discussed", "pinned")):
        data.put(olga, title, action)
    for title in ("alone", "discussed", "of jun"):
        data.put(olga, title, "locked")
    ask("DELETE", f"{data.articles}/{data.ids['gone']}", user=jun)
    return data


def take_comment_service_down(services: BoardServices, settings: Any) -> None:
    """Replace the real comment service with the fake one, and make that answer 503."""
    settings.COMMENT_URL = services.settings["COMMENT_URL"]
    services.down = {"comment"}


def download(visitor: Visitor) -> Any:
    """Request the export of the visitor's data, without a CSRF token."""
    visitor.client.handler.enforce_csrf_checks = False
    return visitor.client.post("/settings/data")


@pytest.mark.full
def test_download_is_complete_or_fails_with_503(story: Story, services: BoardServices, settings: Any) -> None:
    User.objects.filter(id=story.minji.id).update(email="minji@example.org")
    Block.objects.create(user=story.minji, blocked=story.jun, created_at=now())
    Report.objects.create(reporter=story.minji, kind="article", subject_id=1, reason="spam", note="광고", created_at=now())
    Report.objects.create(reporter=story.jun, kind="article", subject_id=2, writer=story.minji, reason="spam", created_at=now())
    posts.save(story.minji, 5)
    posts.save(story.jun, 6)
    response = download(story.visitor)
    text = response.getvalue().decode()
    export = json.loads(text)
    assert_described(export)
    assert text == json.dumps(export, ensure_ascii=False, indent=2) + "\n"
    assert response["Content-Disposition"].startswith("attachment") and response["Content-Type"] == "application/json"
    assert (export["account"]["name"], export["account"]["email"]) == ("민지", "minji@example.org") and "argon2" not in text
    # Posts and comments are listed newest first. A hidden post is included, with the reason.
    assert [(post["title"], post["hidden_reason"]) for post in export["posts"]][1:3] == [("hidden", "광고"), ("discussed", "")]
    assert len(export["posts"]) == 5 and (export["posts"][4]["content"], export["posts"][4]["board"]) == (
        '"alone"의\n본문',
        "free",
    )
    assert [comment["content"] for comment in export["comments"]] == ["댓글 gone", "댓글 of jun", "댓글 monologue"]
    assert [saved["article_id"] for saved in export["saved"]] == ["5"]
    assert [like["article_id"] for like in export["likes"]] == [story.ids["of jun"]]
    assert export["votes"] == [{"article_id": story.ids["of jun"], "options": ["네"]}]
    assert export["posts"][2]["poll"]["question"] == "갈까요?"
    assert ([block["name"] for block in export["blocks"]], [report["note"] for report in export["reports"]]) == (
        ["jun"],
        ["광고"],
    )

    headers = {"Authorization": f"Bearer {keys.token_for(story.minji, timedelta(minutes=1))}"}
    refresh_tokens.issue(story.minji, "Phone")
    through_api = json.loads(Visitor().client.get("/v1/accounts/me/data", headers=headers).getvalue())
    assert through_api["posts"] == export["posts"]
    assert [app["name"] for app in through_api["account"]["apps"]] == ["Phone"]
    assert Visitor().get("/v1/accounts/me/data").status == 401

    take_comment_service_down(services, settings)
    # With the comment service down, downloads fail until the rate limit is reached. Two downloads are used up above.
    statuses = [download(story.visitor).status_code for _ in range(limits.DOWNLOADS_PER_ACCOUNT - 1)]
    assert statuses == [503] * (limits.DOWNLOADS_PER_ACCOUNT - 2) + [429]


class StopsAfter(threading.Event):
    """A stop event that becomes set after a number of checks, to interrupt the worker."""

    def __init__(self, steps: int) -> None:
        super().__init__()
        self._steps = steps

    def is_set(self) -> bool:
        self._steps -= 1
        return self._steps <= 0


def erase_round(eraser: account_eraser.AccountEraser, stop: threading.Event | None = None) -> Departure:
    """Run the next round of erasure now, and return the account's `Departure` row."""
    Departure.objects.update(due_at=now())
    eraser.erase_due(stop or threading.Event())
    return Departure.objects.get()


@pytest.mark.full
@pytest.mark.parametrize("left_days_ago", [0, 10])
def test_a_clock_that_was_set_back_postpones_no_erasure(
    story: Story, monkeypatch: pytest.MonkeyPatch, left_days_ago: int
) -> None:
    leaving.account_delete(story.minji, by=story.minji)
    # The account was deleted, or last processed, while the clock was five days ahead.
    wrong_future_time = now() + timedelta(days=5)
    Departure.objects.update(left_at=wrong_future_time - timedelta(days=left_days_ago), due_at=wrong_future_time)
    monkeypatch.setattr(erasing, "WAIT_SECONDS", 0.0)
    with pytest.raises(NotErased):  # `wait_for_departures` raises while an erasure is unfinished.
        erasing.wait_for_departures(now())
    account_eraser.AccountEraser().erase_due(threading.Event())
    erasing.wait_for_departures(now())
    assert story.left_of_minji()["comments"] == [] and Departure.objects.get().left_at <= now()


@pytest.mark.full
def test_erasure_removes_all_but_the_threads_of_others_despite_interruptions(
    story: Story, services: BoardServices, settings: Any
) -> None:
    leaving.account_delete(story.minji, by=story.minji)
    # The deletion is old enough that a failed round warns the operator.
    Departure.objects.update(left_at=now() - 2 * account_eraser.WARN_AFTER)
    eraser, comment_url = account_eraser.AccountEraser(), settings.COMMENT_URL
    take_comment_service_down(services, settings)
    assert not erase_round(eraser).is_done and f"user {story.minji.id}" in str(eraser.warning())
    # The first round failed because the comment service was down. The second is interrupted, and the third completes.
    settings.COMMENT_URL = comment_url
    assert not erase_round(eraser, StopsAfter(2)).is_done and len(story.left_of_minji()["posts"]) == 4
    assert erase_round(eraser).is_done and eraser.warning() is None

    remains = story.left_of_minji()
    assert [(post["id"], post["title"], post["content"], post["pinned"], post["hidden_reason"]) for post in remains["posts"]] == [
        (story.ids["hidden and discussed"], "[deleted]", "", False, "광고"),
        (story.ids["discussed"], "[deleted]", "", False, ""),
    ]
    assert remains["comments"] == remains["likes"] == remains["votes"] == [] and not any(
        post["poll"] for post in remains["posts"]
    )
    assert ask("GET", f"{story.articles}/{story.ids['of jun']}").body["like_count"] == 0
    for title, texts in (("of jun", ["", "an answer"]), ("discussed", ["about discussed"])):
        thread = ask("GET", story.comments, query={"article_id": story.ids[title]}).body["items"]
        assert [comment["content"] for comment in thread] == texts
    # Only jun and olga still have sessions, and the erasure has added nothing to the moderation log (`Decision`).
    assert Session.objects.count() == 2 and not Decision.objects.exists()

    # A post whose request was still in flight during the deletion. A later round erases it, and changes nothing else.
    story.post(story.ghost(), "late")
    assert erase_round(eraser).due_at is not None and story.left_of_minji() == remains
    # The rounds end once no token of the account can be valid any more.
    Departure.objects.update(left_at=now() - revoking.LIFETIME_MAX - timedelta(seconds=1))
    assert erase_round(eraser).due_at is None


@pytest.mark.full
def test_post_is_kept_for_another_members_comment_even_if_that_comment_is_hidden(story: Story) -> None:
    ask("PUT", f"{story.comments}/{story.ids['about discussed']}/hidden", user=story.olga, body={"reason": "spam"})
    leaving.account_delete(story.minji, by=story.minji)
    assert erase_round(account_eraser.AccountEraser()).is_done
    assert story.ids["discussed"] in [post["id"] for post in story.left_of_minji()["posts"]]


@pytest.mark.full
def test_posts_on_a_board_that_their_writer_cannot_read_are_erased_too(story: Story, settings: Any) -> None:
    boards = f"{settings.ARTICLE_URL}/v1/boards"
    body = {"slug": "committee", "name_ko": "운영", "name_en": "Committee", "reading": "staff"}
    staff_board_id = ask("POST", boards, user=story.olga, body=body).body["id"]
    try:
        for title in ("alone", "monologue", "discussed", "hidden"):
            ask("PUT", f"{story.articles}/{story.ids[title]}/board", user=story.olga, body={"board_id": staff_board_id})
        leaving.account_delete(story.minji, by=story.minji)
        assert erase_round(account_eraser.AccountEraser()).is_done
        remaining_ids = {post["id"] for post in story.left_of_minji()["posts"]}
        assert remaining_ids == {story.ids["discussed"], story.ids["hidden and discussed"]}
    finally:
        ask("PATCH", f"{boards}/{staff_board_id}", user=story.olga, body={"reading": "everybody"})


@pytest.mark.full
@pytest.mark.parametrize("leaves_at_once", [False, True])
def test_confirming_an_imported_authors_address_takes_over_their_texts_and_files(
    story: Story, settings: Any, tmp_path: Path, leaves_at_once: bool
) -> None:
    settings.MEDIA_ROOT, minji = tmp_path, story.minji
    author_id = first_imported_id(now())
    stand_in = User.objects.create(id=author_id, name="-", folded_name=f"#{author_id}", created_at=now())
    Author.objects.create(user=stand_in, key=digest("kim@example.org"), name="Kim")
    file = attachment_add(stand_in, SimpleUploadedFile("a.txt", b"minutes"), "a.txt")
    story.post(stand_in, "old")
    story.comment(stand_in, "old", file.address.markdown("a"))
    for user, kind in itertools.product((story.jun, story.olga), (story.articles, story.comments)):
        for writer_id in (author_id, user.id):  # Nobody takes texts, or passes their own off as another's.
            with pytest.raises(Refused, match="403"):
                ask("PATCH", kind.replace("/v1/", f"/v1/writers/{writer_id}/"), user=user, body={"writer_id": str(minji.id)})
    for user in (minji, story.jun):  # They share the address, and the first gets the texts.
        email_change(user, "Kim@example.org")
        subscriptions.confirm(user)
    if not leaves_at_once:
        HandOver().run_once(threading.Event())
        exported = json.loads(b"".join(download(story.visitor).streaming_content))
        assert exported["account"]["imported_as"] == ["Kim"] and "old" in [post["title"] for post in exported["posts"]]
        assert (len(exported["comments"]), len(exported["files"])) == (4, 1)
        assert [path.parent.name for path in tmp_path.rglob("*.txt")] == [str(minji.id)]
    leaving.account_delete(minji, by=minji)
    account_eraser.AccountEraser().erase_due(threading.Event())
    assert not any(page for user in (stand_in, story.ghost()) for page in writings.comments(user))
    assert list(writings.articles(stand_in)) == [[]] and not Author.objects.exists()


@pytest.mark.full
def test_archive_outlasts_a_rejected_sign_up_and_goes_when_staff_erase_its_author(
    story: Story, services: BoardServices, service_urls: dict[str, str], settings: Any, tmp_path: Path
) -> None:
    settings.MEDIA_ROOT = tmp_path
    author = author_for(name="Wanda", address="wanda@example.org", time=now())
    file = attachment_add(author.user, SimpleUploadedFile("a.txt", b"minutes"), "a.txt")
    story.post(author.user, "history")
    story.comment(author.user, "history", file.address.markdown("a"))
    finish_import()
    for kind in (story.articles, story.comments):  # Without the service key, nobody passes texts off as an imported author's.
        with pytest.raises(Refused, match="403"):
            ask("PATCH", kind.replace("/v1/", f"/v1/writers/{story.jun.id}/"), user=story.jun, body={"writer_id": str(author.pk)})

    # Release 1.0.0 handed texts over to waiting accounts too.
    wanda = User.objects.create(id=7, name="wanda", folded_name="wanda", email="wanda@example.org", created_at=now())
    subscriptions.confirm(wanda)
    HandOver().run_once(threading.Event())
    assert len(next(writings.articles(wanda))) == 1
    wanda.is_waiting = True
    wanda.save()

    take_comment_service_down(services, settings)
    with pytest.raises(Unavailable, match="wanda is not deleted"):
        leaving.account_delete(wanda, by=story.olga)
    settings.COMMENT_URL = service_urls["COMMENT_URL"]
    leaving.account_delete(wanda, by=story.olga)
    account_eraser.AccountEraser().erase_due(threading.Event())
    assert len(next(writings.articles(author.user))) == len(next(writings.comments(author.user))) == 1
    assert [path.parent.name for path in tmp_path.rglob("*.txt")] == [str(author.pk)]

    author_erase(author, by=story.olga, reason="asked for it")
    account_eraser.AccountEraser().erase_due(threading.Event())
    assert next(writings.articles(author.user)) == next(writings.comments(author.user)) == list(tmp_path.rglob("*.txt")) == []


@pytest.mark.full
def test_imported_authors_name_goes_with_the_last_text(story: Story, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("board_web.shared.clients.board.outbox", lambda url: {})  # These services run without Kafka.
    author = author_for(name="Wanda", address="", time=now())
    story.post(author.user, "history")
    story.comment(author.user, "monologue", "old")
    story.comment(story.jun, "monologue", "a reply, which keeps a placeholder", parent="old")
    finish_import()
    for url in (f"{story.articles}/{story.ids['history']}", f"{story.comments}/{story.ids['old']}"):
        erase_unused(now())
        assert Author.objects.exists()
        ask("DELETE", url, user=author.user)
    erase_unused(now())
    assert not Author.objects.exists()
