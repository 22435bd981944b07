"""Parses one mail of an mbox file. It expects what archives really have, such as wrong charsets and raw 8-bit headers.

This file reads the headers that place a mail in its thread. `senders` finds the author, and `mail_body` the text and the files.
A mail's id and time identify it in earlier imports, so any change of how they are read would import it a second time.
"""

import re
from contextlib import suppress
from datetime import UTC, datetime
from email import parser, policy, utils
from email.message import Message as Mail

from servicekit.outbox.publishing import now

from board_web.club.importing import mail_body, senders
from board_web.club.importing.charsets import Decoder
from board_web.club.importing.mail_html import HTML_MAX
from board_web.club.importing.message import Message

__all__ = ["HEADER_MAX", "HTML_MAX", "REFERENCES_MAX", "SEPARATOR", "false_separator_times", "has_headers", "parse"]

HEADER_MAX = 10_000  # Characters.
REFERENCES_MAX = 20
# Pipermail does not escape "From " in a text, so a separator needs a time with a year. The one group is that time.
SEPARATOR = re.compile(
    rb"""
    From[ ] \S.{0,300}? [ ]
    (   (?:Mon|Tue|Wed|Thu|Fri|Sat|Sun) ,? [ ] [\w ]{3,12} [ ]
        (?: \d\d?:[\d:]{2,5} [A-Z\d +-]{0,16} [ ]\d{4}\b  # As in asctime: 11:29:44 2012, perhaps with a zone between.
          | \d{4} [ ] \d\d?:\d\d:\d\d                     # As in RFC 5322: 2012 11:29:44
        )
        [^,]{0,40}?
    ) \s*$
    """,
    re.VERBOSE,
)
_SEPARATOR_AND_HEADERS = re.compile(
    rb"""
    .*+\n
    (?: (?: [!-9;-~]++ [ ]*: | [ \t] | >From[ ] ) .*+\n ){0,1000}?  # "Cost: 5" may be a header, but proves nothing.
    (?: From | To | Date | Subject | Message-ID | Received | Return-Path | Content-Type | X-[\w-]+ ) [ ]*:
    """,
    re.VERBOSE | re.IGNORECASE,
)
_WHOLE_LINES = re.compile(rb".{1,65536}[^\n]*\n?", re.DOTALL)
_ESCAPED_FROM = re.compile(rb"^>(>*From )", re.MULTILINE)
_MESSAGE_ID = re.compile(r"(?<=<)[^<>]+|[^\s<>]+@[^\s<>,]+")  # HyperKitty writes no <>.


class _RawHeaders(policy.Compat32):
    def header_fetch_parse(self, name: str, value: str) -> str:
        return " ".join(value[:HEADER_MAX].split())  # 8-bit bytes stay surrogates, for `Decoder.header`.


def has_headers(raw: bytes | bytearray) -> bool:
    """Return whether a mail's headers follow the first line. If not, that line only looks like a separator."""
    return _SEPARATOR_AND_HEADERS.match(raw) is not None


def parse(raw: bytes | bytearray, archive_charset: str | None = None) -> Message:
    """Parse a mail with its separator line. `archive_charset` is for unlabelled text. Raises ValueError if it has no date."""
    message = _parse(raw, archive_charset)
    if archive_charset and not message.id:
        default = _parse(raw, archive_charset=None)
        message.default_reading = default.address, default.subject, default.text
    return message


def _parse(raw: bytes | bytearray, archive_charset: str | None) -> Message:
    start = raw.find(b"\n") + 1 or len(raw)
    mail = _parse_mime(raw, start)
    time = _time(mail, separator=bytes(raw[:start]))
    decoder = Decoder(archive_charset)
    body = mail_body.read(mail, decoder)  # First, so that the report shows a sample of the text.
    charset = mail_body.charset_of(mail, decoder)
    author = senders.author_of(mail, charset, decoder)
    subject = decoder.header(mail.get("Subject", ""), charset)
    remarks = ["words that its HTML hides are left out"] if body.has_hidden_words else []
    return Message(
        id=mail.get("Message-ID", "").partition(">")[0].strip("< "),
        references=_references(mail),
        time=time,
        name=author.name,
        address=author.address,
        subject=subject,
        text=body.text.content,
        files=list(body.files),
        problems=remarks + decoder.doubts,
        is_markdown=body.text.is_markdown,
        losses=list(dict.fromkeys(body.text.losses)),
        hidden_files=body.hidden_files,
        charset_samples=decoder.samples,
    )


def false_separator_times(text: str) -> list[datetime]:
    """Return the times in those lines of a text that look like separators."""
    times = []
    for line in text.encode(errors="replace").splitlines():
        if SEPARATOR.match(line):
            with suppress(ValueError):
                times.append(_time(Mail(), line))
    return times


def _parse_mime(raw: bytes | bytearray, start: int) -> Mail:
    feed = parser.BytesFeedParser(policy=_RawHeaders())
    for lines in _WHOLE_LINES.finditer(raw, start):  # In pieces, to avoid copies of the whole mail.
        feed.feed(_ESCAPED_FROM.sub(rb"\1", lines[0]))
    return feed.close()


def _references(mail: Mail) -> list[str]:
    """Return the ids of the mail's ancestors, the nearest first."""
    parent = mail.get("In-Reply-To", "").partition(">")[0]  # A comment with the parent's author may follow.
    oldest_first = _MESSAGE_ID.findall(f"{mail.get('References', '')} {parent}")
    return oldest_first[::-1][:REFERENCES_MAX]


def _time(mail: Mail, separator: bytes) -> datetime:
    """Return the mail's date, or if the sender's clock was wrong, the time of its arrival."""
    arrivals = [found.decode("latin-1") for found in SEPARATOR.findall(separator)]
    for text in [mail.get("Date", ""), *arrivals]:
        try:
            time = utils.parsedate_to_datetime(text)
        except (ValueError, OverflowError):
            continue
        time = time.replace(tzinfo=time.tzinfo or UTC)
        if time.year > 1980 and time <= now():
            return time
    raise ValueError("it has no valid date in the past")
