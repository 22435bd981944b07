"""Tests of the web app manifest and the icons for a phone's home screen. `guest` is an anonymous `Visitor`."""

import io
import json
import re
from typing import Any

import pytest
from board_web.base.site.current import current
from page_visitor import Visitor
from PIL import Image
from private_reading import Reading, reading

__all__ = ["reading"]


def picture_at(guest: Visitor, path: str) -> Any:
    response = guest.client.get(path)
    assert response["Content-Type"] == "image/png" and not response.cookies
    return Image.open(io.BytesIO(response.content))


@pytest.mark.ci
def test_a_guest_of_a_members_site_gets_its_name_and_icons(guest: Visitor, reading: Reading) -> None:
    reading.set(site="members")
    current.change(name='한빛 "산악회"', accent="pine")
    links = dict(re.findall(r'<link rel="([\w-]+)" href="([^"]+)"', guest.get("/login").html))
    manifest = json.loads(Visitor().get(links["manifest"]).html)
    assert manifest["name"] == '한빛 "산악회"' and [icon["sizes"] for icon in manifest["icons"]] == ["192x192", "512x512"]
    icon = picture_at(Visitor(), links["apple-touch-icon"])
    assert (icon.size, icon.mode) == ((180, 180), "RGB") and guest.get("/icon-90000.png").status == 404
    assert (icon.getpixel((0, 0)), icon.getpixel((90, 90))) == ((3, 111, 79), (255, 255, 255))

    # A wide logo with a transparent corner stays whole, on white, and inside the circle that a phone may cut out.
    logo, file = Image.new("RGBA", (576, 192)), io.BytesIO()
    logo.paste("red", (10, 10, 576, 192))
    logo.save(file, "WEBP", lossless=True)
    current.change(logo=file.getvalue(), logo_hash="new")
    path = json.loads(guest.get(links["manifest"]).html)["icons"][1]["src"]
    icon = picture_at(guest, path)
    assert path != manifest["icons"][1]["src"] and icon.size == (512, 512)
    assert [icon.getpixel((x, 256)) for x in (50, 80, 440, 462)] == [(255, 255, 255), (255, 0, 0), (255, 0, 0), (255, 255, 255)]
