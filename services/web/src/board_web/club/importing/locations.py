"""Keeps the place where a photo was taken out of the ZIP files that an import makes.

A picture that the board can read is re-encoded. Any other file is searched for the signs of a location, which finds those of
TIFF and raw photos, and of photos within another file, such as Outlook's winmail.dat.
"""

import re
import tempfile
from email import message_from_bytes

from board_web.forum.pictures import converting, file_names
from board_web.forum.pictures.refusals import NotTaken
from board_web.shared.markup.picture_addresses import FILE_MEDIA_TYPES

MAIL_EXTENSIONS = ("eml", "emlx", "mht", "mhtml", "rfc822")  # Their pictures are in Base64.
_LOCATION = re.compile(
    rb"""
    # EXIF's pointer to its GPS data, in both byte orders: the tag 0x8825, a type of offset, and the count 1.
    \x25\x88 [\x04\x0d\x10\x12] \0 \x01\0\0\0 | \x88\x25 \0 [\x04\x0d\x10\x12] (\0{4})? \0\0\0\x01
    | exif:GPSLatitude  # XMP.
    """,
    re.VERBOSE,
)
# Canon's CR3 has no such pointer, and JPEG XL may compress its metadata.
_UNSEARCHABLE = re.compile(rb"....ftypcrx |\0\0\0\x0cJXL ", re.DOTALL)


class MayHaveLocation(Exception):
    """The file must not be published. The message is the reason for the import's report."""


def without_location(name: str, data: bytes) -> tuple[str, bytes]:
    """Return the name and the content under which a file may go into a ZIP file. Raises MayHaveLocation, or OSError."""
    kind = converting.kind_in(data)
    if kind is not None:
        return _reencoded(name, data, kind)
    # A document that would be attached unchanged is zipped unchanged too.
    is_document = file_names.extension_of(name) in FILE_MEDIA_TYPES and not converting.is_picture(data)
    if not is_document and _may_have_location(name, data):
        raise MayHaveLocation("it may say where a photo was taken, and the board cannot remove that from this kind of file")
    return name, data


def unreadable(refusal: NotTaken) -> MayHaveLocation:
    fault = "damaged" if refusal.code == "damaged" else "too large"
    return MayHaveLocation(f"the picture is {fault}, so the board cannot remove the place where it was taken")


def _reencoded(name: str, data: bytes, kind: str) -> tuple[str, bytes]:
    stem = name.rpartition(".")[0] or name
    with tempfile.TemporaryFile() as file:
        file.write(data)
        try:
            with converting.converted(file, kind, user_id=0) as picture:
                picture.whole.seek(0)
                return f"{stem}.{picture.ending}", picture.whole.read()
        except NotTaken as refusal:
            raise unreadable(refusal) from refusal


def _may_have_location(name: str, data: bytes) -> bool:
    contents = [data]
    if file_names.extension_of(name) in MAIL_EXTENSIONS:
        try:
            parts = list(message_from_bytes(data).walk())
        except RecursionError:
            return True
        contents += [content for part in parts if isinstance(content := part.get_payload(decode=True), bytes)]
    return any(_UNSEARCHABLE.match(content) or _LOCATION.search(content) for content in contents)
