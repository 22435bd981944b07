"""Polls on the pages: writing and editing one, voting, and the attendance list.

`services` fakes the other services, and `services.now` has their data.
"""

import csv
import re
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest
from board_services import BoardServices
from board_web.accounts.models import User
from board_web.kafka.console import contents
from event_histories import BEGIN, History

pytestmark = pytest.mark.ci
Join = Callable[..., Any]
POLL = {"question": "누가 와요?", "options": ["<b>네</b>", "no"], "multiple": True, "names_shown": True, "closes_at": None}
TYPED = {"options": " <b>네</b>\r\n\r\nno\r\n", "multiple": "1", "names_shown": "0", "closes_at": "2999-01-01T09:00"}


def test_a_typed_poll_is_kept_sent_and_offered_for_editing(join: Join, services: BoardServices) -> None:
    author, post = join("minji", language="en"), {"board": "free", "title": POLL["question"], "content": "text"}
    for change, status in (({"preview": "1"}, 200), ({"content": ""}, 422)):
        page = author.post("/b/free/new", **post | TYPED | change)
        assert page.status == status and '<details class="poll" open' in page.html
        for kept in ("&lt;b&gt;네&lt;/b&gt;", 'value="1" selected', 'value="0" selected', 'value="2999-01-01T09:00"'):
            assert kept in page.html
    for options in ("", "one", "same\nsame", "a\n" + "b" * 101):
        assert "Enter 2 to 20 different options" in author.post("/b/free/new", **post | TYPED | {"options": options}).text
    assert author.post("/b/free/new", **post | TYPED).status == 303
    (article,) = services.now.articles.values()
    assert article["poll"] == POLL | {"names_shown": False, "closes_at": "2999-01-01T09:00:00+09:00"}
    article["poll"]["closes_at"], path = "2999-01-01T00:00:00.000Z", f"/a/{article['id']}/edit"
    assert 'value="2999-01-01T09:00"' in (form := author.get(path).html) and 'value="0" selected' in form
    assert author.post(path, **post, version=1).status == 303 and article["poll"]  # A form without the poll's fields.
    assert author.post(path, **post | TYPED, version=1).status == 303  # Outdated, but with nothing new.
    conflict = author.post(path, **post | TYPED | {"options": "first\nsecond"}, version=1)
    assert conflict.status == 422 and "first\nsecond" in conflict.html
    assert author.post(path, **post, options="", version=2).status == 303 and article["poll"] is None


@pytest.mark.usefixtures("web_cache")
def test_each_reader_of_a_hot_post_sees_only_their_own_vote(join: Join, guest: Any, services: BoardServices) -> None:
    voter, other = join("minji", language="en"), join("junho", language="en")
    path = f"/a/{services.article(poll=POLL | {'names_shown': False, 'closes_at': '2999-01-01T00:00:00.000Z'})['id']}"
    assert voter.post(f"{path}/vote", path, choice0=0, choice1=1, version=1).location == f"{path}#poll"
    pages = [reader.get(path) for reader in (voter, guest, other, guest)]
    assert [len(re.findall(r'name="choice\d" checked', page.html)) for page in pages] == [2, 0, 0, 0]
    assert "Names are hidden. Participants 1 Deadline 2999-01-01 09:00 KST &lt;b&gt;네&lt;/b&gt; 1" in pages[2].text
    services.vote_refusal = "poll_changed"
    refused = voter.post(f"{path}/vote", path, choice0=0, version=1)
    assert "Your vote was not saved. The post has been changed." in voter.get(refused.location).text
    services.vote_refusal = ""
    voter.post(f"{path}/vote", path, choice0=0, withdraw=1)
    assert services.now.votes == {}


def test_only_a_post_with_a_poll_asks_for_one_and_it_survives_an_outage(guest: Any, services: BoardServices) -> None:
    plain, with_poll = services.article(), services.article(poll=POLL, title="소풍")
    guest.get(f"/a/{plain['id']}")
    assert [asked for asked in services.asked if asked[0] == "article"] == []
    services.down.add("article")
    page = guest.get(f"/a/{with_poll['id']}")
    assert page.status == 200 and "소풍" in page.text and "지금은 투표를 불러올 수 없습니다." in page.text


def test_the_author_downloads_names_that_a_spreadsheet_takes_as_text(join: Join, services: BoardServices) -> None:
    author, voter = join("minji"), join("홍길동")
    options = ["참석", '=HYPERLINK("x")', "+1", "-1", "@a", "\t=1", "\uff1d1", "a;=1", "a, b"]
    article = services.article(writer_id=author.id, poll=POLL | {"options": options, "question": "=2"})
    services.now.votes[article["id"], voter.id] = options
    path = f"/a/{article['id']}/votes.csv"
    assert path in (page := author.get(f"/a/{article['id']}")).html and "참석 1 홍길동" in page.text
    content = author.get(path).response.content
    assert content.startswith(b"\xef\xbb\xbf") and content.count(b"\xef\xbb\xbf") == 1
    cells = ["참석", '\'=HYPERLINK("x")', "'+1", "'-1", "'@a", "' =1", "'\uff1d1", "a;'=1", "a, b"]
    assert list(csv.reader(content.decode("utf-8-sig").splitlines())) == [
        ["닉네임", "'=2"],
        *(["홍길동", cell] for cell in cells),
    ]
    assert voter.get(path).status == 403
    article["poll"]["names_shown"] = False
    assert author.get(path).status == 403


def test_staff_get_the_names_unless_they_are_hidden(join: Join, services: BoardServices) -> None:
    staff = join("minji")
    User.objects.update(is_staff=True)
    article = services.article(poll=dict(POLL))
    services.now.votes[article["id"], join("junho").id] = ["no"]
    page = f"/a/{article['id']}"
    assert "votes.csv" in staff.get(page).html
    assert b'"junho","no"' in staff.get(f"{page}/votes.csv").response.content
    article["poll"]["names_shown"] = False
    assert "votes.csv" not in staff.get(page).html
    assert staff.get(f"{page}/votes.csv").status == 403


def test_the_console_shows_everybody_a_poll_only_while_the_post_has_it() -> None:
    created = History("1", "1").create(BEGIN, "title")
    event = replace(created, data=created.data | {"poll_text": "Who?\nAnn\nNoor"})
    poll = {"question": "Who?", "options": ["Ann", "Noor"]}
    assert "Noor" in contents._public_text(event, created.data | {"poll": poll}, None)
    for edited in (None, poll | {"options": ["Ann", "Jun"]}):
        assert contents._public_text(event, created.data | {"poll": edited}, None) is None
