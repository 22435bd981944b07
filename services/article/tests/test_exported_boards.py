"""`manage.py import_boards` creates an export's boards, and never with more readers than they had."""

import io
import json
from pathlib import Path
from typing import Any

import pytest
from article import audiences
from article.models import Article, Board
from django.core.management import CommandError, call_command
from servicekit.outbox.publishing import now

pytestmark = pytest.mark.usefixtures("database")


def run(directory: Path, readers: dict[str, str], *options: str, **more: Any) -> dict[str, Any]:
    details = {"id": "9", "name_ko": "산", "name_en": "Hills", "description": "Walks", **more}
    file = directory / "boards.json"
    file.write_text(json.dumps([{"slug": slug, "readers": audience, **details} for slug, audience in readers.items()]))
    output = io.StringIO()
    call_command("import_boards", file, *options, stdout=output)
    return json.loads(output.getvalue())


@pytest.mark.parametrize("site", [{}, {"site_readers": "members"}], ids=["1.1.0", "later"])
def test_private_site_arrives_private(tmp_path: Path, site: dict[str, str]) -> None:
    readers = {"free": "members", "committee": "staff"}
    before = audiences.policy()
    assert run(tmp_path, readers, "--dry-run", **site)["ids"] == {"free": "1"} and audiences.policy() == before
    ids = run(tmp_path, readers, **site)["ids"]
    assert {slug: audiences.policy().audience_of_board(int(board_id)) for slug, board_id in ids.items()} == readers
    assert Board.objects.filter(description="Walks").count() == 2
    assert run(tmp_path, readers, **site) == {"ids": ids, "notes": []}


@pytest.mark.parametrize(("readers", "advice"), [("staff", "restrict free to staff"), ("friends", "correct 'free'")])
def test_refusal_comes_before_any_write(tmp_path: Path, readers: str, advice: str) -> None:
    before = audiences.policy()
    with pytest.raises(CommandError, match=advice):
        run(tmp_path, {"hills": "members", "free": readers})
    assert audiences.policy() == before


def test_site_and_board_with_posts_keep_their_settings(tmp_path: Path) -> None:
    Article.objects.create(id=1, board_id=1, title="Hello", writer_id=7, created_at=now(), modified_at=now())
    assert "the old site was private" in run(tmp_path, {"hills": "members"})["notes"][0]
    assert (audiences.policy().site, Board.objects.get(slug="hills").reading) == ("everybody", "members")
    with pytest.raises(CommandError, match="restrict free to members"):
        run(tmp_path, {"free": "members"})
    run(tmp_path, {"free": "everybody"})
    assert Board.objects.get(slug="free").name_en != "Hills"
