"""Reads the text and the files of a mail from its MIME parts. Every part becomes text or a file, or is named as a loss."""

import binascii
import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field, replace
from email import errors, message_from_bytes
from email.message import Message as Mail
from functools import reduce
from typing import cast
from urllib.parse import unquote

from bs4.dammit import EncodingDetector

from board_web.club.importing import mail_html, senders, uuencoded
from board_web.club.importing.charsets import WESTERN, Decoder, codec_of
from board_web.club.importing.escaping import markdown_of
from board_web.club.importing.mail_texts import Text, better_of, joined
from board_web.forum.pictures import converting

ALTERNATIVES_MAX = 5  # With more parts than this, they are shown in sequence instead of being compared.
# The defects that mean that content may be missing. The parser makes up for the others.
_DAMAGE = errors.CloseBoundaryNotFoundDefect, errors.InvalidBase64CharactersDefect, errors.InvalidBase64LengthDefect
_DATA_URL = re.compile(r"""(?<=["'=])data:image/(?P<kind>\w{1,10})[^,"'<>]{0,200};base64,(?P<data>[\w+/=%\s]*)""", re.IGNORECASE)
_SIGNATURE_LINE = "-- "


@dataclass
class Body:
    text: Text = field(default_factory=Text)
    files: list[tuple[str, bytes]] = field(default_factory=list)
    has_hidden_words: bool = False
    hidden_files: set[int] = field(default_factory=set)  # Positions in `files`.


def read(mail: Mail, decoder: Decoder | None = None) -> Body:
    body = Body()
    body.text = _Reader(body, decoder or Decoder()).read(mail)
    return body


def charset_of(mail: Mail, decoder: Decoder | None = None) -> str | None:
    """Return the charset of the mail's own text, which is the likeliest for raw 8-bit headers. Attachments do not count."""
    decoder = decoder or Decoder()
    for part in _own_texts(mail):
        data = _content(part)
        decoded = decoder.decode(data, _label(part, data))
        is_mere_default = decoded.codec == WESTERN and data.isascii()
        # Raw headers in UTF-8 or ISO 2022 are recognized anyway, and they are never in UTF-16.
        if not is_mere_default and not decoded.codec.startswith(("utf", "iso2022", "hz")):
            return decoded.codec
    return None


def _own_texts(part: Mail) -> Iterator[Mail]:
    if _is_file(part) or _is_forwarded(part) or part.get_content_disposition() == "attachment":
        return
    if part.is_multipart():
        for child in _children(part):
            yield from _own_texts(child)
    else:
        yield part


def _label(part: Mail, data: bytes) -> str | None:
    """Return the charset that a part declares: in its header, or else in the <meta> element of its HTML."""
    label = part.get_content_charset()
    if codec_of(label) or part.get_content_type() != "text/html":
        return label
    codec = codec_of(EncodingDetector.find_declared_encoding(data, is_html=True))
    # HTML that can be searched as ASCII is not in UTF-16, although Word may say so.
    return None if codec and codec.startswith("utf-16") else codec


class _Reader:
    """Reads one mail. A forwarded mail gets its own reader, because it may use the same content ids."""

    def __init__(self, body: Body, decoder: Decoder) -> None:
        self._body = body
        self._files = body.files
        self._decoder = decoder
        self._file_numbers: dict[str, int] = {}  # By the URL with which HTML refers to the file.

    def read(self, mail: Mail) -> Text:
        self._collect_files(mail, charset_of(mail, self._decoder))  # First, because HTML precedes its pictures.
        return self._text(mail)

    def _collect_files(self, part: Mail, charset: str | None) -> None:
        if _is_file(part):
            if "Content-ID" in part:
                self._file_numbers[f"cid:{part['Content-ID'].strip('<> ')}"] = len(self._files)
            if "Content-Location" in part:
                self._file_numbers[part["Content-Location"]] = len(self._files)
            self._files.append((self._file_name(part, charset), _content(part)))
        elif part.is_multipart() and not _is_forwarded(part):
            for child in _children(part):
                self._collect_files(child, charset)

    def _file_name(self, part: Mail, charset: str | None) -> str:
        name = part.get_param("filename", header="Content-Disposition") or part.get_param("name")
        if isinstance(name, tuple):  # RFC 2231: a label, a language, and the bytes as Latin-1.
            label, _language, value = name
            return self._decoder.short_text(value.encode("latin-1", "surrogateescape"), label).strip()
        if not name and part.get_content_type() == "text/calendar":
            return "calendar.ics"
        return self._decoder.header(part.get_filename() or part.get_content_type().replace("/", "."), charset)

    def _text(self, part: Mail) -> Text:
        if _is_file(part):
            text = Text()
        elif _is_forwarded(part):
            text = self._forwarded(part)
        elif part.is_multipart():
            text = self._multipart(part)
        else:
            text = self._single(part)
        if any(isinstance(defect, _DAMAGE) for defect in part.defects) or _has_damaged_uuencoding(part):
            text.losses.append("the mail is damaged, so a part may be missing")
        return text

    def _multipart(self, part: Mail) -> Text:
        children = _children(part)
        texts = [self._text(child) for child in children]
        if part.get_content_maintype() == "message":  # A delivery report consists of headers.
            fields = [f"{name}: {value}" for child in children for name, value in child.items()]
            return joined([Text(self._decoder.header("\n".join(fields), None)), *texts])
        if part.get_content_subtype() == "alternative" and len(texts) <= ALTERNATIVES_MAX:
            plain_first = sorted(texts, key=lambda text: text.is_markdown)
            return reduce(better_of, plain_first, Text())
        return joined(texts)

    def _forwarded(self, part: Mail) -> Text:
        """Quote an attached mail under its own author's name."""
        mail = _children(part)[0]
        if _is_base64(part) and not mail.keys():  # RFC 2046 forbids this encoding here, so the parser has not undone it.
            mail["Content-Transfer-Encoding"] = "base64"
            mail = message_from_bytes(_content(mail), policy=part.policy)
        text = _Reader(self._body, self._decoder).read(mail)
        charset = charset_of(mail, self._decoder)
        name = senders.author_of(mail, charset, self._decoder).name or "…"
        heading = [f"{name}:", *(self._decoder.header(mail[header], charset) for header in ("Subject", "Date") if header in mail)]
        if text.is_markdown:
            heading = [markdown_of(line) for line in heading]
        return replace(text, content="\n> ".join([*heading, *text.content.strip("\n").splitlines()]))

    def _single(self, part: Mail) -> Text:
        data = _content(part)
        content = self._decoder.text(data, _label(part, data)).replace("\r\n", "\n")
        if not content.strip():
            return Text()
        if part.get_content_type() == "text/html":
            text = mail_html.convert(_DATA_URL.sub(self._detach_picture, content), self._file_numbers)
            self._body.has_hidden_words |= text.has_hidden_words
            self._body.hidden_files |= text.hidden_files
            return text
        extracted = uuencoded.extract(content)  # First, because unwrapping would join encoded lines that end in a space.
        self._files.extend(extracted.files)
        content = extracted.text
        if str(part.get_param("format")).lower() == "flowed":
            content = _unwrapped(content, deletes_space=str(part.get_param("delsp")).lower() == "yes")
        return Text(content, losses=[f"the uuencoded file {name} is damaged or incomplete" for name in extracted.damaged_names])

    def _detach_picture(self, found: re.Match[str]) -> str:
        """Make a file of a `data:` URL, and return a short URL for it, so that it does not count as HTML."""
        with suppress(ValueError):
            data = binascii.a2b_base64(unquote(found["data"]) + "==")  # Surplus padding is ignored.
            url = f"cid:data-url-{len(self._files)}"
            self._file_numbers[url] = len(self._files)
            self._files.append((f"image.{found['kind']}", data))
            return url
        return "cid:damaged"


def _is_file(part: Mail) -> bool:
    if part.is_multipart():
        return False
    # A "multipart" without parts has a wrong boundary, and is shown as it is.
    is_text = part.get_content_type().startswith(("text/plain", "text/html", "multipart/"))
    if part.get_filename() or not is_text:
        return True
    # A part without a type counts as text, and a photo's metadata would be published in it.
    return _is_base64(part) and converting.is_picture(_content(part))


def _is_forwarded(part: Mail) -> bool:
    return part.is_multipart() and part.get_content_type() in ("message/rfc822", "message/global")


def _is_base64(part: Mail) -> bool:
    return part.get("Content-Transfer-Encoding", "").lower() == "base64"


def _has_damaged_uuencoding(part: Mail) -> bool:
    """The parser decodes this transfer encoding too, but records no defect if it fails."""
    is_uuencoded = part.get("Content-Transfer-Encoding", "").lower() in ("x-uuencode", "uuencode", "x-uue", "uue")
    return is_uuencoded and bool(uuencoded.extract(str(part.get_payload())).damaged_names)


def _children(part: Mail) -> list[Mail]:
    return cast("list[Mail]", part.get_payload())


def _content(part: Mail) -> bytes:
    if _is_base64(part) and str(part.get_payload()).isascii():
        # Decoding would make an object of each line, which takes several times the memory.
        part.set_payload(str(part.get_payload()).translate(str.maketrans("", "", "\r\n")))
    return cast("bytes", part.get_payload(decode=True))


@dataclass
class _Paragraph:
    quotation_marks: str
    lines: list[str]

    def continues_in(self, quotation_marks: str, line: str) -> bool:
        last = self.lines[-1]
        return last.endswith(" ") and quotation_marks == self.quotation_marks and _SIGNATURE_LINE not in (last, line)

    def __str__(self) -> str:
        prefix = f"{self.quotation_marks} " if self.quotation_marks else ""
        return prefix + "".join(self.lines)


def _unwrapped(text: str, *, deletes_space: bool) -> str:
    """Join the lines of `format=flowed` (RFC 3676), in which a line that ends in a space continues in the next."""
    paragraphs: list[_Paragraph] = []
    for quoted_line in text.split("\n"):
        line = quoted_line.lstrip(">")
        marks = ">" * (len(quoted_line) - len(line))
        line = line.removeprefix(" ")
        if paragraphs and paragraphs[-1].continues_in(marks, line):
            lines = paragraphs[-1].lines
            if deletes_space:
                lines[-1] = lines[-1].removesuffix(" ")
            lines.append(line)
        else:
            paragraphs.append(_Paragraph(marks, [line]))
    return "\n".join(map(str, paragraphs))
