"""Chooses the pictures and attachments that leave with a board, and points the texts' links at their copies.

After an import, a file is as public as the text that brought it. So a text brings only the files that all its readers could
open: by the rule of `pictures.uses`, those that their owner shows to these readers.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from urllib.parse import quote

from board_rules.reading.policy import admits

from board_web.club.exporting.spool import Board, Spool
from board_web.club.importing.json_lines import replace_destinations
from board_web.forum.pictures.models import Picture
from board_web.shared.markup import picture_addresses

STEM_BYTES_MAX = 240  # Most file systems allow 255 bytes for a name.
_RESERVED = re.compile(r'[\\/:*?"<>|]')  # Windows allows none of these in a file name.


@dataclass(frozen=True)
class LinkedText:
    text: str
    paths: list[str]  # Of its files, relative to the board's directory.


class BoardFiles:
    """Collects the files of one board's texts in `storage_names`, by their path in the board's directory."""

    def __init__(self, board: Board, spool: Spool, warn: Callable[[str], None]) -> None:
        self.storage_names: dict[str, str] = {}
        self._board = board
        self._spool = spool
        self._warn = warn

    def link(self, text: str, post_id: int) -> LinkedText:
        """Collect the files of a text in this post's thread."""
        path_by_id = {}
        for address in dict.fromkeys(picture_addresses.find(text)):
            upload = Picture.objects.filter(id=address.id).first()
            if upload is None or not self._is_readable(upload):
                self._warn(f"post {post_id}: {address.path} is left out: it is deleted, or the post's readers cannot open it")
                continue
            path = _path_of(upload)
            path_by_id[upload.id] = path
            self.storage_names[path] = upload.file_name(upload.address.path)

        def exported_destination(destination: str) -> str | None:
            linked = next(picture_addresses.find(destination), None)
            if linked is None or linked.id not in path_by_id:
                return None
            return quote(path_by_id[linked.id])

        return LinkedText(replace_destinations(text, exported_destination), list(path_by_id.values()))

    def _is_readable(self, upload: Picture) -> bool:
        return any(admits(audience, self._board.readers) for audience in self._spool.audiences_of(upload))


def _path_of(upload: Picture) -> str:
    """An attachment gets a directory of its own, so that it can keep its name."""
    if not upload.name:
        return f"files/{upload.id}.{upload.ending}"
    stem, _, extension = _RESERVED.sub("_", upload.name).rpartition(".")
    short_stem = stem.encode()[:STEM_BYTES_MAX].decode(errors="ignore")
    return f"files/{upload.id}/{short_stem}.{extension}"
