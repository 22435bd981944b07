"""Tests of attachments through the pages and the REST API: their names, who may download them, and when they are deleted.

An attachment is a non-image file. It is stored like a picture, and a post links to it in Markdown; an `Address` is its URL.
`removing.sweep()` is the hourly clean-up. A purge calls `removing.erase_unused()`.
"""

import base64
import json
import random
import re
import string
import threading
import unicodedata
from collections.abc import Callable
from datetime import timedelta
from html import unescape
from pathlib import Path
from typing import Any
from urllib.parse import quote, unquote

import pytest
from board_rules.mentions import words_in
from board_services import BoardServices
from board_web.accounts import keys
from board_web.accounts.models import User
from board_web.club.personal import account_eraser, leaving
from board_web.forum.pictures import file_names, inventory, removing
from board_web.shared.markup.markdown import render
from board_web.shared.markup.picture_addresses import FILE_MEDIA_TYPES, NO_SIZE, Address, find
from board_web.shared.uploads import names, operations
from django.core.files.storage import default_storage
from django.core.files.uploadedfile import SimpleUploadedFile
from django.test import Client
from export_fields import assert_described
from page_visitor import Visitor
from photos import SECRET, photo
from servicekit.outbox.publishing import now

PDF, NAME = b"%PDF-1.7\n" + bytes(30_000), "3월 회의록(최종).PDF"  # "March minutes (final).PDF"


@pytest.fixture
def mina(join: Callable[..., Visitor], settings: Any, tmp_path: Path) -> Visitor:
    settings.MEDIA_ROOT = tmp_path / "uploads"
    return join("mina", language="en")


@pytest.fixture
def api(mina: Visitor) -> Client:
    """A REST client with mina's token."""
    return Client(headers={"Authorization": f"Bearer {keys.token_for(User.objects.get(id=mina.id), timedelta(minutes=5))}"})


def upload(api: Client, name: str = NAME, data: bytes = PDF, **headers: str) -> Any:
    return api.post("/v1/files", {"file": SimpleUploadedFile(name, data)}, headers=headers)


def stored() -> list[str]:
    """Return the URL paths of all files in the storage."""
    return [f"/files/{Path(name).name}" for name in operations.walk(default_storage)]


def test_file_with_a_decomposed_name_is_downloadable_by_the_readers_of_its_post(
    mina: Visitor, guest: Visitor, services: BoardServices
) -> None:
    # macOS sends names decomposed (NFD); the site composes them again. The claimed content type must be ignored.
    file = SimpleUploadedFile(unicodedata.normalize("NFD", NAME), PDF, "text/html")
    submission = mina.post("/b/free/new", board="free", title="회의", content="", files=file)
    page = guest.get(submission.location)
    # The URL and the displayed name of the page's only attachment.
    ((path, label),) = re.findall('<a class="file" href="(/files/.*?)".*?<b dir="auto">(.*?)</b>', page.html)
    assert f"{NAME} PDF · 29.3 KB" in page.text
    response = guest.client.get(path, headers={"Accept-Encoding": "gzip"})
    assert (response.getvalue(), response["Content-Type"], label) == (PDF, "application/pdf", NAME)
    assert response["Content-Disposition"] == f"attachment; filename*=utf-8''{quote(NAME)}"
    assert (response["Cache-Control"], response["X-Content-Type-Options"]) == ("private, no-cache", "nosniff")
    assert guest.client.get(path.replace(".pdf", ".txt")).status_code == 404
    (article,) = services.now.articles.values()
    article["hidden_reason"] = "spam"  # Staff hide the post.
    assert guest.client.get(path, headers={"If-None-Match": response["ETag"]}).status_code == 404


def test_a_calendar_is_downloaded_as_it_was_saved(mina: Visitor, guest: Visitor) -> None:
    saved = "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nSUMMARY:총회\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n".encode("utf-8-sig")
    mina.post("/b/free/new", board="free", title="AGM", content="", files=SimpleUploadedFile("AGM.ICS", saved))
    (path,) = stored()
    response = guest.client.get(path)
    assert (response.getvalue(), response["Content-Type"]) == (saved, "text/calendar")
    assert (response["Content-Disposition"], response["X-Content-Type-Options"]) == ('attachment; filename="AGM.ICS"', "nosniff")


def test_a_refused_file_keeps_the_text_and_lists_the_allowed_types(mina: Visitor) -> None:
    page = mina.post("/b/free/new", board="free", title="t", content="긴 글", files=SimpleUploadedFile("a.html", b"<p>"))
    assert page.status == 422 and "PDF, HWP, HWPX" in page.text and "긴 글</textarea>" in page.html and not stored()


def test_every_type_is_found_in_texts_and_in_the_storage() -> None:
    for extension in FILE_MEDIA_TYPES:
        address = Address("a" * 24, NO_SIZE, extension)
        text = address.markdown(f"]회비_최종_.{extension}")
        assert list(find(text)) == [address] and f'href="{address.path}"' in render(text)
        assert names.is_ours(f"pictures/7/{address.id}.{extension}")  # The storage's clean-up recognizes the name as an upload's.


def test_names_lose_directories_and_controls_but_keep_their_extension() -> None:
    assert file_names.clean("C:\\문서/회\r\n비\u202e.hwp ") == "회비.hwp"
    assert file_names.clean("가" * 300 + ".hwpx") == "가" * 250 + ".hwpx"


def test_only_the_beginning_of_a_very_long_name_is_normalized() -> None:
    """Unicode normalization of the whole name would sort the accents below (U+0316) before those above (U+0301)."""
    assert file_names.clean("x" + "\u0301" * 5000 + "\u0316" * 5000 + ".pdf") == "x" + "\u0301" * 250 + ".pdf"


# Names with characters that are special in Markdown, HTML, HTTP headers or mentions, and with unusual spaces and joiners.
FILE_NAMES = [
    *("minutes [final].pdf", "a\\b \\[c.pdf", "**a** _b_ ~~c~~ __init__.pdf", "<b>&amp;&lt;'x'.pdf", 'say "hi"; 100%41 #1|2.pdf'),
    *("`a` I`m.pdf", "@mina me@example.com.pdf", "..two  spaces\u3000\u202fPM.pdf", "👨\u200d👩\u200d👧 ![a](b) >_<.pdf"),
]


@pytest.mark.full
def test_a_name_survives_a_plain_form_the_editor_and_the_rest_api(mina: Visitor, api: Client, services: BoardServices) -> None:
    for name in FILE_NAMES:
        # A browser's form sends a quotation mark in a file name as %22.
        mina.post("/b/free/new", board="free", title="t", content="", files=SimpleUploadedFile(name.replace('"', "%22"), PDF))
        from_form = list(services.now.articles.values())[-1]["content"]
        # The editor's script uploads to /pictures, with the name in a field of its own. The CSRF token comes from the page "/".
        from_editor = mina.post("/pictures", "/", name=name, pictures=SimpleUploadedFile("a.pdf", PDF)).response.json()
        from_api = api.post(f"/v1/files?name={quote(name)}", PDF, "application/pdf").json()
        for text in (from_form, from_editor["markdown"], from_api["markdown"]):
            ((path, label),) = re.findall('<a href="(.*?)".*?>(.*?)</a>', render(text))
            response = mina.client.get(path)
            # No @name in a file name counts as a mention.
            assert response.getvalue() == PDF and unescape(label) == name and not words_in(text)
            assert unquote(response["Content-Disposition"].removeprefix("attachment; filename*=utf-8''")) == name


@pytest.mark.ci
def test_any_punctuation_is_shown_in_a_link_and_in_a_description() -> None:
    """Random names must survive Markdown rendering unchanged, as the text of a link and as a picture's alt text."""
    pieces, rng = [*string.punctuation, *"ab1한 ", "\\", "__", "**", "www.a.com", "C:\\", "´"], random.Random(1)
    file, picture = Address("a" * 24, NO_SIZE, "pdf"), Address("b" * 24, (10, 10), "png")
    for _ in range(600):
        name = "".join(rng.choices(pieces, k=rng.randint(1, 12))).strip() or "a"
        html = render(f"see {file.markdown(name)} C:\\x wow{picture.markdown(name)}\n{file.markdown(name)}")
        labels = re.findall(r'\.pdf"[^>]*>(.*?)</a>', html) + re.findall(' alt="(.*?)"', html)
        assert [unescape(label) for label in labels] == [name] * 3, html


def test_rest_api_uploads_lists_validates_and_deletes_files(api: Client, settings: Any) -> None:
    settings.PICTURE_QUOTA_MB = 1
    attachment = upload(api, **{"Idempotency-Key": "k"}).json()
    # A file can also be sent as the raw body, with its name in the query. The same key returns the first upload again.
    assert (
        api.post(f"/v1/files?name={quote(NAME)}", PDF, "application/pdf", headers={"Idempotency-Key": "k"}).json() == attachment
    )
    assert api.post("/v1/files", PDF, "application/pdf").json()["errors"][0]["field"] == "name"
    rejections = upload(api, "a.pdf.exe"), upload(api, "pdf"), upload(api, data=b""), upload(api, data=bytes(990_000))
    assert [response.json()["code"] for response in rejections] == ["file_type", "file_type", "empty", "over_quota"]
    # Attachments and pictures are listed separately, but share one quota.
    files, pictures = api.get("/v1/files").json(), api.get("/v1/pictures").json()
    assert (files["items"], pictures["items"], pictures["used_bytes"]) == ([attachment], [], len(PDF))
    assert api.get(attachment["url"]).getvalue() == PDF and Client().get(attachment["url"]).status_code == 404
    assert [api.delete(f"/v1/{kind}/{attachment['id']}").status_code for kind in ("pictures", "files")] == [404, 204]
    retry = upload(api, **{"Idempotency-Key": "k"})
    assert (retry.status_code, retry.json()["code"]) == (409, "deleted")
    assert not stored()


def test_a_purge_keeps_only_linked_files_and_a_lost_one_is_noticed(api: Client, mina: Visitor, services: BoardServices) -> None:
    kept, dropped = upload(api).json(), upload(api).json()
    article = services.article(writer_id=mina.id, content=kept["markdown"] + dropped["markdown"])
    removing.sweep()
    article["content"] = kept["markdown"]
    removing.erase_unused(now())
    assert stored() == [kept["url"]] and not inventory.missing(default_storage)
    # Lose the file. `required` maps the stored names that the database needs to upload ids, and `missing` is the absent part.
    default_storage.delete(*inventory.required())
    assert list(inventory.missing(default_storage).values()) == [kept["id"]]


def test_files_are_exported_and_erased_with_the_account(api: Client, mina: Visitor, services: BoardServices) -> None:
    upload(api)
    exported = json.loads(api.get("/v1/accounts/me/data").getvalue())
    assert_described(exported)
    assert [(file["name"], base64.b64decode(file["base64"])) for file in exported["files"]] == [(NAME, PDF)]
    assert exported["pictures"] == []
    user = User.objects.get(id=mina.id)
    leaving.account_delete(user, by=user)
    services.down |= {"article", "comment"}  # The files are erased even while these services are down.
    account_eraser.AccountEraser().erase_due(threading.Event())
    assert not stored()


def test_card_of_a_small_file_does_not_show_the_size_that_the_quota_counts(mina: Visitor, services: BoardServices) -> None:
    submission = mina.post("/b/free/new", board="free", title="회의", content="", files=SimpleUploadedFile(NAME, PDF[:100]))
    text = mina.get(submission.location).text
    assert f"{NAME} PDF" in text and "KB" not in text


@pytest.mark.ci
def test_a_photo_with_the_name_of_a_document_does_not_keep_its_location(mina: Visitor, api: Client) -> None:
    refused = upload(api, "scan.pdf", photo())
    assert (refused.status_code, refused.json()["errors"][0]["code"]) == (400, "misnamed_picture")
    assert mina.post("/pictures", form_at="/", pictures=SimpleUploadedFile("scan.pdf", photo())).status == 201
    (name,) = operations.walk(default_storage)
    with default_storage.open(name) as file:
        assert name.endswith(".jpg") and SECRET.encode() not in file.read()
