"""Every word, link and attachment of a mail reaches its page under the sender's name, or the page and the report say otherwise.

With BOARD_MAIL_ARCHIVES=DIRECTORY, the files `*.mbox` there are checked too, and `pytest -s` prints the figures for each.
"""

import email
import html
import io
import itertools
import json
import os
import re
import zipfile
from collections import Counter
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from email.message import EmailMessage
from email.utils import format_datetime
from pathlib import Path
from typing import Any

import mail_reader
import photos
import pytest
from board_web.shared.markup import markdown
from board_web.shared.ui import people
from django.core.management import call_command
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

pytestmark = pytest.mark.full

ARCHIVES = os.environ.get("BOARD_MAIL_ARCHIVES")
PICTURE = re.compile(rb"\x89PNG|\xff\xd8|GIF8|BM|RIFF")
minutes = itertools.count()


@dataclass
class Page:
    author: str
    content: mail_reader.Content
    report: str


@dataclass
class Board:
    work: Path

    def import_mails(self, mails: list[bytes]) -> list[Page]:
        """Each mail gets a file and a date of its own, by which its record and its lines of the report are found."""
        times = [datetime(2010, 1, 1, tzinfo=UTC) + timedelta(minutes=next(minutes)) for _ in mails]
        paths = [self.work / f"mail-{number}.mbox" for number in range(len(mails))]
        for path, time, mail in zip(paths, times, mails, strict=True):
            path.write_bytes(f"From x {time.ctime()}\nDate: {format_datetime(time)}\n".encode() + mail)
        call_command("import_archive", self.work, "1", *paths, stdout=io.StringIO())
        records = [json.loads(line) for line in self._lines("article") + self._lines("comment")]
        people.add_names(records)
        by_time = {record["created_at"]: record for record in records}
        return [self._page(by_time[time.isoformat()], path) for time, path in zip(times, paths, strict=True)]

    def _lines(self, name: str) -> list[str]:
        return (self.work / name).read_text(encoding="utf-8").splitlines()

    def _page(self, record: dict[str, Any], path: Path) -> Page:
        content = mail_reader.read_html(markdown.render(record["content"]))
        report = "\n".join(line for line in self._lines("problems") if path.name in line)
        for name in re.findall(r"/files/(\w{24})", " ".join(content.links)):
            stored = next((self.work / "uploads").rglob(f"{name}*"))
            content.files.append(stored.read_bytes())
            if zipfile.is_zipfile(stored):
                with zipfile.ZipFile(stored) as archive:
                    content.files += map(archive.read, archive.namelist())
        return Page(record["writer"], content, report)


@pytest.fixture
def board(database: Any, settings: Any, tmp_path: Path) -> Board:
    settings.MEDIA_ROOT = tmp_path / "uploads"
    return Board(tmp_path)


def silent_faults(raw: bytes, page: Page) -> dict[str, Any]:
    """Return what the page lacks or has wrong, by kind. A note excuses only the kind of loss that it names."""
    mail = email.message_from_bytes(re.sub(rb"(?m)^>(>*From )", rb"\1", raw))
    sent = mail_reader.read_mail(mail)
    shown = page.content
    text = shown.text
    links = set(shown.links)

    def is_said(phrase: str) -> bool:
        return phrase in shown.text and phrase in page.report

    if "message.txt" in shown.text and page.report:
        whole = b"\n".join(shown.files).decode(errors="replace")
        text += f"\n{whole}"
        links.update(re.findall(r"(?=(https?://\S+))", whole.replace("\\", "")))
    faults: dict[str, Any] = {"words": mail_reader.missing_words(sent.text, text)}
    if not is_said("a link"):
        faults["links"] = mail_reader.missing_links(sent.links, links)
    if not is_said("is not imported"):
        faults["files"] = missing_file_count(sent, shown)
    name = mail_reader.sender_words(mail)
    if name and name != mail_reader.words(page.author):
        faults["author"] = f"{page.author} instead of {name}"
    return {kind: fault for kind, fault in faults.items() if fault}


def missing_file_count(sent: mail_reader.Content, shown: mail_reader.Content) -> int:
    """Pictures are encoded anew, so they are only counted. Other files must have the same bytes."""
    missing = set(sent.files) - set(shown.files)
    pictures_sent = sum(1 for data in missing if PICTURE.match(data))
    pictures_shown = len(set(re.findall(r"/pictures/\w{24}", " ".join(shown.links))))
    return len(missing) - min(pictures_sent, pictures_shown)


# In the templates, each WORD becomes a different word. So does GONE, which stands for one that is struck out.
PUNCTUATION = st.sampled_from(
    ["", "", " ", *"*_~`[]()<>#|\\!-+=&:", "~~", "**", "1. ", "- ", "> ", "```", "](/a)", "C:\\", "é가"]
)
PHRASES = st.builds("{}WORD{}".format, PUNCTUATION, PUNCTUATION)
URLS = st.sampled_from(["a", "map@2x.png", "?src=c%40group.example.org", "a._b_", "a*b"]).map("https://x.org/WORD/{}/z".format)
HTML_LEAVES = st.one_of(
    PHRASES.map(html.escape),
    st.builds('<a href="{}">{}</a>'.format, URLS, PHRASES.map(html.escape)),
    URLS.map('<img src="{}" alt="link">'.format),
    st.sampled_from(["<br>", "<hr>", " ", '<img src="cid:photo">']),
)
ELEMENTS = st.sampled_from(
    [
        *(f"<{tag}>{{}}{{}}</{tag}>" for tag in ("div", "b", "i", "span", "blockquote", "pre", "code", "center")),
        *(f"<{tag}><li>{{}}</li><li>{{}}</li></{tag}>" for tag in ("ul", "ol")),
        "<h2><span>{}</span></h2>{}",
        "<table><tr><td>{}</td></tr></table>{}",
        "<table><tr><th>WORD</th><th>{}</th></tr><tr><td>{}</td><td>WORD</td></tr></table>",
    ]
)
STRIKES = st.sampled_from(["<del>{}</del>", '<div style="text-decoration:line-through">{}</div>'])


def enclosing(inner: st.SearchStrategy[str]) -> st.SearchStrategy[str]:
    struck = inner.map(lambda template: re.sub("(?<!/)WORD", "GONE", template))
    return st.builds(str.format, ELEMENTS, inner, inner) | st.builds(str.format, STRIKES, struck)


HTML = st.lists(st.recursive(HTML_LEAVES, enclosing, max_leaves=8), min_size=1, max_size=4).map("".join)
PLAIN = st.lists(PHRASES | URLS.map(" {} ".format) | st.sampled_from(["\n", "\n\n", "\n> ", "\n    "]), max_size=12).map("".join)
SENDERS = st.sampled_from(["{} <office@x.org>", '"{} via Walk" <walk@x.org>'])


@st.composite
def mails(draw: st.DrawFn) -> bytes:
    numbers = itertools.count()

    def filled(template: str) -> str:
        return re.sub("WORD|GONE", lambda found: f"{found[0].lower()}{next(numbers)}x", template)

    mail = EmailMessage()
    mail["From"] = draw(SENDERS).format(draw(st.sampled_from(["Ann Lee", "Bob Hill", "김민아"])))
    mail["Subject"] = "Walk"
    form = draw(st.sampled_from(["html", "plain", "alternative", "mixed"]))
    encoding = draw(st.sampled_from(["8bit", "base64", "quoted-printable"]))
    rich = EmailMessage() if form != "html" else mail
    if form != "html":
        mail.set_content(filled(draw(PLAIN)), cte=encoding)
    if form != "plain":
        rich.set_content(filled(draw(HTML)), subtype="html", cte=encoding)
        if draw(st.integers(0, 9)) == 9:
            rich.add_related(photos.photo(), "image", "jpeg", cid="<photo>")
    if form in ("alternative", "mixed"):
        getattr(mail, f"make_{form}")()
        mail.attach(rich)
    for name in draw(st.sets(st.sampled_from(["minutes.pdf", "route.kml", "회비.txt"]), max_size=2)):
        mail.add_attachment(name.encode(), "application", "octet-stream", filename=name)
    for number, part in enumerate(mail.walk()):
        if part.is_multipart():
            part.set_boundary(f"part-{number}")  # The default is random.
    return mail.as_bytes()


@settings(max_examples=60, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow])
@given(raw=mails())
def test_generated_mail_arrives_whole(board: Board, raw: bytes) -> None:
    (page,) = board.import_mails([raw])
    assert silent_faults(raw, page) == {}
    sent = mail_reader.read_mail(email.message_from_bytes(raw))
    assert re.findall(r"(?:gone|word)\d+x", page.content.struck) == re.findall(r"gone\d+x", sent.text)


def test_link_with_an_authors_address_is_named(board: Board) -> None:
    (page,) = board.import_mails([b"From: ann@x.org\n\nhttps://x.org/embed?src=ann%40x.org"])
    assert "ann" not in page.content.text
    assert "a link may not work" in page.content.text and "a link may not work" in page.report


def test_reader_notices_each_kind_of_fault() -> None:
    raw = b"From: Ann <a@x.org>\nContent-Type: multipart/mixed; boundary=A\n\n--A\n\nnot here https://x.org/a\n"
    raw += b"--A\nContent-Type: application/pdf\n\nPDF\n--A--"
    faults = silent_faults(raw, Page("Bob", mail_reader.read_html("<p>nothing here</p>"), report=""))
    assert faults == {"words": {"not"}, "links": {"https://x.org/a"}, "files": 1, "author": "Bob instead of ['ann']"}


if ARCHIVES:

    @pytest.mark.parametrize("path", sorted(Path(ARCHIVES).glob("*.mbox")), ids=lambda path: path.stem)
    def test_archive_arrives_whole(board: Board, path: Path) -> None:
        raw_mails = re.split(rb"(?m)^From \S.* \d\d:\d\d:\d\d.* \d{4}.*\n", path.read_bytes())[1:]
        faults = list(map(silent_faults, raw_mails, board.import_mails(raw_mails)))
        counts = Counter(kind for fault in faults for kind in fault)
        print(f"\n{path.name}: {len(raw_mails)} mails; with silent faults: {dict(counts)}")
        assert not counts, "\n".join(f"mail {number}: {fault}"[:300] for number, fault in enumerate(faults) if fault)
