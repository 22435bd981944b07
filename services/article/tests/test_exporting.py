"""`manage.py export_articles` prints who may read each board, and neither hidden posts nor hidden voters."""

import io
import json

import pytest
from article.models import SITE_ID, Article, Board, Site
from django.core.management import call_command
from servicekit.outbox.publishing import now

VOTER = 424242424242


@pytest.mark.usefixtures("database")
def test_export_has_the_audiences_and_only_what_readers_see() -> None:
    Site.objects.create(id=SITE_ID, reading="members")
    Board.objects.filter(id=2).update(reading="staff")
    fields = {"board_id": 1, "title": "Vote", "writer_id": 7, "created_at": now(), "modified_at": now()}
    for article_id, names_shown in ((1, True), (2, False)):
        poll = {"question": "Go?", "options": ["yes", "no"], "multiple": False, "names_shown": names_shown, "closes_at": None}
        Article.objects.create(id=article_id, poll=poll, **fields).votes.create(user_id=VOTER, options=["yes"])
    Article.objects.create(id=3, hidden_reason="spam", **fields)
    output = io.StringIO()
    call_command("export_articles", stdout=output)
    *boards, named, secret, hidden, end = map(json.loads, output.getvalue().splitlines())
    readers = {board["id"]: board["readers"] for board in boards}
    assert (readers[1], readers[2]) == ("members", "staff")
    assert named["poll"]["results"][0]["voter_ids"] == [VOTER]
    assert secret["poll"]["results"][0]["count"] == 1 and str(VOTER) not in str(secret)
    assert (hidden, end) == ({"kind": "hidden post"}, None)
