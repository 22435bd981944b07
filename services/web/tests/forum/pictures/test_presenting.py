"""Tests of how uploads are shown: thumbnails in lists, galleries of pictures, cards for attachments, and avatars.

`photo()` is a test JPEG.
"""

import io
import re
import subprocess

import pytest
from board_web.accounts import standing
from board_web.accounts.models import User
from board_web.base import picture_sizes
from board_web.forum.pictures import converting, removing, thumbnails, uses
from board_web.forum.pictures.models import Picture
from board_web.forum.pictures.presenting import with_galleries_and_cards
from board_web.shared.markup.markdown import render
from django.core.files.uploadedfile import SimpleUploadedFile
from django.db import OperationalError
from missing_tables import query_missing_table
from photos import encoded, is_near, opened, photo
from PIL import Image

# The Markdown of a picture and of an attachment.
PICTURE, FILE = f"![a](/pictures/{'a' * 24}-8x6.jpg)", f"[a <b>.pdf](/files/{'b' * 24}.pdf)"


@pytest.fixture
def mina(join, settings, tmp_path):
    settings.MEDIA_ROOT = tmp_path / "uploads"
    return join("mina")


@pytest.fixture
def thumbnail(mina, guest):
    """Write a post with a picture, and return the URL of its thumbnail in the list."""
    mina.post("/b/free/new", board="free", title="A hill", content="", pictures=SimpleUploadedFile("a.jpg", photo()))
    (address,) = re.findall('class="thumbnail" src="(.*?)"', guest.get("/b/free").html)
    return address


@pytest.mark.ci
def test_thumbnail_has_the_readers_of_its_picture_and_is_deleted_with_it(thumbnail, mina, guest, services):
    response = guest.client.get(thumbnail)
    assert Image.open(io.BytesIO(response.content)).size == (192, 192) and "private" in response["Cache-Control"]
    assert bytes(Picture.objects.get().thumbnail) == response.content
    assert guest.client.get(re.sub(r"-\d+x", "-1x", thumbnail)).status_code == 404  # The URL with a wrong width.
    (article,) = services.now.articles.values()
    article["hidden_reason"] = "rude"  # Staff hide the post.
    assert [visitor.client.get(thumbnail).status_code for visitor in (guest, mina)] == [404, 200]
    removing.remove(Picture.objects.get())
    assert mina.client.get(thumbnail).status_code == 404


@pytest.mark.ci
def test_request_is_redirected_to_the_picture_while_another_picture_is_being_converted(thumbnail, guest, monkeypatch):
    monkeypatch.setattr(thumbnails, "WAIT_SECONDS", 0)
    with converting.decoder_lock:
        response = guest.client.get(thumbnail)
    assert response["Location"] == Picture.objects.get().address.page_path and not Picture.objects.get().thumbnail


@pytest.mark.full
def test_a_failed_thumbnail_is_not_tried_again_at_once(thumbnail, guest, monkeypatch):
    attempts = []

    def crop(content):
        attempts.append(content)
        raise subprocess.CalledProcessError(-9, "portrait")

    monkeypatch.setattr(thumbnails, "crop", crop)
    assert [guest.client.get(thumbnail).status_code for _ in range(3)] == [302] * 3 and len(attempts) == 1
    thumbnails._attempted.expire(thumbnails._attempted.timer() + thumbnails.RETRY_SECONDS)
    assert guest.client.get(thumbnail).status_code == 302 and len(attempts) == 2


@pytest.mark.full
def test_a_new_picture_and_its_thumbnail_are_served_while_the_disk_is_full(thumbnail, guest, monkeypatch):
    def write_lock():
        raise OperationalError("database or disk is full")

    Picture.objects.update(seen_at=None)  # As after a post through the REST API.
    for module in (uses, thumbnails):
        monkeypatch.setattr(module, "write_lock", write_lock)
    for path in (thumbnail, thumbnail.removesuffix("/thumbnail")):
        response = guest.client.get(path)
        assert response.status_code == 200 and opened(response.getvalue()).width


@pytest.mark.ci
def test_only_an_upload_of_the_author_has_a_thumbnail_in_lists(thumbnail, mina, join, services):
    jun = join("jun")
    for text in (f"![a]({thumbnail.removesuffix('/thumbnail')})", PICTURE):
        jun.post(f"/a/{services.article(writer_id=jun.id, content=text)['id']}/save", form_at="/settings")
    for path, expected in (("/", [thumbnail]), ("/b/free", [thumbnail]), ("/u/jun", []), ("/saved", [])):
        html = jun.get(path).html
        assert re.findall('class="thumbnail" src="(.*?)"', html) == expected and "jun" in html


@pytest.mark.ci
def test_an_avatar_keeps_the_top_of_an_upright_picture():
    standing_person = Image.new("RGB", (900, 1600), "blue")
    standing_person.paste("red", (300, 50, 600, 300))
    avatar = opened(thumbnails.crop(encoded(standing_person, "JPEG")))
    assert avatar.size == (192, 192) and is_near(avatar.getpixel((96, 35)), (255, 0, 0))


@pytest.mark.full
@pytest.mark.parametrize(
    ("left", "right", "ground"), [("navy", "black", None), ("red", "white", (36, 38, 43)), ("black", "white", (118, 118, 118))]
)
def test_a_light_logo_on_transparency_gets_a_ground(left, right, ground):
    drawing = Image.new("RGBA", (1200, 400))
    drawing.paste(left, (50, 100, 500, 300))
    drawing.paste(right, (700, 100, 1150, 300))
    logo = opened(thumbnails.crop(encoded(drawing, "PNG"), whole=True)).convert("RGBA")
    *colour, alpha = logo.getpixel((2, 2))
    assert logo.width <= 576 and logo.height == 192
    assert alpha == 255 and is_near(tuple(colour), ground) if ground else alpha == 0


def test_a_refused_profile_says_why_its_picture_was_not_saved(mina, monkeypatch):
    monkeypatch.setattr(picture_sizes, "BYTES_MAX", len(photo()) - 1)
    for about, message in (("", "너무 큽니다"), ("a" * 301, "다시 선택")):  # "too large", "choose again"
        assert message in mina.post("/settings/profile", about=about, picture=SimpleUploadedFile("a.jpg", photo())).text


@pytest.mark.parametrize(
    # The Markdown, the number of pictures in each gallery, and the number of cards in each group of attachments.
    ("text", "galleries", "cards"),
    [
        (PICTURE, [], []),
        (f"{PICTURE}\nwords\n{PICTURE}", [], []),
        (f"words\n{PICTURE}\n{PICTURE}\n\n{PICTURE}\n{FILE}\n{FILE}\nwords", [3], [2]),
        (f"{FILE}\n{PICTURE} {PICTURE}\n\n> {FILE}", [2], [1, 1]),
        (f"{FILE} is within a sentence, like {FILE}", [], []),
        (f'`{PICTURE}{PICTURE}`\n<a href="/files/{"b" * 24}.pdf">typed</a>', [], []),
    ],
)
def test_adjacent_pictures_form_a_gallery_and_attachments_become_cards(database, text, galleries, cards):
    plain = render(text)
    html = with_galleries_and_cards(plain)
    assert [gallery.count("<img") for gallery in re.findall('<span class="gallery">(.*?)</span>', html)] == galleries
    assert [group.count('class="file"') for group in re.findall('<span class="files">(.*?)</a></span>', html)] == cards
    for kept in ("<img", "words", "a &lt;b&gt;.pdf"):
        assert html.count(kept) == plain.count(kept)
    assert html.count("<p>") == html.count("</p>")


@pytest.mark.full
def test_an_avatar_is_beside_texts_until_its_account_is_suspended(mina, join, guest, services):
    article = services.article(writer_id=mina.id)
    services.comment(article["id"], writer_id=mina.id)
    paths = "/", f"/a/{article['id']}"
    assert all('data-initial="M"' in guest.get(path).html for path in paths)  # Without a picture, the avatar is the initial.
    mina.post("/settings/profile", picture=SimpleUploadedFile("a.jpg", photo()))
    for path in paths:
        (address,) = set(re.findall('class="avatar" src="(.*?)"', guest.get(path).html))
        assert guest.client.get(address).status_code == 200
    standing.suspend(User.objects.get(id=mina.id), by=None, reason="spam", until=None)
    assert not any(address in guest.get(path).html for path in paths)


@pytest.mark.full
@pytest.mark.parametrize("module", [uses, thumbnails])
def test_a_write_that_fails_without_an_outage_is_not_ignored(thumbnail, guest, monkeypatch, module):
    Picture.objects.update(seen_at=None)
    monkeypatch.setattr(module, "write_lock", query_missing_table)
    assert guest.client.get(thumbnail).status_code == 500
