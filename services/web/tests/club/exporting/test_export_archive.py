"""`manage.py export_archive` turns the services' records into a ZIP file, whose lines `import_archive` reads."""

import csv
import io
import json
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from zipfile import ZipFile, is_zipfile

import pytest
from board_rules.text_limits import CONTENT_MAX
from board_web.accounts import selectors
from board_web.accounts.models import Departure, User
from board_web.accounts.services import account_create
from board_web.club.importing import archives, claims
from board_web.club.importing.models import Author, digest
from board_web.club.staff import list_preview
from board_web.forum.mail import subscriptions
from board_web.forum.pictures.adding import attachment_add
from board_web.forum.pictures.models import Picture
from board_web.shared.markup import markdown, picture_addresses
from cachetools import TTLCache
from django.core.files.storage import default_storage
from django.core.files.uploadedfile import SimpleUploadedFile
from django.core.management import call_command
from django.core.management.base import CommandError
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.utils import translation
from servicekit.outbox.publishing import now

Json = dict[str, Any]
DATE = "2025-01-02T03:04:05+00:00"
FREE, COMMITTEE = 1, 2
BOARDS = [
    {"kind": "board", "id": FREE, "slug": "free", "name_ko": "", "name_en": "", "description": "", "readers": "everybody"},
    {"kind": "board", "id": COMMITTEE, "slug": "committee", "name_ko": "", "name_en": "", "description": "", "readers": "staff"},
]


def post(number: int, writer: User, content: str, **more: Any) -> Json:
    fields = {"id": number, "board_id": FREE, "writer_id": writer.id, "title": "Hike", "content": content, "poll": None}
    return {"kind": "post", "created_at": DATE, **fields, **more}


def comment(number: int, writer: User, content: str, article_id: int) -> Json:
    fields = {"id": number, "article_id": article_id, "parent_id": None, "writer_id": writer.id, "content": content}
    return {"kind": "comment", "created_at": DATE, **fields}


def attach(owner: User, name: str, content: bytes = b"content") -> str:
    return attachment_add(owner, SimpleUploadedFile("file", content), name).address.markdown(name)


@dataclass
class Export:
    directory: Path
    data: bytes = b""
    warnings: list[str] = field(default_factory=list)
    summary: Json = field(default_factory=dict)

    def __call__(self, *records: Json) -> None:
        """Run the command, and unpack its ZIP file."""
        output = io.TextIOWrapper(io.BytesIO())
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("sys.stdin", io.StringIO("\n".join(map(json.dumps, [*BOARDS, *records, None]))))
            patch.setattr("sys.stdout", output)
            try:
                call_command("export_archive")
            finally:
                self._receive(output.buffer)
        with ZipFile(io.BytesIO(self.data)) as archive:
            archive.extractall(self.directory)

    def _receive(self, output: io.BytesIO) -> None:
        output.seek(0)
        for line in map(json.loads, output):
            self.data += output.read(line.get("bytes", 0))
            self.summary = line.get("summary", {})
            if "warning" in line:
                self.warnings.append(line["warning"])

    def lines(self, slug: str = "free") -> list[Json]:
        return [json.loads(line) for line in (self.directory / f"boards/{slug}/messages.jsonl").read_bytes().splitlines()]

    def file_names(self, slug: str) -> set[str]:
        return {path.name for path in self.directory.glob(f"boards/{slug}/files/*/*")}

    def imported_posts(self, file: str = "boards/free/messages.jsonl", board_id: str = "3") -> list[Json]:
        call_command("import_archive", self.directory, board_id, self.directory / file, stdout=io.StringIO())
        return [json.loads(line) for line in (self.directory / "article").read_bytes().splitlines()]


@pytest.fixture
def export(database: Any, settings: Any, tmp_path: Path) -> Export:
    settings.MEDIA_ROOT = tmp_path / "uploads"
    return Export(tmp_path)


@pytest.fixture
def kim(database: Any) -> User:
    user = member("Kim", email="kim@example.org")
    subscriptions.confirm(user)
    return user


def member(name: str, **fields: Any) -> User:
    user = account_create(name=name, password=None)
    User.objects.filter(id=user.id).update(**{"is_staff": False, **fields})
    return User.objects.get(id=user.id)


def test_text_takes_along_only_the_files_that_its_readers_could_open(export: Export, kim: User) -> None:
    lee = member("Lee", email="lee@example.org")
    subscriptions.confirm(lee)
    public, private, hidden, draft = (attach(kim, f"{name}.txt") for name in ("public", "private", "hidden", "draft"))
    everything = f"{public} {private} {hidden} {draft}"
    export(
        post(1, kim, public),
        post(2, kim, private, board_id=COMMITTEE),
        {"kind": "hidden post"},
        comment(1, kim, hidden, article_id=3),
        comment(2, lee, everything, article_id=1),
        comment(3, lee, everything, article_id=2),
    )
    assert export.file_names("free") == {"public.txt"}
    assert export.file_names("committee") == {"public.txt", "private.txt"}
    assert [line["readers"] for line in export.lines("committee")] == ["staff", "staff"]
    assert (len(export.warnings), export.summary["hidden"]) == (5, 1)


@pytest.mark.full
def test_many_and_large_files_with_any_names_return_in_place(export: Export, kim: User, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(archives, "BYTES_MAX", 20_000)
    names = ["회의록 (1) 100%.pdf", "kim@example.org.txt", 'a\\b:"c".txt', "가" * 250 + ".txt", *["same.txt"] * 21]
    contents = [bytes([number]) * 30_000 for number in range(len(names))]
    text = " and ".join(attach(kim, name, content) for name, content in zip(names, contents, strict=True))
    export(post(1, kim, text))
    (record,) = export.imported_posts()
    copies = [Picture.objects.exclude(owner=kim).get(id=address.id) for address in picture_addresses.find(record["content"])]
    assert [Path(default_storage.path(copy.file_name(copy.address.path))).read_bytes() for copy in copies] == contents
    assert [copy.name for copy in copies[:3]] == [*names[:2], "a_b__c_.txt"]
    for original, copy in zip(list(picture_addresses.find(text)), copies, strict=True):
        text = text.replace(original.id, copy.id)
    assert record["content"] == text


def test_members_and_imported_authors_can_claim_their_texts_after_the_move(export: Export, kim: User) -> None:
    (export.directory / "list").write_text(json.dumps({"id": 1, "date": DATE, "author": "Lee", "email": "lee@example.org"}))
    export.imported_posts("list", board_id="1")
    imported = Author.objects.get().user
    export(post(1, kim, "a"), post(2, imported, "b"))
    imported.delete()  # The new site does not know this author.
    records = export.imported_posts()
    call_command("import_archive", export.directory, "3")
    lee = member("Lee", email="Lee@example.org")
    for user in (kim, lee):
        claims.claim(user)
    authors = [Author.objects.get(pk=record["writer_id"]) for record in records]
    assert [(author.name, author.member_id) for author in authors] == [("Kim", kim.id), ("Lee", lee.id)]


def test_unconfirmed_address_identifies_nobody(export: Export, kim: User) -> None:
    zoe = member("Zoë", email="zoe.typo@example.org")
    export(post(1, zoe, "a"), post(2, kim, "b"), comment(1, member("Tom"), "c", article_id=1))
    assert zoe.email not in str(export.lines()) and digest(zoe.email) not in str(export.lines())
    assert export.warnings[0].endswith("/mod/authors: Zoë, Tom")
    export.imported_posts()
    subscriptions.confirm(member("Stranger", email=zoe.email))
    assert Author.objects.get(name="Zoë").member_id is None

    written = (export.directory / "members.csv").read_text("utf-8")
    saved_again = written.removeprefix("\N{BYTE ORDER MARK}").replace('"', "").replace(",", ";")
    for content in (written, saved_again):
        with translation.override("en"):
            preview = list_preview.build(content.encode(), "members.csv", {})
        doubts = {row.name: row.problem + row.doubt for row in preview.rows}
        assert doubts == {"Kim": "", "Zoë": "The file says “Remark: unconfirmed address”", "Tom": ""}
        assert not any(group.warning for group in preview.groups)


def test_preview_warns_of_a_member_list_of_1_1_0() -> None:
    preview = list_preview.build(b"Name,Email,Status,Role,Joined\nZoe,z@example.org,active,member,2025-01-02", "members.csv", {})
    assert "1.1.0" in preview.groups[1].warning


def test_namesakes_without_an_address_stay_two_authors(export: Export) -> None:
    (export.directory / "list").write_text(json.dumps({"id": 1, "date": DATE, "author": "Tom"}))
    export.imported_posts("list", board_id="1")
    export(post(1, member("Tom"), "a"), post(2, Author.objects.get().user, "b"))
    assert len({record["writer_id"] for record in export.imported_posts()}) == 2


def test_links_lead_to_the_imported_texts(export: Export, kim: User, settings: Any) -> None:
    settings.PUBLIC_URL = "https://new.example.org"
    old = 397413135968894976
    rewritten = {
        f"[a](/a/{old}#comments)": "[a]({post}#comments)",
        f"[a](<http://localhost:8000/c/{old}>)": "[a](<{comment}>)",
        f"[a]: /a/{old}": "[a]: {post}",
        f"여기https://old.example.org/a/{old}에서": "여기https://new.example.org{post}에서",
        f"See old.example.org/a/{old}?after=0a1B#c{old}.": "See https://new.example.org{comment}.",
    }
    kept = [f"[a](/a/{old + 1})", "https://example.com/a/1", f"https://example.com/2025/https://old.example.org/a/{old}"]
    export(post(1, kim, "\n".join([*rewritten, *kept])), post(old, kim, "later"), comment(old, kim, "c", article_id=old))
    index, later = export.imported_posts()
    paths = {"post": f"/a/{later['id']}", "comment": f"/c/{json.loads((export.directory / 'comment').read_text())['id']}"}
    assert index["content"].splitlines() == [line.format(**paths) for line in rewritten.values()] + kept


def test_poll_is_a_table_below_any_text(export: Export, kim: User) -> None:
    poll = {"question": "When?", "voter_count": 0, "results": [{"text": "May", "count": 0, "voter_ids": []}]}
    fenced = ["```\nx", "````py\n```\n", "~~~py\n```", "~~~\nx", "> ```\n> x", "- ```\n  x", "```\nx\n```"]
    texts = [*fenced, "Hi ~~~~", "    x", "- x", "[a]:", "<!--", "`x", "a | b\n-|-", "[" * 3000 + "]" * 3000]
    export(*(post(number, kim, text, poll=poll) for number, text in enumerate(texts, start=1)))
    shown = [">May</td>" in markdown.render(line["text"]) for line in export.lines() if "When?" in line["text"]]
    assert shown == [True] * len(texts)


def test_file_is_linked_below_an_unclosed_code_block(export: Export) -> None:
    (export.directory / "a.txt").write_text("minutes")
    (export.directory / "list").write_text(
        json.dumps({"id": 1, "date": DATE, "text": "```\nx", "markdown": True, "files": ["a.txt"]})
    )
    assert 'href="/files/' in markdown.render(export.imported_posts("list")[0]["content"])


def test_poll_is_a_table_in_its_post_or_else_in_a_comment(export: Export, kim: User) -> None:
    results = [{"text": "a | *b*", "count": 1, "voter_ids": [kim.id]}]
    poll = {"question": "When?", "voter_count": 1, "results": results}
    export(post(1, kim, "Vote", poll=poll), post(2, kim, "x" * CONTENT_MAX, poll=poll))
    short, long, table = export.lines()
    html = markdown.render(short["text"], top_heading=2)
    assert ">a | *b*</td>" in html and ">1 (Kim)</td>" in html
    assert (len(long["text"]), table["parent"], f"Vote\n\n{table['text']}") == (CONTENT_MAX, long["id"], short["text"])


def test_texts_of_a_deleted_account_are_blank_while_the_services_still_have_them(export: Export) -> None:
    Departure.objects.create(user_id=7, left_at=now())
    export(post(1, User(id=7), "secret", title="secret"), comment(1, User(id=7), "secret", article_id=1))
    assert len(export.lines()) == 2 and "secret" not in str(export.lines())
    assert export.lines()[0]["emptied"] is True


def test_a_line_says_whether_its_post_is_emptied_or_only_has_that_title(export: Export) -> None:
    kim = member("Kim")
    export(post(1, kim, "", title="[deleted]", is_emptied=True), post(2, kim, "", title="[deleted]"))
    assert [line["emptied"] for line in export.lines()] == [True, False]


def test_member_list_is_safe_in_a_spreadsheet(export: Export) -> None:
    member("민지", email="=1+1@example.org", is_staff=True, created_at="2025-01-02T12:00:00Z")
    member("Max", suspended_reason="spam", created_at="2025-01-03T12:00:00Z")
    member("Pat", is_waiting=True, created_at="2025-01-04T12:00:00Z")
    export()
    assert list(csv.reader((export.directory / "members.csv").read_text(encoding="utf-8").splitlines())) == [
        ["\N{BYTE ORDER MARK}Name", "Email", "Status", "Role", "Joined", "Remark"],
        ["민지", "'=1+1@example.org", "active", "staff", "2025-01-02", "unconfirmed address"],
        ["Max", "", "suspended", "member", "2025-01-03", ""],
        ["Pat", "", "pending", "member", "2025-01-04", ""],
    ]


def test_lost_file_is_named_by_the_export_and_in_the_imported_post(export: Export, kim: User) -> None:
    link = attach(kim, "minutes.pdf")
    next(export.directory.rglob("*.pdf")).unlink()
    export(post(1, kim, link))
    assert export.summary["lost_files"] == 1 and "minutes.pdf is left out" in export.warnings[0]
    assert "minutes.pdf is not imported" in export.imported_posts()[0]["content"]


def test_failure_of_the_storage_leaves_no_valid_zip_file(export: Export, kim: User) -> None:
    link = attach(kim, "minutes.pdf")
    stored = next(export.directory.rglob("*.pdf"))
    stored.unlink()
    stored.mkdir()
    with pytest.raises(CommandError, match="Is a directory"):
        export(post(1, kim, link))
    assert export.data and not is_zipfile(io.BytesIO(export.data))


def test_further_texts_of_an_author_take_no_query(export: Export, kim: User, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(selectors, "_known", TTLCache(1, ttl=0))  # As in a long export, a name has expired before its next use.

    def query_count(*records: Json) -> int:
        with CaptureQueriesContext(connection) as queries:
            Export(export.directory)(*records)
        return len(queries)

    first = post(1, kim, "Who comes?")
    further = [post(2, kim, "Agenda", board_id=COMMITTEE), *(comment(number, kim, "I do", 1) for number in range(3, 13))]
    query_count(first)  # The first export also loads the site's settings.
    assert query_count(first) == query_count(first, *further)
    assert [line["author"] for line in export.lines()] == ["Kim"] * 11
