"""What `manage.py import_archive` keeps and reports, what a dry run does, and how a repeated import repairs an earlier one."""

import base64
import io
import json
import zipfile
from dataclasses import asdict, replace
from pathlib import Path

import pytest
from board_web.accounts.models import User
from board_web.club.importing import converting, erasing, giving, spool, uuencoded
from board_web.club.importing.message import Message
from board_web.club.importing.models import Author, Entry, digest
from board_web.forum.mail import subscriptions
from board_web.forum.pictures.models import Picture
from board_web.shared.ui import people
from django.core.files.storage import default_storage
from django.core.management import CommandError, call_command
from django.db import connection
from django.test.utils import CaptureQueriesContext
from photos import SECRET, encoded, exif, opened, photo, scene, shows_scene
from PIL import Image
from servicekit.outbox.publishing import now
from servicekit.upkeep.importing import StoredText


class Board:
    """Runs web's steps of an import, and keeps the texts in place of the article and comment services."""

    def __init__(self, work):
        self.work = work
        self.texts = {}
        self.titles = {}

    def convert(self, archive, *options):
        (self.work / "archive").write_text(archive, "utf-8", "surrogateescape")
        (self.work / "article-listing").write_text("".join(f"{json.dumps(asdict(text))}\n" for text in self.texts.values()))
        (self.work / "comment-listing").touch()
        output = io.StringIO()
        call_command("import_archive", *options, self.work, "1", self.work / "archive", stdout=output)
        self.report = (self.work / "problems").read_text("utf-8")
        return {name: count for name, count in json.loads(output.getvalue().splitlines()[-1]).items() if count}

    def add_records(self):
        for record in self.records("article", "comment"):
            text_id = int(record["id"])
            assert text_id not in self.titles, "the services would skip an id that has been used"
            above_id = int(record.get("parent_id") or record.get("article_id", 0)) or None
            self.texts[text_id] = StoredText(text_id, int(record["writer_id"]), record["content"], above_id, board_id=1)
            self.titles[text_id] = record.get("title")

    def run(self, archive, *options):
        totals = self.convert(archive, *options)
        self.add_records()
        for record in self.records("comment-repairs", "article-repairs"):
            text = self.texts.pop(int(record["id"]))
            if not record.get("remove"):
                self.texts[text.id] = replace(text, content=record["content"], writer_id=int(record["writer_id"]))
        call_command("import_archive", self.work, "1")
        return totals

    def run_as_first_version(self, archive):
        self.run(archive)
        Entry.objects.update(importer_version=1)

    def records(self, *names):
        return [json.loads(line) for name in names for line in (self.work / name).read_text().splitlines()]

    def text(self, content):
        (text,) = [text for text in self.texts.values() if content in text.content]
        return text

    def change(self, content, /, **fields):
        text = self.text(content)
        self.texts[text.id] = replace(text, **fields)

    def tree(self, above_id=None):
        replies = [text for text in self.texts.values() if text.above_id == above_id]
        assert len({text.content for text in replies}) == len(replies), "a text is there twice"
        return {text.content: self.tree(text.id) for text in replies}


@pytest.fixture
def board(database, settings, tmp_path):
    settings.MEDIA_ROOT = tmp_path / "uploads"
    return Board(tmp_path)


def mail(day, subject, text, parent=None, sender="Kim <kim@example.org>", has_id=True):
    headers = [f"From kim  Tue Jul {day:2} 11:29:44 2012", f"From: {sender}", f"Subject: {subject}"]
    headers += [f"Message-ID: <{day}@example.org>"] * has_id + [f"In-Reply-To: <{parent}@example.org>"] * bool(parent)
    return "\n".join([*headers, "", text, "", ""])


def line(**fields):
    return json.dumps({"date": "2020-01-02T03:04:05Z", "author": "Kim", **fields}) + "\n"


def stored_bytes(name):
    picture = Picture.objects.get(name=name)
    with default_storage.open(picture.file_name(picture.address.path)) as file:
        return file.read()


@pytest.mark.parametrize("prefix", ["[RE]", "R:", "Odp:", "答复：", "Re[2]: AW:", "RE :"])
def test_reply_without_headers_joins_the_thread_of_its_subject(board, prefix):
    board.run(mail(1, "Hike", "question") + mail(2, f"{prefix} Hike", "answer"))
    assert board.tree() == {"question": {"answer": {}}}


def test_a_repeated_import_returns_only_what_staff_took_back_and_keeps_what_they_gave(board):
    staff, stranger, zoe = (
        User.objects.create(
            id=number, name=name, folded_name=name, email=f"{name}@example.org", is_staff=name == "olga", created_at=now()
        )
        for number, name in enumerate(["olga", "stranger", "zoe"], start=1)
    )
    subscriptions.confirm(stranger)
    lines = [{"id": 1, "author": "Zoë", "email": stranger.email, "text": "hers"}, {"id": 2, "author": "Sam", "text": "his"}]
    archive = "\n".join(json.dumps(line | {"date": "2019-05-04T09:30:00Z"}) for line in lines)
    board.run(archive)
    giving.give(Author.objects.get(name="Sam"), stranger, by=staff)
    for content in ("hers", "his"):  # As the worker does.
        board.change(content, writer_id=stranger.id)
    Author.objects.update(due_at=None)

    author = Author.objects.get(name="Zoë")
    giving.take_back(author, stranger, by=staff)
    board.run(archive)
    assert (board.text("hers").writer_id, board.text("his").writer_id) == (author.pk, stranger.id)

    giving.give(author, zoe, by=staff)
    board.change("hers", writer_id=zoe.id)
    Entry.objects.update(importer_version=1)
    board.run(archive)
    assert (board.text("hers").writer_id, board.text("his").writer_id) == (zoe.id, stranger.id)


def test_subjects_lose_no_word(board):
    board.run(mail(1, "R: a course", "question") + mail(2, "Re: [cancelled] R: a course", "sorry", parent=1))
    assert board.titles[board.text("question").id] == "R: a course"
    assert board.tree() == {"question": {"[cancelled] a course\n\nsorry": {}}}


@pytest.mark.parametrize("date", ["2020-01-02T03:04:05Z", "2020-01-03T00:00:00Z"])
def test_repeated_id_is_named_and_loses_nothing(board, date):
    posts = line(id=1, text="first") + line(id=2, text="second")
    archive = posts + line(id=2, parent=1, text="comment", date=date) + line(id=3, parent=2, text="reply", date=date)
    board.run(archive)
    assert board.tree() == {"first": {"comment": {}}, "second": {"reply": {}}}
    assert board.report.startswith("archive, line 3 (): the id '2' is repeated")
    assert board.run(archive) == {"count": 4, "skipped": 4}


def test_unknown_parent_is_named_and_joins_no_thread(board):
    board.run(line(id=1, parent=0, title="Weekly walk", text="May") + line(id=2, parent=0, title="Weekly walk", text="June"))
    assert board.tree() == {"May": {}, "June": {}}
    assert board.report.count("its parent '0' is unknown, so it becomes a post") == 2


def test_forum_posts_with_an_ambiguous_prefix_stay_posts(board):
    board.run(line(id=1, title="Ref: dues", text="May") + line(id=2, title="Ref: dues", text="June"))
    assert board.tree() == {"May": {}, "June": {}}


@pytest.mark.parametrize("character", ["=00", "+2AA-"], ids=["NUL", "surrogate"])
def test_names_lose_characters_that_cannot_be_stored(board, character):
    headers = f'=?utf-7?q?=22{character}k=22=40example.org?=\nContent-Type: text/plain; name="=?utf-7?q?a.pdf{character}?="'
    board.run(mail(1, "Hike", "map", sender=headers))
    assert board.tree() == {f"[a.pdf]({Picture.objects.get().address.path})": {}}
    assert Author.objects.get().name.isprintable()


def in_charset(text, codec):
    return text.encode(codec).decode("ascii", "surrogateescape")


@pytest.mark.parametrize("has_id", [True, False])
def test_another_charset_repairs_an_import_in_place(board, has_id):
    archive = in_charset(mail(1, "Schůzka", "ve čtvrtek", sender="Jiří <j@example.org>", has_id=has_id), "latin2")
    board.run(archive, "--charset=latin1")
    garbled = board.text("ve ètvrtek")
    assert board.run(archive, "--charset=latin2") == {"count": 1, "checked": 1}
    assert board.text("ve čtvrtek").id == garbled.id
    assert Author.objects.get(pk=board.text("ve čtvrtek").writer_id).name == "Jiří"
    assert board.run(archive) == {"count": 1, "skipped": 1}


def test_mails_with_the_same_id_are_both_repaired_in_place(board):
    archive = in_charset(mail(1, "Tea", "čaj") + mail(1, "Tea", "čaje"), "latin2")
    board.run(archive, "--charset=latin1")
    board.run(archive, "--charset=latin2")
    assert board.tree() == {"čaj": {}, "čaje": {}}


def test_shortened_name_is_reported(board):
    board.run(mail(1, "Hike", "text", sender=f"{'Kim ' * 20}<kim@example.org>"))
    assert "name is cut to 60 characters" in board.report


def test_json_lines_in_an_old_charset_are_reported_and_can_be_settled(board):
    archive = in_charset('{"id": 1, "date": "2020-01-02", "text": "ještě"}', "latin2")
    board.run(archive)
    assert "guessed" in board.report
    board.run(archive, "--charset=latin2")
    assert board.tree() == {"ještě": {}}


@pytest.mark.parametrize("is_deleted", [False, True])
def test_mail_without_an_id_is_recognized_although_its_subject_was_garbled(board, is_deleted):
    board.run_as_first_version(mail(1, "Schùzka", "èaj", has_id=False))
    if is_deleted:
        board.texts.clear()
    board.run(mail(1, "Schůzka", "čaj", has_id=False) + mail(1, "Dues", "other", has_id=False))
    assert set(board.tree()) == ({"other"} if is_deleted else {"čaj", "other"})


@pytest.mark.parametrize("subject", ["Schůzka", "Hike"])
def test_mail_without_an_id_does_not_replace_another_senders_mail_of_the_same_time(board, subject):
    board.run_as_first_version(mail(1, "Hike", "by Ann", sender="Ann <ann@example.org>", has_id=False))
    board.run(mail(1, subject, "by Bob", sender="Bob <bob@example.org>", has_id=False))
    assert board.tree() == {"by Ann": {}, "by Bob": {}}
    assert "may be a duplicate" in board.report


# Pairs of an earlier release's reading of a sender, and today's.
SAME_SENDERS = [
    ("Jiøí <j@example.org>", "Jiří <j@example.org>"),
    ("Jiøí", "Jiří"),
    ("Amici della", "Amici della via Appia <amici@example.org>"),
    ("Jo Kay <walk@example.org>", "Jo Kay <jo@example.org>"),
]


@pytest.mark.parametrize(("before", "after"), SAME_SENDERS)
def test_mail_without_an_id_keeps_its_place_and_member_if_its_sender_is_read_differently(board, before, after):
    staff = User.objects.create(id=1, name="olga", folded_name="olga", is_staff=True, created_at=now())
    board.run_as_first_version(mail(1, "Hike", "èaj", sender=before, has_id=False))
    giving.give(Author.objects.get(), staff, by=staff)
    board.change("èaj", writer_id=staff.id)
    board.run(mail(1, "Hike", "čaj", sender=after, has_id=False))
    assert board.tree() == {"čaj": {}}
    assert board.text("čaj").writer_id == staff.id


def test_mail_without_an_id_is_recognized_under_the_one_author_that_release_1_0_had_for_a_list(board):
    board.run_as_first_version(mail(1, "Hike", "by Bob", sender="Ann <walk@example.org>", has_id=False))
    Author.objects.update(key=digest("walk@example.org"), address_key="")
    board.run(mail(1, "Hike", "by Bob", sender="Bob <bob@example.org>", has_id=False))
    assert board.text("by Bob").writer_id == Author.objects.get(name="Bob").pk


def test_a_member_keeps_a_repaired_name_although_staff_took_back_another_author(board):
    staff = User.objects.create(id=1, name="olga", folded_name="olga", is_staff=True, created_at=now())
    board.run_as_first_version(mail(1, "Hike", "own", sender="Jiøí <j@example.org>") + mail(2, "Dues", "other", sender="Sam"))
    giving.give(Author.objects.get(name="Jiøí"), staff, by=staff)
    board.change("own", writer_id=staff.id)
    Author.objects.filter(name="Sam").update(was_taken_back=True)
    board.run(mail(1, "Hike", "own", sender="Jiří <j@example.org>"))
    assert board.text("own").writer_id == staff.id


def test_a_deleted_mail_without_an_id_does_not_extend_an_erasure_to_a_shared_address(board):
    staff = User.objects.create(id=1, name="olga", folded_name="olga", is_staff=True, created_at=now())
    garbled = mail(1, "Hike", "èaj", sender="Jiøí <home@example.org>", has_id=False)
    board.run_as_first_version(garbled + mail(2, "Dues", "by Ann", sender="Ann <home@example.org>"))
    erasing.author_erase(Author.objects.get(name="Ann"), by=staff, reason="asked for it")
    board.texts.clear()
    sender = "Jiří <home@example.org>"
    board.run(mail(1, "Hike", "čaj", sender=sender, has_id=False) + mail(3, "Maps", "new", sender=sender))
    assert board.tree() == {"new": {}}


def test_a_repair_gives_a_member_no_other_persons_texts(board):
    staff = User.objects.create(id=1, name="olga", folded_name="olga", is_staff=True, created_at=now())
    board.run_as_first_version(mail(1, "Hike", "text", sender="Walk <walk@example.org>"))
    giving.give(Author.objects.get(), staff, by=staff)
    board.change("text", writer_id=staff.id)
    board.run(mail(1, "Hike", "text", sender="Bob <bob@example.org>"))
    bob = Author.objects.get(name="Bob")
    assert (bob.member_id, board.text("text").writer_id) == (None, bob.pk)


@pytest.mark.parametrize("has_id", [True, False])
@pytest.mark.parametrize("own_sender", ["Olga <olga@example.org>", "Olga <j@example.org>"])
def test_texts_that_staff_took_back_leave_the_member_although_the_name_is_repaired(board, own_sender, has_id):
    staff = User.objects.create(id=1, name="olga", folded_name="olga", is_staff=True, created_at=now())
    own_mail = mail(2, "Dues", "own", sender=own_sender)
    board.run_as_first_version(mail(1, "Hike", "èaj", sender="Jiøí <j@example.org>", has_id=has_id) + own_mail)
    for author in Author.objects.all():
        giving.give(author, staff, by=staff)
    for content in ("èaj", "own"):
        board.change(content, writer_id=staff.id)
    Author.objects.update(due_at=None)
    giving.take_back(Author.objects.get(name="Jiøí"), staff, by=staff)

    board.run(mail(1, "Hike", "čaj", sender="Jiří <j@example.org>", has_id=has_id) + own_mail)

    repaired = Author.objects.get(name="Jiří", member_id=None)
    assert {text.content: text.writer_id for text in board.texts.values()} == {"čaj": repaired.pk, "own": staff.id}


@pytest.mark.parametrize("has_id", [True, False])
@pytest.mark.parametrize("is_erased", [False, True])
def test_staffs_decision_about_an_author_outlasts_the_repair_of_the_name(board, is_erased, has_id):
    staff = User.objects.create(id=1, name="olga", folded_name="olga", is_staff=True, created_at=now())
    board.run_as_first_version(mail(1, "Hike", "text 1 èaj", sender="Jiøí <j@example.org>", has_id=has_id))
    if is_erased:
        erasing.author_erase(Author.objects.get(), by=staff, reason="asked for it")
        board.texts.clear()
    else:
        giving.give(Author.objects.get(), staff, by=staff)
        board.change("text 1", writer_id=staff.id)
    board.run("".join(mail(day, "Hike", f"text {day} čaj", sender="Jiří <j@example.org>", has_id=has_id) for day in (1, 2)))
    if is_erased:
        assert board.tree() == {}
    else:
        assert board.text("text 1").writer_id == Author.objects.get(name="Jiří").member_id == staff.id


def test_text_that_looks_like_the_start_of_a_mail_is_reported(board):
    board.run(mail(1, "Hike", "start\nFrom Ann on Sat May  4 10:00:00 2019\nSubject: boots\n\nend"))
    assert "(boots): it names no sender" in board.report


def test_unknown_charset_is_refused(board):
    with pytest.raises(CommandError, match="'czech' is not a usable charset"):
        board.run(mail(1, "Hike", "text"), "--charset=czech")


def test_repair_does_not_garble_a_text_whose_label_was_overruled(board):
    archive = in_charset(mail(1, "Hike\nContent-Type: text/plain; charset=iso-8859-1", "모임 안내"), "cp949")
    board.run(archive, "--charset=euc-kr")
    Entry.objects.update(importer_version=2)
    board.run(archive)
    assert board.tree() == {"모임 안내": {}} and "not repaired: it was read in another charset" in board.report


def test_dry_run_shows_each_charset_with_samples(board):
    korean = "".join(mail(day, "Hike", "토요일 아침에 역 앞에서 만납니다") for day in range(1, 6))
    western = mail(6, "Dues\nContent-Type: text/plain; charset=latin1", "Viele Grüße")
    board.convert(in_charset(korean, "cp949") + in_charset(western, "latin1") + mail(7, "Map", "plain"), "--dry-run")
    *samples, summary = board.report.splitlines()
    assert [sample.partition("): ")[2] for sample in samples] == [
        *["read as cp949 (guessed): 토요일 아침에 역"] * 3,
        "read as cp1252 (labelled): Grüße",
    ]
    assert "5 in cp949 (guessed), 1 in cp1252 (labelled);" in summary and "--charset" in summary


def test_repair_removes_the_post_that_was_split_off_a_mail(board, monkeypatch):
    text = "start\nFrom Ann on Sat May  4 10:00:00 2019\nend"
    with monkeypatch.context() as patch:
        patch.setattr("board_web.club.importing.mail.has_headers", bool)
        board.run_as_first_version(mail(1, "Hike", text))
    assert board.tree() == {"start": {}, "end": {}}
    board.run(mail(1, "Hike", text))
    assert board.tree() == {text: {}}


def test_hidden_picture_is_not_stored(board):
    board.run(mail(1, "Hike\nContent-Type: text/html", 'Hello<img hidden src="data:image/gif;base64,R0lG">'))
    assert board.tree() == {"Hello": {}} and not Picture.objects.exists()


def test_huge_text_is_converted_in_part_and_attached_whole(board, monkeypatch):
    monkeypatch.setattr(converting, "TEXT_MAX", 5000)
    text = "> and so on\n" * 500 + "Booked."
    board.run(line(id=1) + line(id=2, parent=1, text=text))
    assert "only the first 5,000 characters" in board.text("and so on").content
    assert stored_bytes("message.txt").decode() == text


def test_words_that_resemble_addresses_cost_no_queries(board, django_assert_max_num_queries):
    with django_assert_max_num_queries(50):
        board.convert(line(id=1, text=" ".join(f"line {number} of main.py" for number in range(100))), "--dry-run")


def test_converter_takes_more_messages_after_it_has_begun(board):
    posts = io.StringIO()
    converter = converting.Converter("1", posts, io.StringIO(), print)
    for text in ("May", "June"):
        converter.add("here", Message(text, [], now(), "Kim", "", "Hike", text, [], []))
        converter.convert()
    converter.spool.close()
    assert [json.loads(record)["content"] for record in posts.getvalue().splitlines()] == ["May", "June"]
    assert converter.waiting == 0


def test_full_disk_is_named_with_its_remedy(board, monkeypatch):
    monkeypatch.setattr(spool, "_SCHEMA", f"{spool._SCHEMA} PRAGMA max_page_count = 1;")
    with pytest.raises(CommandError, match=r"disk is full.* room .*same command"):
        board.convert(line(id=1, text="word " * 5000))


def test_footer_is_dropped_and_counted(board):
    footer = "____\nWalk mailing list\nwalk@example.org\nhttps://example.org/listinfo/walk"
    assert board.run(mail(1, "Hike", f"At nine.\n{footer}")) == {"count": 1, "posts": 1, "footers": 1}
    assert board.tree() == {"At nine.": {}}


def test_reply_to_a_deleted_thread_is_named(board):
    board.run(mail(1, "Hike", "question"))
    board.texts.clear()
    assert board.run(mail(2, "Re: Hike", "answer", parent=1)) == {"count": 1, "left_out": 1}
    assert "its thread has been deleted" in board.report


@pytest.mark.parametrize(("answer", "note"), [("I have booked it", "quotations are shortened"), ("예약했어요", "인용문을 줄였")])
def test_own_words_outlast_a_long_quotation(board, answer, note):
    text = "> and so on, for many lines, about the hut that we might book for May\n" * 65 + f"\n{answer}"
    totals = board.run(mail(1, "Hut", "question") + mail(2, "Re: Hut", text, parent=1))
    content = board.text(answer).content
    assert len(content) <= 4096 and note in content and "[message.txt](/files/" in content
    assert stored_bytes("message.txt").decode().strip() == text
    assert totals["incomplete"] == 1 and "its quotations are shortened" in board.report


def test_files_of_any_kind_and_number_are_kept(board):
    names = ["agm.vcs", *(f"{number}.txt" for number in range(21))]
    for name in names:
        (board.work / name).write_text(name)
    board.run(line(id=1, text="See [the date](agm.vcs).", markdown=True, files=names))
    assert board.text("See [the date](/files/").content.count("/files/") == 21
    assert zipfile.ZipFile(io.BytesIO(stored_bytes("agm.vcs.zip"))).read("agm.vcs") == b"agm.vcs"
    assert zipfile.ZipFile(io.BytesIO(stored_bytes("more-files.zip"))).namelist() == ["1 19.txt", "2 20.txt"]


def published(settings):
    """Return the content of each stored file, with ZIP files unpacked."""
    contents = {}
    for path in filter(Path.is_file, settings.MEDIA_ROOT.rglob("*")):
        if zipfile.is_zipfile(path):
            with zipfile.ZipFile(path) as archive:
                contents |= {name: archive.read(name) for name in archive.namelist()}
        else:
            contents[path.name] = path.read_bytes()
    return contents


@pytest.mark.full
@pytest.mark.parametrize("is_beyond_the_limit", [False, True])
def test_no_picture_keeps_its_location(board, settings, monkeypatch, is_beyond_the_limit):
    if is_beyond_the_limit:
        monkeypatch.setattr("board_web.club.importing.content.FILES_MAX", 0)
    left_out = {
        "torn.jpg": photo()[:-100],
        "photo.tif": encoded(scene(), "TIFF", exif=exif()),
        "tiff.pdf": encoded(scene(), "TIFF", exif=exif()),
        "winmail.dat": b"\x78\x9f\x3e\x22" + photo(),
        "forwarded.eml": b"Content-Type: image/jpeg\nContent-Transfer-Encoding: base64\n\n" + base64.encodebytes(photo()),
    }
    fax = encoded(scene(), "TIFF")
    files = {"photo.jpeg": photo(), "misnamed.pdf": photo((80, 60)), "fax.tif": fax, **left_out}
    for name, data in files.items():
        (board.work / name).write_bytes(data)
    board.run(line(id=1, text="Hike", files=list(files)))
    contents = published(settings)
    photos = [data for name, data in contents.items() if name.endswith(".jpg")]
    assert len(contents) == 3 and len(photos) == 2 and fax in contents.values()
    assert all(shows_scene(opened(data)) and SECRET.encode() not in data and not opened(data).getexif() for data in photos)
    assert all(f"{name} is not imported" in board.report for name in left_out)


@pytest.mark.full
def test_picture_that_is_too_large_is_not_zipped_instead(board):
    Image.new("1", (9000, 9000)).save(board.work / "large.png", exif=exif())
    board.run(line(id=1, text="Hike", files=["large.png"]))
    assert "large.png is not imported: the picture is too large" in board.report and not Picture.objects.exists()


@pytest.mark.ci
def test_picture_that_a_mail_declares_as_text_becomes_a_picture(board):
    archive = mail(1, "Hike", base64.encodebytes(photo()).decode())
    board.run(archive.replace("Subject:", "Content-Transfer-Encoding: base64\nSubject:"))
    assert "Namsan" not in board.text("](/pictures/").content


def test_file_whose_link_is_cut_off_is_linked_below_the_text(board):
    (board.work / "map.pdf").write_text("map")
    board.run(line(id=1) + line(id=2, parent=1, text="word " * 900 + "[here](map.pdf)", markdown=True, files=["map.pdf"]))
    assert len(board.text("[map.pdf](/files/").content) <= 4096


def test_file_beyond_the_quota_is_named_and_comes_with_the_next_import(board, settings):
    (board.work / "map.pdf").write_text("map")
    archive = line(id=1, text="Hike", files=["map.pdf"])
    settings.PICTURE_QUOTA_MB = 0
    board.run(archive)
    assert "map.pdf is not imported" in board.text("Hike").content and "BOARD_PICTURE_QUOTA_MB" in board.report
    settings.PICTURE_QUOTA_MB = 1
    board.run(archive)
    assert board.tree() == {f"Hike\n\n[map.pdf]({Picture.objects.get().address.path})": {}}


@pytest.mark.full
def test_dry_run_gives_the_same_report_and_writes_nothing(board, settings):
    settings.PICTURE_QUOTA_MB = 1
    Image.new("RGB", (8, 8)).save(board.work / "map.png")
    files = {"agm.vcs": b"May", "empty.txt": b"", "a.pdf": b"a" * 600_000, "b.pdf": b"b" * 600_000, "torn.jpg": b"\xff\xd8\xff"}
    for name, data in files.items():
        (board.work / name).write_bytes(data)
    archive = line(id=1, files=["map.png", *files]) + line(id=2, parent=1, text="word " * 900) + line(id=3, parent=9) + "{\n"
    with CaptureQueriesContext(connection) as queries:
        totals = board.convert(archive, "--dry-run")
    report = board.report
    assert {query["sql"].split()[0] for query in queries} <= {"SELECT", "DECLARE"}
    assert not Author.objects.exists() and not settings.MEDIA_ROOT.exists() and not board.records("article", "comment")
    assert totals == {"count": 3, "posts": 2, "comments": 1, "incomplete": 2, "unreadable": 1}
    assert (board.run(archive), board.report) == (totals, report)


def test_dry_run_of_a_repair_counts_no_stored_file_twice(board, settings):
    settings.PICTURE_QUOTA_MB = 1
    (board.work / "map.pdf").write_bytes(b"a" * 600_000)
    archive = line(id=1, files=["map.pdf"])
    board.run_as_first_version(archive)
    assert board.convert(archive, "--dry-run") == {"count": 1, "checked": 1}


def test_repair_names_a_text_that_leaves_a_members_account(board):
    board.run_as_first_version(mail(1, "Hike", "question", sender="Gil Old <club@example.org>"))
    User.objects.create(id=7, name="Hal New", folded_name="hal new", created_at=now())
    Author.objects.update(key=digest("club@example.org"), address_key="", member_id=7)
    board.change("question", writer_id=7)
    board.convert(mail(1, "Hike", "question", sender="Gil Old <club@example.org>"), "--dry-run")
    assert "the member Hal New has it, but it was sent as Gil Old" in board.report


@pytest.mark.parametrize("has_id", [True, False])
def test_repair_corrects_text_and_author_in_place_once(board, has_id):
    board.run_as_first_version(mail(1, "Hike", "Bring:", sender="Gil Old <club@example.org>", has_id=has_id))
    board.change("Bring:", is_liked=True)
    (text_id,) = board.texts
    archive = mail(1, "Hike", "Bring: tents", sender="Hal New <club@example.org>", has_id=has_id)
    assert board.run(archive) == {"count": 1, "checked": 1}
    records = board.records("article-repairs")
    people.add_names(records)
    assert [(int(item["id"]), item["content"], item["writer"]) for item in records] == [(text_id, "Bring: tents", "Hal New")]
    assert board.run(archive) == {"count": 1, "skipped": 1}


def test_repair_keeps_edits_deletions_and_files_that_the_archive_lacks(board):
    (board.work / "map.pdf").write_text("map")
    board.run_as_first_version(line(id=1, text="edited") + line(id=2, text="deleted") + line(id=3, files=["map.pdf"]))
    board.change("edited", is_edited=True)
    del board.texts[board.text("deleted").id]
    before = board.tree()
    assert board.run("".join(line(id=number, author="Lee", text="new") for number in (1, 2, 3))) == {"count": 3, "skipped": 3}
    assert board.tree() == before and Author.objects.get().name == "Kim"
    assert "it has been edited" in board.report and "it has files that this archive lacks" in board.report


def split_thread(prefix):
    return mail(1, "Hike", "question") + mail(2, f"{prefix} Hike", "answer") + mail(3, f"Re: {prefix} Hike", "thanks", parent=2)


@pytest.mark.parametrize("steps_before_interruption", [0, 1, 2])
def test_repair_joins_a_split_thread(board, steps_before_interruption):
    board.run_as_first_version(split_thread("Unknown:"))
    assert board.tree() == {"question": {}, "answer": {"thanks": {}}}
    for step in [lambda: board.convert(split_thread("Odp:")), board.add_records][:steps_before_interruption]:
        step()
    board.run(split_thread("Odp:"))
    board.run(mail(2, "Bus", "same time", has_id=False))
    assert board.tree() == {"question": {"answer": {"thanks": {}}}, "same time": {}}


@pytest.mark.parametrize(
    ("content", "change"),
    [
        ("answer", {"is_liked": True}),
        ("answer", {"board_id": 2}),
        ("question", {"is_moderated": True}),
        ("thanks", {"is_edited": True}),
        ("thanks", {"is_moderated": True}),
        ("thanks", None),
    ],
)
def test_thread_that_people_have_touched_does_not_move(board, content, change):
    board.run_as_first_version(split_thread("Unknown:"))
    if change:
        board.change(content, **change)
    else:
        board.texts[5] = StoredText(5, 7, "by a member", above_id=board.text(content).id)
    before = dict(board.texts)
    board.run(split_thread("Odp:"))
    assert board.texts == before and "it stays in a wrong thread" in board.report


def test_repair_makes_a_post_of_a_wrong_comment(board):
    first = line(id=1, title="Weekly walk", text="May")
    board.run_as_first_version(first + line(id=2, parent=1, title="Weekly walk", text="June"))
    assert board.run(first + line(id=2, parent=0, title="Weekly walk", text="June")) == {"count": 2, "checked": 1, "moved": 1}
    assert board.tree() == {"May": {}, "June": {}}


@pytest.mark.full
@pytest.mark.parametrize("header", ["Message-ID: <1@example.org>\n", ""])
def test_a_repeated_import_makes_a_file_of_uuencoded_lines(board, monkeypatch, header):
    archive = (
        f"From a@example.org Mon Jan  2 11:29:44 2012\nFrom: Ann <a@example.org>\nSubject: Pets\n{header}\n"
        "The list\nbegin 666 pets.txt\n#8V%T\n`\nend\n"
    )
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(uuencoded, "extract", uuencoded.Extracted)
        board.run(archive)
    Entry.objects.update(importer_version=3)
    text_id = board.text("begin 666").id
    board.run(archive)
    assert list(board.texts) == [text_id]
    assert "begin 666" not in board.text("[pets.txt](/files/").content


def labelled(label, codec, day, subject, text, **options):
    return in_charset(mail(day, f"{subject}\nContent-Type: text/plain; charset={label}", text, **options), codec)


# Release 1.4.0 overruled these wrong labels, and knew the ① of ISO-2022-JP. It read the last mail by its wrong label.
READ_DIFFERENTLY_BY_1_4_0 = [
    labelled("utf-8", "cp949", 1, "산행 안내", "이번 주 토요일 아침에 역 앞에서 만납니다.", sender="김민지 <minji@example.org>"),
    labelled(
        "utf-8",
        "cp949",
        2,
        "Re: 산행 안내",
        "저도 함께 가겠습니다. 점심은 각자 준비하나요?",
        sender="박준호 <jun@example.org>",
        parent=1,
        has_id=False,
    ),
    labelled("utf-8", "cp949", 3, "회비 안내", "올해 회비를 다음 주까지 보내 주세요.", sender="이서연", has_id=False),
    labelled("utf-8", "cp949", 4, "Re: 회비 안내", "오늘 아침에 회비를 보냈습니다.", sender="최현우", has_id=False),
    labelled("iso-2022-jp", "ascii", 5, "Meeting", "\x1b$B=89g$O-!El8}\x1b(B", sender="Hana <hana@example.org>", has_id=False),
    labelled("utf-8", "cp1252", 6, "Größe", "Ärger über Größe", sender="Jörg <j@example.org>", has_id=False),
    labelled("euc-kr", "cp949", 7, "Rota", "똠방각하 모임 안내", sender="Ann <ann@example.org>", has_id=False),
    labelled("utf-8", "cp949", 8, "Map", "지도를 첨부합니다. 확인해 주세요.", sender="Bo <bo@example.org>"),
    labelled("utf-8", "cp949", 8, "Map", "지도를 다시 첨부합니다. 죄송합니다.", sender="Bo <bo@example.org>"),
    labelled("iso-8859-1", "utf-8", 9, "Tea", "Grüße", sender="Cy <cy@example.org>", has_id=False),
]


def load_stored(board, path):
    stored = json.loads(path.read_text("utf-8"))
    Entry.objects.bulk_create(Entry(**entry) for entry in stored["entries"])
    for author in stored["authors"]:
        User.objects.create(id=author["user_id"], name="-", folded_name=f"#{author['user_id']}", created_at=now())
        Author.objects.create(**author)
    board.texts = {text["id"]: StoredText(**text) for text in stored["texts"]}


@pytest.mark.parametrize("options", [(), ("--charset=euc-kr",)])
def test_archive_that_release_1_4_0_imported_is_neither_duplicated_nor_garbled(board, options):
    """The file has the rows and texts that the code of that release stored for these mails."""
    load_stored(board, Path(__file__).parent / "testdata" / "imported_by_1_4_0.json")
    before = dict(board.texts)
    author_names = set(Author.objects.values_list("name", flat=True))
    for _ in range(2):
        totals = board.run("".join(READ_DIFFERENTLY_BY_1_4_0), *options)
        assert totals.keys() <= {"count", "checked", "skipped"}
        assert board.texts == before | {board.text("Grüße").id: board.text("Grüße")} and len(board.texts) == len(before)
        assert set(Author.objects.values_list("name", flat=True)) == author_names


def test_a_further_message_of_an_author_takes_one_query(board):
    def query_count(numbers):
        with CaptureQueriesContext(connection) as queries:
            board.run("".join(line(id=number, text=f"text {number}") for number in numbers))
        return len(queries)

    query_count([0])
    assert query_count(range(1, 22)) - query_count([22]) == 20
    assert len(board.tree()) == Entry.objects.count() == 23
