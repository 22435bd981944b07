"""`manage.py import_archive` turns archives into the records that the article and comment services import."""

import gzip
import io
import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from board_web.accounts.models import User
from board_web.accounts.services import account_create
from board_web.base.site.models import ONLY_ID, Site
from board_web.club.importing import archives
from board_web.forum.pictures.models import Picture
from board_web.shared.ui import people
from django.core.management import call_command
from django.core.management.base import CommandError
from servicekit.ids import is_imported

Json = dict[str, Any]


@dataclass
class Importer:
    work: Path

    def __call__(self, *contents: bytes, finishes: bool = True) -> tuple[list[Json], list[Json]]:
        """Import files with these contents, and return the records of posts and of comments."""
        for number, content in enumerate(contents):
            (self.work / f"{number}.in").write_bytes(content)
        files = [self.work / f"{number}.in" for number in range(len(contents))]
        for arguments in (files, [])[: 1 + finishes]:
            call_command("import_archive", self.work, "1", *arguments, stdout=io.StringIO())
        return self._records("article"), self._records("comment")

    def _records(self, name: str) -> list[Json]:
        return [json.loads(line) for line in (self.work / name).read_text().splitlines()]

    @property
    def problems(self) -> list[str]:
        return (self.work / "problems").read_text(encoding="utf-8").splitlines()


@pytest.fixture
def run(database: Any, settings: Any, tmp_path: Path) -> Importer:
    settings.MEDIA_ROOT = tmp_path / "uploads"
    return Importer(tmp_path)


def mail(name: str, day: int, subject: str, parents: str = "", text: str = "", sender: str = "kim at example.org (Kim)") -> bytes:
    references = " ".join(f"<{parent}@example.org>" for parent in parents)
    headers = f"From: {sender}\nMessage-ID: <{name}@example.org>\nSubject: {subject}\nReferences: {references}"
    return f"From kim at example.org  Tue Jul {day:2} 11:29:44 2012\n{headers}\n\n{text or name}\n\n".encode()


def lines(*records: Json) -> bytes:
    return "\n".join(json.dumps({"date": "2020-01-02T03:04:05Z", "author": "Kim", **record}) for record in records).encode()


@pytest.mark.full
def test_threads_span_files_and_survive_wrong_order_missing_parents_and_cycles(run: Importer) -> None:
    first = mail("c", 1, "Re: [club] Hike", "ab") + mail("b", 3, "RE: [club] Hike", "a", "b\nFrom here on")
    second = mail("a", 2, "[club] Hike") + mail("d", 4, "[club] 답장: hike", "x") + mail("e", 5, "[club] Fees", "a")
    third = mail("f", 6, "Re: [club] [notice] Bus", "g") + mail("g", 7, "Re: [club] Hike", "ag") + mail("h", 8, "[club] Hike")
    posts, comments = run(b"\n" + first, gzip.compress(second), third + mail("i", 9, "Re: [club] [notice] Lost", "y") + first)
    assert [(post["title"], post["content"]) for post in posts] == [("Hike", "a"), ("Hike", "h"), ("[notice] Lost", "i")]
    assert posts[0]["created_at"] == "2012-07-02T11:29:44+00:00"
    assert sorted(posts, key=lambda post: int(post["id"])) == posts and all(is_imported(post["id"]) for post in posts)
    assert {comment["article_id"] for comment in comments} == {posts[0]["id"]}
    texts = {comment["id"]: comment["content"] for comment in comments}
    assert [(comment["content"], texts.get(comment.get("parent_id"))) for comment in comments] == [
        *(("b\nFrom here on", None), ("c", "b\nFrom here on"), ("d", None)),
        *(("Fees\n\ne", None), ("g", None), ("[notice] Bus\n\nf", "g")),
    ]


def test_interrupted_import_repeats_its_records_and_a_finished_one_has_none(run: Importer) -> None:
    archive = mail("a", 1, "Hike") + mail("b", 2, "Re: Hike", "a")
    posts, comments = run(archive, finishes=False)
    run(mail("z", 1, "Another import"))
    assert run(archive) == (posts, comments) and len(posts) == len(comments) == 1
    no_posts, (reply,) = run(archive + mail("c", 3, "Re: Hike", "b"))
    assert (no_posts, reply["article_id"], reply["parent_id"]) == ([], posts[0]["id"], comments[0]["id"])


def test_authors_have_names_but_no_account_and_no_address(run: Importer) -> None:
    archive = mail("a", 1, "Ask lee@example.com", text="lee at example.com") + mail("b", 2, "Hi", sender="lee@example.com")
    posts, _ = run(archive)
    assert (posts[0]["title"], posts[0]["content"]) == ("Ask …@…", "…@…")
    people.add_names(posts)
    assert [(post["writer"], post["has_page"]) for post in posts] == [("Kim", False), ("le…", False)]
    assert not User.objects.exists()
    assert account_create(name="Kim", password=None).name == "Kim"


@pytest.mark.full
def test_json_lines_keep_their_order_and_files_and_every_loss_is_named(run: Importer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(archives, "BYTES_MAX", 10_000)
    for name in ("minutes.pdf", "song.mp3"):
        (run.work / name).write_bytes(b"content")
    post = {"id": 1, "title": "Hike", "text": "**go**", "markdown": True, "files": ["minutes.pdf", "song.mp3", "../x"], "tag": 1}
    replies = [{"id": 2, "parent": 1, "text": "x" * 5000}, {"id": 3, "parent": 2, "text": "**"}]
    wrong = [{"id": 4, "date": "soon"}, {"id": 5, "date": "2999-01-01"}, {"id": 6, "text": "x" * 10_000}]
    (record,), (long, reply) = run(b"\xef\xbb\xbf" + lines(post, *replies, *wrong) + b"\n[]\n{")
    song, minutes, whole = Picture.objects.order_by("-name")
    assert record["content"].split("\n\n") == [
        "**go**",
        "(Import note: ../x is not imported: it is outside the archive's directory.)",
        f"[minutes.pdf]({minutes.address.path})",
        f"[song.mp3.zip]({song.address.path})",
    ]
    assert 4080 < len(long["content"]) <= 4096
    assert long["content"].endswith(f"x\n\n[…]\n\n(Import note: the text is shortened.)\n\n[message.txt]({whole.address.path})")
    assert int(long["id"]) < int(reply["id"]) and reply["content"] == r"\*\*"
    expected = "line 4: not", "line 5: not", "line 6: not", "line 7: not", "line 8: not", "'tag'", "song.mp3", "../x", "is cut"
    assert [part for part, problem in zip(expected, run.problems, strict=True) if part not in problem] == []


@pytest.mark.parametrize(
    ("line", "count"),
    [
        ("From Seoul Station on Sat 12 May 8:30, as usual.\nCost: 5000", 1),
        ("From Seoul Station on Sat 12 May 2018 8:30, as usual.\nCost: 5000", 1),
        ("From Seoul Station on Sat 12 May 2018 8:30\nby bus", 1),
        ("From 123@xxx Mon Jan 01 00:00:00 +0000 2020\r\nX-GM-THRID: 1", 2),
        ("From Ann on Sat May  4 10:00:00 2019", 1),
        ("From Ann on Sat May  4 10:00:00 2019\nCost: 5000\nby bus", 1),
        ("From - Wed Jan  1 00:00:00 2020\nCc  : Bob\nTo  : Ann", 2),
        ("From - Wed Jan  1 00:00:00 2020\nDelivered-To: a\n b\nfrom: Ann", 2),
        ("From kim Wed Jan  1 00:00 MET DST 2020\nDate: 1 Jan 2020 00:00 +0200", 2),
        ("From kim@example.org Wed, 01 Jan 2020 00:00:00 +0900 (KST)\nSubject: Bus", 2),
    ],
)
def test_only_a_separator_splits_mails(line: str, count: int) -> None:
    file, problems = io.BufferedReader(io.BytesIO(mail("a", 1, "Hike", text=f"{line}\n\nend"))), list[str]()
    assert (len(list(archives.read(Path("a"), file, problems.append))), problems) == (count, [])


def test_date_without_an_offset_is_in_the_stored_zone(run: Importer, settings: Any) -> None:
    settings.TIME_ZONE = "Asia/Seoul"  # The fixture undoes every later change too.
    Site.objects.update_or_create(id=ONLY_ID, defaults={"zone": "America/Los_Angeles"})
    assert run(lines({"id": 1, "date": "2020-01-02T03:04:05"}))[0][0]["created_at"] == "2020-01-02T03:04:05-08:00"


def test_translated_address_is_neither_a_name_nor_in_a_text(run: Importer) -> None:
    posts, _ = run(mail("a", 1, "Hike", text="kim en example.org", sender="kim en example.org (kim en example.org)"))
    people.add_names(posts)
    assert (posts[0]["writer"], posts[0]["content"]) == ("ki…", "…@…")


def test_damaged_and_foreign_files_are_named(run: Importer) -> None:
    posts, _ = run(gzip.compress(mail("a", 1, "Hike"))[:-4])
    assert len(posts) == 1 and "0.in: its end is damaged" in run.problems[0]
    with pytest.raises(CommandError, match="if it is a ZIP file, unpack it first"):
        run(b"PK\x03\x04")
