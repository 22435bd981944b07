"""Builds the content of an imported post or comment: its text, a note on anything that is missing, and its files' links."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from django.conf import settings
from django.utils import translation
from django.utils.text import Truncator
from django.utils.translation import gettext as _

from board_web.base import picture_sizes
from board_web.club.importing import fitting, locations
from board_web.club.importing.addresses import CONTROLS
from board_web.club.importing.files import FileStore, zipped
from board_web.club.importing.message import File, Message, markdown_of
from board_web.forum.pictures import converting
from board_web.forum.pictures.attaching import FILES_MAX, NAME_SHOWN
from board_web.forum.pictures.refusals import NotTaken
from board_web.shared.markup import fences
from board_web.shared.markup.picture_addresses import Address

FULL_TEXT_NAME = "message.txt"
MORE_FILES_NAME = "more-files.zip"
LINK_LENGTH_MIN = 40  # The shortest link to a file has about this many characters.
# A link or picture whose destination is one of the message's files, or a link reference definition of such a file.
_FILE_LINK = re.compile(
    r"""
    (?: (?P<mark> !? ) (?<!\\) \[ (?P<label> (?: \\. | [^\[\]\\] ){0,1000}+ ) )?
    (?P<opening> \] [(:] \s{0,9}+ ) attachment: (?P<position> \d{1,9} ) \b (?P<closing> \)? )
    """,
    re.VERBOSE,
)


@dataclass(frozen=True)
class _StoredFile:
    name: str
    address: Address

    @property
    def link(self) -> str:
        return self.address.markdown(self.name[-NAME_SHOWN:])


class ContentBuilder:
    """Builds the content of one message. Afterwards, `losses` and `remarks` have the lines for the report."""

    def __init__(self, message: Message, store: FileStore, limit: int, hide_addresses: Callable[[str], str]) -> None:
        self.losses = [hide_addresses(loss) for loss in message.losses]
        self.remarks = list(message.problems)
        self.is_over_quota = False
        self._message = message
        self._store = store
        self._limit = limit
        self._hide_addresses = hide_addresses
        self._files: list[_StoredFile] = []
        self._file_by_position: dict[int, _StoredFile] = {}

    def build(self, markdown: str, files: list[File], heading: str) -> str:
        """`markdown` is the message's text as it is published, and `heading` is a line of plain text to put above it."""
        self._store_files(files)
        text = _FILE_LINK.sub(self._resolve_link, markdown)
        if heading:
            text = f"{markdown_of(heading)}\n\n{text}"
        shown = (text, self._message.subject, self._message.name, *(name for name, _data in files))
        if any("\N{REPLACEMENT CHARACTER}" in part for part in shown) and not self._message.is_verbatim:
            self.losses.append("some characters could not be decoded")
        # A stored text has one language for all readers, so the notes take that of the message.
        is_korean = re.search("[가-힣]", self._message.subject + text) is not None
        with translation.override("ko" if is_korean else "en"):
            ending = _paragraphs(self._loss_note(), *self._links_missing_from(text))
            if ending and len(text) <= self._limit:  # `fitting` closes the code block of a longer text.
                text = fences.closed(text)
            content = _paragraphs(text, ending)
            if len(content) > self._limit:
                content = self._shortened(text, heading)
        return content

    def _store_files(self, files: list[File]) -> None:
        named_files = [(self._public_name(name), data) for name, data in files]
        # A text from another board may show as many files as it has room for.
        count_max = self._limit // LINK_LENGTH_MIN if self._message.is_verbatim else FILES_MAX
        for position, (name, data) in enumerate(named_files[:count_max]):
            if position in self._message.hidden_files:
                continue
            stored = self._store_file(name, _read(data))
            if stored is not None:
                self._file_by_position[position] = stored
        others = [
            file for position, file in enumerate(named_files[count_max:], count_max) if position not in self._message.hidden_files
        ]
        if sum(_size(data) for _name, data in others) > picture_sizes.BYTES_MAX:
            self.losses += [f"{name} is not imported: there are over {count_max} files" for name, _data in others]
        elif publishable := self._without_locations(others):
            self.remarks.append(f"it has over {count_max} files, so the last {len(publishable)} are in {MORE_FILES_NAME}")
            self._store_file(MORE_FILES_NAME, zipped(publishable))

    def _without_locations(self, files: list[File]) -> list[tuple[str, bytes]]:
        """Return the files that may go into a ZIP file, and add the others to the losses."""
        publishable = []
        for name, data in files:
            try:
                publishable.append(locations.without_location(name, _read(data)))
            except locations.MayHaveLocation as reason:
                self.losses.append(f"{name} is not imported: {reason}")
        return publishable

    def _public_name(self, name: str) -> str:
        name = CONTROLS.sub("", name)  # The services refuse a text with a NUL or a lone surrogate.
        _stem, dot, extension = name.rpartition(".")
        suffix = dot + extension if dot else ""
        return self._hide_addresses(name).removesuffix(suffix) + suffix  # The extension may look like the end of an address.

    def _store_file(self, name: str, data: bytes) -> _StoredFile | None:
        """Store a file, or else add it to the losses."""
        if not data:
            self.losses.append(f"{name} is not imported: it is empty")
            return None
        try:
            stored = self._store_plain_or_zipped(name, data)
        except locations.MayHaveLocation as hazard:
            self.losses.append(f"{name} is not imported: {hazard}")
            return None
        except NotTaken as refusal:
            reason = f"it has more than {picture_sizes.MEGABYTES_MAX} MB"
            if refusal.code == "over_quota":
                self.is_over_quota = True
                reason = f"its author's quota of {settings.PICTURE_QUOTA_MB} MB is full"
            self.losses.append(f"{name} is not imported: {reason}")
            return None
        self._files.append(stored)
        return stored

    def _store_plain_or_zipped(self, name: str, data: bytes) -> _StoredFile:
        """The board serves only some kinds of files, but any kind within a ZIP file.

        Raises NotTaken for a lack of room, and MayHaveLocation.
        """
        try:
            return _StoredFile(name, self._store.add(name, data))
        except NotTaken as refusal:
            if refusal.code == "over_quota":
                raise
            if converting.kind_in(data) is not None:
                raise locations.unreadable(refusal) from refusal
        zip_name = f"{name}.zip"
        address = self._store.add(zip_name, zipped([locations.without_location(name, data)]))
        self.remarks.append(f"{name} is attached as {zip_name}, because the board does not take it as it is")
        return _StoredFile(zip_name, address)

    def _resolve_link(self, link: re.Match[str]) -> str:
        stored = self._file_by_position.get(int(link["position"]))
        label = link["label"]
        if stored is None:
            return label if label is not None and link["closing"] else link[0]
        destination = f"{link['opening']}{stored.address.path}{link['closing']}"
        if label is None:
            return destination
        if not stored.address.is_attachment:
            return f"{link['mark']}[{label}{destination}"
        if not label and link["closing"]:
            return stored.link
        return f"[{label}{destination}"

    def _links_missing_from(self, text: str) -> list[str]:
        links = [file.link for file in self._files if file.address.path not in text]
        return list(dict.fromkeys(links))

    def _loss_note(self) -> str:
        if not self.losses:
            return ""
        losses = "; ".join(dict.fromkeys(loss.rstrip(".") for loss in self.losses))
        note = _("(Import note: %(losses)s.)") % {"losses": Truncator(" ".join(losses.split())).chars(self._limit // 8)}
        return markdown_of(note)

    def _shortened(self, text: str, heading: str) -> str:
        """Return the content with as much of the text as fits, and with the whole text as a file."""
        whole_text = _paragraphs(heading, self._hide_addresses(self._message.text))
        whole_file = self._store_file(FULL_TEXT_NAME, whole_text.encode(errors="replace"))
        links = self._links_missing_from(text)
        # A file whose link is cut out of the text is linked below it, which leaves less room for the text.
        while True:
            ending = self._ending(links, has_lost_own_words=False)  # Of the two notes, this is the longer.
            fitted = fitting.fit(text, self._limit - len(ending) - len("\n\n"))
            cut_links = [link for link in self._links_missing_from(fitted.text) if link not in links]
            if not cut_links:
                break
            links += cut_links
        content = _paragraphs(fitted.text, self._ending(links, has_lost_own_words=fitted.lost_own_words))
        what = "the text is cut" if fitted.lost_own_words else "its quotations are shortened"
        where = f"; {whole_file.name} has the whole text" if whole_file else ""
        self.losses.append(f"{what} to fit {self._limit:,} characters{where}")
        self.losses += [f"there is no room for the link {link}" for link in links if link not in content]
        return content

    def _ending(self, links: list[str], *, has_lost_own_words: bool) -> str:
        """Return the notes and links below a shortened text. They leave at least a tenth of the room to the text."""
        if has_lost_own_words:
            note = _("(Import note: the text is shortened.)")
        else:
            note = _("(Import note: the quotations are shortened.)")
        return fitting.fit(_paragraphs(note, self._loss_note(), *links), self._limit * 9 // 10).text


def _read(data: bytes | Path) -> bytes:
    return data.read_bytes() if isinstance(data, Path) else data


def _size(data: bytes | Path) -> int:
    return data.stat().st_size if isinstance(data, Path) else len(data)


def _paragraphs(*texts: str) -> str:
    return "\n\n".join(text for text in texts if text.strip())
