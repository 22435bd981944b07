"""Tests of pictures through the pages and the REST API: uploading them, who sees them, and when they are deleted.

A picture is uploaded on its own, and shown wherever its owner's Markdown has its `Address`. `removing.sweep()` is the hourly
clean-up. A purge calls `removing.erase_unused()`, which raises NotErased if it cannot finish.

Staff hide a text by giving it a `hidden_reason`, and services named in `services.down` answer 503. `scene()` is a blue test image
with a red corner, `photo()` is that image as a phone's JPEG (sideways, with an EXIF orientation), and `shows_scene()` checks that
an image shows it upright. Korean strings are arbitrary test data, except 사진 ("picture").
"""

import base64
import json
import re
import shutil
import signal
import struct
import subprocess
import threading
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from board_services import BoardServices
from board_web.accounts import keys, limits
from board_web.accounts.models import User
from board_web.base import picture_sizes
from board_web.club.personal import account_eraser, leaving
from board_web.forum.pictures import converting, files, removing
from board_web.forum.pictures.models import Picture
from board_web.forum.pictures.refusals import NotTaken
from board_web.forum.pictures.slots import Slots
from board_web.shared.markup.markdown import excerpt, render
from board_web.shared.markup.picture_addresses import Address
from django.core.files.uploadedfile import SimpleUploadedFile
from django.test import Client
from django.utils import translation
from page_visitor import Page, Visitor
from photos import encoded, opened, photo, scene, shows_scene
from servicekit.outbox.publishing import now
from servicekit.upkeep.erasing.waiting import NotErased

Join = Callable[..., Visitor]
SVG = b'<svg xmlns="http://www.w3.org/2000/svg"><script>alert(1)</script></svg>'


@pytest.fixture(autouse=True)
def uploads(settings: Any, tmp_path: Path) -> Path:
    settings.MEDIA_ROOT = tmp_path / "uploads"
    return tmp_path / "uploads"


@pytest.fixture
def mina(join: Join) -> Visitor:
    return join("mina", language="en")


def file(data: bytes | None = None, name: str = "IMG_1.jpg") -> SimpleUploadedFile:
    return SimpleUploadedFile(name, photo() if data is None else data, "image/jpeg")


def api_client(visitor: Visitor) -> Client:
    token = keys.token_for(User.objects.get(id=visitor.id), timedelta(minutes=5))
    return Client(enforce_csrf_checks=True, headers={"Authorization": f"Bearer {token}"})


def upload(visitor: Visitor, data: bytes | None = None, **headers: str) -> Any:
    return api_client(visitor).post("/v1/pictures", photo() if data is None else data, "image/jpeg", headers=headers)


def fetch(client: Client, path: str, **headers: str) -> tuple[int, bytes]:
    response = client.get(path, headers=headers)
    return response.status_code, response.getvalue()


def statuses(path: str, *visitors: Visitor) -> list[int]:
    """Return the status code that each visitor gets for this path."""
    return [fetch(visitor.client, path)[0] for visitor in visitors]


def stored(uploads: Path) -> set[str]:
    """Return the URL paths of the pictures in this directory."""
    return {f"/pictures/{path.name}" for path in uploads.rglob("*.*")}


def test_a_text_shows_a_picture_with_its_size_and_description() -> None:
    address = Address("a" * 24, (2688, 400), "jpg")
    # The description is full of characters that are special in Markdown and HTML. A wide picture links to its full version.
    text = "봐!" + address.markdown('[산] `"<b>"\\\n*위*')
    html = render(text)
    assert f'<a href="{address.path}"' in html and f'<img src="{address.page_path}"' in html
    assert 'alt="[산] `&quot;&lt;b&gt;&quot;\\ *위*" width="1344" height="200" loading="lazy">' in html
    # An excerpt replaces a picture with its description, also if the text ends in the middle of the picture's URL.
    with translation.override("ko"):
        assert excerpt(text) == '봐![사진: [산] `"<b>"\\ *위*]' and excerpt(f"![산]({address.path[:20]}") == "[산]"
    # No image is rendered for another host, for a path that is no picture's, or inside code.
    assert "<img" not in render(f"![a](//other.example{address.path}) ![a](/logout) `{address.markdown('a')}`")


@pytest.mark.ci
def test_a_form_without_javascript_posts_pictures(mina: Visitor, guest: Visitor) -> None:
    assert 'enctype="multipart/form-data"' in mina.get("/b/free/new").html
    pictures = [file(photo((2688, 400))), file(encoded(scene(), "PNG"))]
    submission = mina.post("/b/free/new", board="free", title="산", content="다녀왔어요", pictures=pictures, picture_alt="남산")
    images = re.findall(r'<img src="(.*?)" alt="남산" width="(\d+)" height="(\d+)"', guest.get(submission.location).html)
    assert [size for _, *size in images] == [["1344", "200"], ["64", "48"]]
    for path, width, height in images:
        image = opened(fetch(guest.client, path)[1])
        assert image.size == (int(width), int(height)) and shows_scene(image)


def test_comment_with_only_a_picture_is_accepted_and_stored_once_when_sent_twice(
    mina: Visitor, services: BoardServices, uploads: Path
) -> None:
    article = services.article()["id"]
    html = mina.get(f"/a/{article}").html
    assert not re.search("<textarea[^>]* required", html)
    # `key` is the form's idempotency key.
    hidden_fields = dict(re.findall(r'name="(csrfmiddlewaretoken|key)" value="(.*?)"', html))
    for _ in range(2):
        assert mina.client.post(f"/a/{article}/comments", hidden_fields | {"content": "", "pictures": file()}).status_code == 303
    (comment,), (path,) = services.now.comments[article], stored(uploads)
    assert comment["content"] == f"![Picture]({path})"


@pytest.mark.ci
def test_edits_and_previews_take_pictures(mina: Visitor, services: BoardServices) -> None:
    article = services.article(writer_id=mina.id)
    comment = services.comment(article["id"], writer_id=mina.id)
    mina.post(f"/a/{article['id']}/edit", title="t", content="글", version=1, pictures=file())
    assert article["content"].startswith("글\n\n![Picture](/pictures/")
    preview = mina.post(f"/c/{comment['id']}/edit", content="댓글", version=1, preview="1", pictures=file())
    (path,) = re.findall('<img src="(.*?)"', preview.html)
    assert f"댓글\n\n![Picture]({path})</textarea>" in preview.html and statuses(path, mina) == [200]


@pytest.mark.ci
def test_rejected_file_loses_neither_the_text_nor_the_other_files(mina: Visitor, services: BoardServices) -> None:
    page = mina.post("/b/free/new", board="free", title="산", content="긴 글", pictures=[file(SVG, "<a>.png"), file()])
    assert page.status == 422 and "&lt;a&gt;.png: This is not a picture" in page.html and not services.now.articles
    assert "긴 글\n\n![Picture](/pictures/" in page.html and 'value="산"' in page.html


def test_upload_after_logout_keeps_the_text_and_says_that_the_files_were_dropped(mina: Visitor) -> None:
    token = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', mina.get("/b/free/new").html)[0]
    mina.client.session.flush()
    page = Page(mina.client.post("/b/free/new", {"csrfmiddlewaretoken": token, "content": "긴 글", "pictures": file()}))
    assert "긴 글" in page.text and "The files that you chose have not been kept" in page.text
    answer = mina.client.post("/pictures", {"csrfmiddlewaretoken": token, "pictures": file()})
    assert answer.status_code == 403 and "logged out" in answer.json()["problem"]


def test_oversized_text_gives_413_with_the_limit(mina: Visitor) -> None:
    page = mina.post("/b/free/new", content="x" * (2 << 20))
    assert page.status == 413 and "65,536 characters" in page.text


def with_size(data: bytes, width: int, height: int) -> bytes:
    """Overwrite the dimensions in a JPEG's frame header (marker FFC0)."""
    size_offset = data.index(b"\xff\xc0") + 5
    return data[:size_offset] + struct.pack(">HH", height, width) + data[size_offset + 4 :]


@pytest.mark.full
@pytest.mark.parametrize(
    ("data", "code"),
    [
        (SVG, "no_picture"),
        (b"<!doctype html>", "no_picture"),
        (encoded(scene(), "TIFF"), "no_picture"),
        (b"GIF89a<script>", "damaged"),
        (b"\0\0\0\x18ftypheic" + bytes(99), "damaged"),
        (photo((800, 600))[:-2000], "damaged"),
        (with_size(photo(), 20_000, 20_000), "too_many_pixels"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_invalid_picture_is_rejected_and_not_stored(mina: Visitor, uploads: Path, data: bytes, code: str) -> None:
    answer = upload(mina, data)
    assert (answer.status_code, answer.json()["code"], answer.json()["errors"][0]["field"]) == (400, code, "file")
    assert not stored(uploads) and not Picture.objects.exists()


@pytest.mark.full
@pytest.mark.parametrize(
    ("module", "name", "value", "status", "code"),
    [
        (picture_sizes, "BYTES_MAX", 100, 413, "too_large"),
        (converting, "RUN_SECONDS", 0, 400, "too_complex"),
        (converting, "_queue", Slots(total=0, each=1), 503, "busy"),
        (limits, "PICTURES_PER_ACCOUNT", 0, 429, "too_often"),
        (files, "FREE_BYTES_MIN", 1 << 62, 503, "not_stored"),
    ],
)
def test_upload_beyond_any_limit_is_rejected_and_not_stored(
    mina: Visitor, uploads: Path, monkeypatch: pytest.MonkeyPatch, module: Any, name: str, value: Any, status: int, code: str
) -> None:
    monkeypatch.setattr(module, name, value)
    answer = upload(mina)
    assert (answer.status_code, answer.json()["code"]) == (status, code)
    assert ("Retry-After" in answer) == (code in ("busy", "too_often"))
    assert not stored(uploads) and not Picture.objects.exists()


def test_a_decoder_that_is_killed_for_memory_gives_the_member_advice(
    mina: Visitor, uploads: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(subprocess, "run", lambda command, **_: subprocess.CompletedProcess(command, -signal.SIGKILL))
    answer = upload(mina)
    assert (answer.status_code, answer.json()["code"]) == (400, "too_complex") and not stored(uploads)


def test_one_member_cannot_take_all_upload_slots() -> None:
    slots = Slots(total=2, each=1)
    with slots.take(1):  # The argument is the member's id. NotTaken means that the upload is refused.
        with pytest.raises(NotTaken), slots.take(1):
            pass
        with slots.take(2), pytest.raises(NotTaken), slots.take(3):
            pass


def test_rest_api_uploads_lists_and_deletes_only_the_owners_pictures(mina: Visitor, join: Join, uploads: Path) -> None:
    client, other = api_client(mina), api_client(join("jun"))
    assert Client().post("/v1/pictures", photo(), "image/jpeg").status_code == 401
    assert upload(mina, b"").status_code == 400
    first = client.post("/v1/pictures", {"file": file(), "alt": "남산"}).json()
    assert (first["markdown"], first["width"], first["height"]) == (f"![남산]({first['url']})", 64, 48)
    second, again = (upload(mina, **{"Idempotency-Key": "k"}).json() for _ in range(2))
    assert second == again and stored(uploads) == {first["url"], second["url"]}
    page = client.get("/v1/pictures?page_size=1").json()
    rest = client.get(f"/v1/pictures?cursor={page['next_cursor']}").json()
    assert [picture["id"] for picture in page["items"] + rest["items"]] == sorted([first["id"], second["id"]])
    # Each of the two small pictures counts with the minimum of 20,000 bytes.
    assert (page["used_bytes"], page["quota_bytes"]) == (40_000, 500_000_000)
    assert [fetch(caller, first["url"])[0] for caller in (client, other)] == [200, 404]
    assert [caller.delete(f"/v1/pictures/{first['id']}").status_code for caller in (other, client, client)] == [404, 204, 404]
    assert stored(uploads) == {second["url"]}


def test_picture_is_visible_to_the_readers_of_its_post(
    mina: Visitor, guest: Visitor, join: Join, services: BoardServices
) -> None:
    picture, jun, staff = upload(mina).json(), join("jun"), join("boss", is_staff=True)
    url_and_visitors = picture["url"], guest, jun, mina, staff
    # Only the owner's own texts publish a picture, so jun's post and comment that link to it do not.
    services.comment(
        services.article(writer_id=jun.id, content=picture["markdown"])["id"], writer_id=jun.id, content=picture["url"]
    )
    assert statuses(*url_and_visitors) == [404, 404, 200, 404]
    article = services.article(writer_id=mina.id, content=picture["markdown"])
    assert statuses(*url_and_visitors) == [200, 200, 200, 200]
    article["hidden_reason"] = "spam"
    assert statuses(*url_and_visitors) == [404, 404, 200, 200]
    article["hidden_reason"] = ""
    assert statuses(*url_and_visitors) == [200, 200, 200, 200]
    # A picture that was published and is now in no text is served to nobody, not even to its owner.
    article["content"] = "edited"
    assert statuses(*url_and_visitors) == [404, 404, 404, 404]


def test_moderation_page_shows_the_pictures_of_a_long_post(join: Join, services: BoardServices) -> None:
    address = Address("a" * 24, (64, 48), "jpg")
    article = services.article(content="long " * 400 + address.markdown("산"))
    assert f'<img src="{address.path}"' in join("boss", is_staff=True).get(f"/mod/article/{article['id']}").html


@pytest.mark.ci
def test_picture_in_a_comment_is_visible_only_while_the_comment_and_its_post_are(
    mina: Visitor, guest: Visitor, services: BoardServices
) -> None:
    picture, article = upload(mina).json(), services.article()
    comment = services.comment(article["id"], writer_id=mina.id, content=picture["markdown"])
    for text in (comment, article):
        assert statuses(picture["url"], guest) == [200]
        text["hidden_reason"] = "spam"
        assert statuses(picture["url"], guest) == [404]
        text["hidden_reason"] = ""
    services.now.deleted.add(article["id"])
    assert statuses(picture["url"], guest, mina) == [404, 404]


@pytest.mark.ci
def test_pictures_are_cached_privately_and_revalidation_needs_one_service_call(
    mina: Visitor, guest: Visitor, services: BoardServices
) -> None:
    path = upload(mina).json()["url"]
    services.article(writer_id=mina.id, content=path)
    response = guest.client.get(path, headers={"Accept-Encoding": "gzip"})
    assert len(response.getvalue()) == int(response["Content-Length"]) and "Content-Encoding" not in response
    assert (response["Content-Type"], response["X-Content-Type-Options"]) == ("image/jpeg", "nosniff")
    assert response["Cache-Control"] == "private, max-age=3600" and "Cookie" in response["Vary"]
    # `asked` records the requests that the services receive.
    services.asked.clear()
    assert fetch(guest.client, path, **{"If-None-Match": response["ETag"]}) == (304, b"") and len(services.asked) == 1
    for wrong_path in (
        path.replace("64x48", "640x48"),
        path.replace(".jpg", ".png"),
        path.replace(".jpg", ".page.jpg"),
        "/pictures/..",
    ):
        assert statuses(wrong_path, guest) == [404]
    services.down.add("article")
    assert fetch(guest.client, path, **{"If-None-Match": response["ETag"]})[0] == 503


@pytest.mark.ci
def test_the_quota_has_room_again_when_a_post_is_deleted(mina: Visitor, services: BoardServices, settings: Any) -> None:
    settings.PICTURE_QUOTA_MB = 1
    mina.post("/b/free/new", board="free", title="산", content="", pictures=file())
    Picture.objects.update(stored_bytes=990_000)
    refused = upload(mina)
    assert (refused.status_code, refused.json()["code"]) == (409, "over_quota") and "1 MB" in refused.json()["title"]
    services.now.articles.clear()
    assert upload(mina).status_code == 201 and Picture.objects.count() == 1


@pytest.mark.full
def test_unused_pictures_are_deleted_after_two_days_or_by_a_purge(
    mina: Visitor, services: BoardServices, uploads: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    draft, hidden, deleted = (upload(mina).json()["url"] for _ in range(3))
    services.article(writer_id=mina.id, content=hidden, hidden_reason="spam")
    # Another member's links do not count as a use of mina's pictures.
    services.article(content=f"{draft} {deleted}")
    comment = services.comment("1", writer_id=mina.id, content=deleted)
    removing.sweep()
    # The sweep spares an unused picture for two days. A purge erases the deleted comment's picture at once, but spares the draft.
    comment["deleted"] = True
    removing.sweep()
    assert stored(uploads) == {draft, hidden, deleted}
    removing.erase_unused(now())
    assert stored(uploads) == {draft, hidden}

    # Two days later the sweep deletes the draft, and a known user's file without a row. An unknown user's directory stays.
    shutil.copy(next(uploads.rglob("*.jpg")), uploads / "pictures" / mina.id / "without-a-row.jpg")
    shutil.copytree(uploads / "pictures" / mina.id, unknown_users_directory := uploads / "pictures" / "77")
    monkeypatch.setattr(removing, "now", lambda: now() + removing.UNUSED_RETENTION)
    removing.sweep()
    assert (
        stored(uploads / "pictures" / mina.id) == {hidden}
        and Picture.objects.count() == 1
        and len(stored(unknown_users_directory)) == 3
    )


@pytest.mark.ci
def test_nothing_is_deleted_while_a_service_is_down_or_has_lost_its_database(
    mina: Visitor, services: BoardServices, uploads: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = upload(mina).json()["url"]
    Picture.objects.update(seen_at=now())  # The picture was in use before, so it is no draft.
    services.down.add("comment")
    with pytest.raises(NotErased):
        removing.erase_unused(now())
    services.down.clear()
    # The services report that they have lost their databases. Every picture would then look unused.
    monkeypatch.setattr("board_web.shared.clients.board.outbox", lambda url: {"log": "lost database"})
    with pytest.raises(NotErased, match="lost database"):
        removing.erase_unused(now())
    assert stored(uploads) == {path}


@pytest.mark.ci
def test_pictures_are_exported_and_erased_with_the_account(
    mina: Visitor, guest: Visitor, services: BoardServices, uploads: Path
) -> None:
    path = upload(mina).json()["url"]
    services.article(writer_id=mina.id, content=path)
    (exported,) = json.loads(fetch(api_client(mina), "/v1/accounts/me/data")[1])["pictures"]
    assert (exported["url"], base64.b64decode(exported["base64"])) == (path, fetch(guest.client, path)[1])
    user = User.objects.get(id=mina.id)
    leaving.account_delete(user, by=user)
    assert statuses(path, guest) == [404]
    services.down |= {"article", "comment"}
    account_eraser.AccountEraser().erase_due(threading.Event())
    assert not stored(uploads) and not Picture.objects.exists()


@pytest.mark.full
def test_concurrent_uploads_cannot_exceed_the_quota(
    mina: Visitor, uploads: Path, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The second upload passes the first check of the quota before the first upload is stored."""
    path = upload(mina).json()["url"]
    settings.PICTURE_QUOTA_MB = 1
    Picture.objects.update(stored_bytes=990_000)
    # Skip the early check of the quota, so that only the check at the insertion of the row is left.
    monkeypatch.setattr("board_web.forum.pictures.adding._make_room", lambda owner, needed: None)
    assert upload(mina).json()["code"] == "over_quota" and stored(uploads) == {path}


@pytest.mark.ci
def test_data_download_streams_pictures_without_copying_them(mina: Visitor, uploads: Path) -> None:
    path = upload(mina).json()["url"]
    response = api_client(mina).get("/v1/accounts/me/data")
    shutil.rmtree(uploads)  # The files are read only while the response is streamed.
    assert [(picture["url"], picture["base64"]) for picture in json.loads(response.getvalue())["pictures"]] == [(path, None)]
    assert "Content-Length" not in response
