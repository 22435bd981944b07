"""Parses one mail of an mbox file. It expects what archives really have, such as wrong charsets and raw 8-bit headers."""

import re
from contextlib import suppress
from datetime import UTC, datetime
from email import errors, header, parser, policy, utils
from typing import Any

import nh3
from servicekit.outbox.publishing import now

from board_web.importing.message import AT, ATEXT, HOST, Message, address_of
from board_web.markup import plain_text

# Pipermail does not escape "From " in a text, so a separator needs a time with a year, as in asctime or RFC 5322.
_TIME = rb"\d\d?:[\d:]{2,5}[A-Z\d +-]{0,16} \d{4}\b|\d{4} \d\d?:\d\d:\d\d"
SEPARATOR = re.compile(rb"From \S.{0,300}? ((?:Mon|Tue|Wed|Thu|Fri|Sat|Sun),? [\w ]{3,12} (?:%b)[^,]{0,40}?)\s*$" % _TIME)
_JOINT = rf"(?:{AT}| at | [^\sA-Z]{{1,20}} (?=[^\s@)]+(?:$|>| \()))"  # Pipermail translates " at ".
_SENDER = re.compile(rf'(?P<marked><|(?i:mailto:))?(?<![\w{ATEXT}])(?P<local>[\w{ATEXT}]+|"[^"]+"(?=@)){_JOINT}{HOST}')
HEADER_MAX, HTML_MAX, REFERENCES_MAX = 10_000, 1_000_000, 20
# Mail programs name a charset and use its superset. Latin-1 is also their default for anything, so it counts as no name.
SUPERSETS = {"ks_c_5601-1987": "cp949", "euc-kr": "cp949", "gb2312": "gb18030", "shift_jis": "cp932", "iso-8859-1": ""}
_ENCODED_WORDS = re.compile(r"=\?[\w*:.-]+\?[BbQq]\?[^?]*\?=(?:\s*=\?[\w*:.-]+\?[BbQq]\?[^?]*\?=)*")  # RFC 2047.
_TAGS = {"p", "pre", "div", "br", "tr", "td", "li", "blockquote", "a", "img", "h1", "h2", "h3", "h4"}
_cleaner = nh3.Cleaner(tags=_TAGS, clean_content_tags={"script", "style", "title"}, attributes={"a": {"href"}, "img": {"alt"}})


class _RawHeaders(policy.Compat32):
    def header_fetch_parse(self, name: str, value: str) -> str:
        return " ".join(value[:HEADER_MAX].split())  # 8-bit bytes stay surrogates, for `_decode_header`.


def decode(data: bytes, charset: str | None) -> str:
    """Decode by the first that fits: UTF-8, the named charset, Korean, and Western European."""
    named = SUPERSETS.get(charset or "", charset or "")
    for candidate in (named, "utf-8") if data.isascii() else ("utf-8", named):  # ISO-2022 has only ASCII bytes.
        with suppress(ValueError, LookupError):
            return data.decode(candidate)
    korean, unicode = data.decode("cp949", "replace"), data.decode("utf-8", "replace")
    if len(re.findall("[가-힣]{2}", korean)) > korean.count("�") < unicode.count("�"):
        return korean
    return unicode if len(re.findall("[^\0-\x7f�]", unicode)) > unicode.count("�") else data.decode("cp1252", "replace")


def _decode_header(value: str, charset: str | None) -> str:
    def decode_words(found: re.Match[str]) -> str:
        with suppress(errors.HeaderParseError, TypeError, AttributeError):  # Damaged words stay as they are.
            return "".join(decode(data, named) for data, named in header.decode_header(found[0]))
        return found[0]

    return _ENCODED_WORDS.sub(decode_words, decode(value.encode(errors="surrogateescape"), charset))


def parse(raw: bytes | bytearray) -> Message:
    """Parse a mail with its separator line. Raises ValueError if it has no date."""
    separator, feed = raw[: raw.find(b"\n") + 1 or None], parser.BytesFeedParser(policy=_RawHeaders())
    for lines in re.compile(rb"(?s).{1,65536}[^\n]*\n?").finditer(raw, len(separator)):  # In pieces, to avoid whole copies.
        feed.feed(re.sub(rb"(?m)^>(>*From )", rb"\1", lines[0]))
    mail = feed.close()
    charset = next(filter(None, mail.get_charsets()), None)
    name, address = _person(mail.get("From", ""), charset)
    if " via " in name:  # The list has put its own address there (DMARC), and the author's into one of these headers.
        name = name.rpartition(" via ")[0].strip("'\" ")
        originals = [_person(mail.get(key, ""), charset) for key in ("X-Original-From", "X-Original-Sender", "X-MailFrom")]
        copies = [pair for key in ("Reply-To", "Cc") for pair in utils.getaddresses([mail.get(key, "").replace("(a)", "@")])]
        others = [_person(f"{shown} <{found}>", charset) for shown, found in copies if found.lower() != address]
        originals += [other for other in others if name.removesuffix("---") in (other[0], other[1].partition("@")[0])]
        address = next((found for _, found in originals if found), "")
    ancestors = f"{mail.get('References', '')} {mail.get('In-Reply-To', '').partition('>')[0]}"
    references = re.findall(r"(?<=<)[^<>]+|[^\s<>]+@[^\s<>,]+", ancestors)  # HyperKitty writes no <>.
    time = _time(mail.get("Date", ""), *(found.decode("latin-1") for found in SEPARATOR.findall(separator)))
    own_id, subject = mail.get("Message-ID", "").partition(">")[0].strip("< "), _decode_header(mail.get("Subject", ""), charset)
    message = Message(own_id, references[::-1][:REFERENCES_MAX], time, name, address, subject, "", [], [])
    message.text = _read(mail, message)
    return message


def _person(value: str, charset: str | None) -> tuple[str, str]:
    """Return the name and the address in `Name <address>`, or in pipermail's `name at example.org (Name)`."""
    value = _decode_header(value, charset)
    if not (found := _SENDER.fullmatch(utils.parseaddr(value)[1])) or found[0] not in value:  # It is not as in RFC 5322.
        found = max(_SENDER.finditer(value), key=lambda found: bool(found["marked"]), default=None)
    name = re.sub(r"<[^<>]*>?|[>\\]", "", _SENDER.sub("", value)).strip()
    return (name[1:-1] if name.startswith("(") and name.endswith(")") else name).strip("'\" "), address_of(found)


def _time(*candidates: str) -> datetime:
    for text in candidates:
        with suppress(ValueError, OverflowError):
            time = utils.parsedate_to_datetime(text)
            if time.year > 1980 and (time := time.replace(tzinfo=time.tzinfo or UTC)) <= now():  # Or the clock was wrong.
                return time
    raise ValueError("it has no valid date in the past")


def _read(part: Any, message: Message, *, wants_text: bool = True) -> str:
    """Return the text of a MIME part, and add its files and problems to the message."""
    if part.get_content_type() == "message/rfc822" and wants_text:  # A forwarded mail has another author.
        name, subject = _person((mail := part.get_payload(0)).get("From", ""), None)[0], mail.get("Subject", "")
        return "\n> ".join([f"{name or '…'}:", _decode_header(subject, None), *_read(mail, message).splitlines()])
    if isinstance(payload := part.get_payload(), list):
        texts: list[str] = []
        for child in payload:  # Of alternatives the first with a text counts, but a later one may have the pictures.
            is_repetition = part.get_content_subtype() == "alternative" and any(texts)
            texts.append(_read(child, message, wants_text=wants_text and not is_repetition).strip("\n"))
        return "\n\n".join(filter(None, texts))
    if part.get("Content-Transfer-Encoding", "").lower() == "base64" and payload.isascii():
        part.set_payload(payload := payload.translate({10: None, 13: None}))  # Decoding would make an object of each line.
    data, kind, charset = part.get_payload(decode=True), part.get_content_type(), part.get_content_charset()
    if part.defects:
        message.problems.append(f"a part is damaged ({type(part.defects[0]).__name__})")
    if part.get_filename() or not kind.startswith(("text/plain", "text/html", "multipart/")):
        message.files.append((_decode_header(part.get_filename() or kind.replace("/", "."), charset), data))
        return ""
    text = decode(data, charset).replace("\r\n", "\n") if wants_text else ""
    if kind == "text/html" and text:
        if len(text := re.sub(r"data:image/[^\"' >]*", "", text)) > HTML_MAX:
            message.problems.append(f"only the first {HTML_MAX:,} characters of its HTML were read")
        html = re.sub(r"(?s)(<pre>.*?</pre>)|\s+|</td>", lambda found: found[1] or " ", _cleaner.clean(text[:HTML_MAX]))
        html = re.sub("</?(?:br|div|tr|h1|pre)>|</li>", "\n", html).replace("<li>", "\n- ")
        text = "\n".join(line.text for line in plain_text.lines_of(html, str))
    elif str(part.get_param("format")).lower() == "flowed":  # RFC 3676: a line that ends in a space continues in the next.
        gap = "" if str(part.get_param("delsp")).lower() == "yes" else " "
        soft_lines = r"(?m)^(>*+) ?((?:(?!-- $).* \n\1(?!>) ?)*.*)"
        text = re.sub(soft_lines, lambda found: f"{found[1]} "[: 2 * len(found[1])] + re.sub(" \n>* ?", gap, found[2]), text)
    return text if text.strip() else ""
