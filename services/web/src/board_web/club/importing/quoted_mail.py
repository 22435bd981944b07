"""Marks the earlier mail that Outlook and similar programs put below a reply, without any `>`, as a quotation.

A quotation is folded on the page, and is the first to be cut. So in doubt a text stays the author's own.
To add a language, add its words to the lists below.
"""

import re

from board_web.club.importing.markdown_lines import QUOTED, Line, lines_of

SEARCHED_MAX = 200_000  # Headers are looked for in this many characters. The rest belongs to the last mail that was found.
HEADER_LINES_MAX = 20
DEPTH_MAX = 8  # Still older mails are not nested any further, because each level makes all of their lines longer.
_INVISIBLE = 2 * "\N{WORD JOINER}"  # A single character between > and < would make an emoticon.

# The names of header fields, in lower case.
_FROM = {
    *("from", "von", "de", "da", "van", "från", "fra", "od", "lähettäjä", "feladó", "kimden", "от", "від", "από"),
    *("보낸 사람", "보낸사람", "差出人", "送信者", "发件人", "寄件者"),
}
_SENT = {
    *("sent", "gesendet", "envoyé", "enviado", "enviado el", "enviada", "enviada em", "inviato", "verzonden", "skickat", "sendt"),
    *("wysłano", "wysłane", "odesláno", "lähetetty", "elküldve", "gönderildi", "отправлено", "надіслано", "στάλθηκε"),
    *("보낸 날짜", "보낸날짜", "送信日時", "发送时间", "寄件日期"),
}
_DATE = {"date", "datum", "fecha", "data", "dato", "tarih", "дата", "날짜", "日付", "日時", "日期"}
_TO = {
    *("to", "an", "à", "pour", "para", "a", "aan", "till", "til", "do", "komu", "vastaanottaja", "címzett", "kime"),
    *("кому", "προς", "받는 사람", "받는사람", "宛先", "收件人", "收件者"),
}
_SUBJECT = {
    *("subject", "betreff", "objet", "asunto", "assunto", "oggetto", "onderwerp", "ämne", "emne", "temat", "předmět", "aihe"),
    *("tárgy", "konu", "тема", "θέμα", "제목", "件名", "主题", "主旨"),
}
# What stands between the dashes of "-----Original Message-----", in lower case.
_BANNERS = {
    *("original message", "original", "reply message", "replied message", "ursprüngliche nachricht", "original-nachricht"),
    *("originalnachricht", "message d'origine", "message original", "mail original", "mensaje original", "mensagem original"),
    *("messaggio originale", "oorspronkelijk bericht", "ursprungligt meddelande", "oprindelig meddelelse", "opprinnelig melding"),
    *("wiadomość oryginalna", "oryginalna wiadomość", "původní zpráva", "alkuperäinen viesti", "исходное сообщение"),
    *("원본 메시지", "원본 메일", "元のメッセージ", "原始邮件", "邮件原件", "原始郵件"),
}
_FIELD = re.compile(r"(?P<name>[^:：\d]{1,20})[:：]")
# The line above a forwarded mail or an entry of a digest. Such a mail is the point of the message, not its history.
_FORWARDED = re.compile(
    r"forwarded message|weitergeleitete|message transféré|mensaje reenviado|전달된 메|^message: \d+$", re.IGNORECASE
)
# With such words authors say that they have typed their answers into the earlier mail.
_ANSWERS_WITHIN = re.compile(
    r"""
    \b (?: answers? | answered | comments? | repl(?:y|ies|ied) | responses? | see )
    (?: \s \w+ ){0,3}
    \s (?: in-?line | in\sline | below | in\s(?:red|blue|green|bold|caps|capitals) ) \b
    """,
    re.VERBOSE | re.IGNORECASE,
)


def mark_quoted_mail(markdown: str) -> str:
    """Put `>` before the earlier mail below a reply, and one more before each still earlier one. No word changes."""
    lines = list(lines_of(markdown[:SEARCHED_MAX]))
    words = [_unquoted_words(line) for line in lines]
    starts = _starts_of_mails(words)
    if starts and not _is_only_history(lines, words, starts[0]):
        starts = []
    whole_lines = lines[:-1] if len(markdown) > SEARCHED_MAX else lines
    _avoid_visible_marks(whole_lines)
    marked = []
    marks = ""
    for number, line in enumerate(lines):
        if number in starts:
            marks += QUOTED
        marked.append(marks + line.text)
    rest = markdown[SEARCHED_MAX:].replace("\n", f"\n{marks}")
    return "\n".join(marked) + rest


def _avoid_visible_marks(lines: list[Line]) -> None:
    """The page shows `>` as text in a quotation's empty first line, in the decoration "> title <", and in the emoticon "> <"."""
    depth_above = 0
    for line in lines:
        if line.is_blank and line.depth > depth_above:
            line.depth = depth_above
            line.text = QUOTED * depth_above
        elif line.depth and not line.is_code and line.text.endswith(" <"):  # Gmail wraps there, before an address or a URL.
            line.text = line.text.removesuffix("<") + f"{_INVISIBLE}<"
        depth_above = line.depth


def _unquoted_words(line: Line) -> str:
    return "" if line.depth or line.is_code else line.words()


def _starts_of_mails(words: list[str]) -> list[int]:
    """Return the numbers of the lines at which earlier mails begin."""
    starts: list[int] = []
    is_after_banner = False  # The header that follows a banner belongs to the same mail.
    above = 0  # The number of the last line with words.
    for number, line in enumerate(words):
        if not line:
            continue
        if _is_banner(line):
            starts.append(number)
            is_after_banner = True
        elif _field_name(line) in _FROM:
            if not starts and _FORWARDED.search(words[above]):
                return []
            if not is_after_banner and _is_header(words[number : number + HEADER_LINES_MAX]):
                has_divider = not words[above].strip("-_")
                starts.append(above if has_divider else number)
            is_after_banner = False
        above = number
    return starts[:DEPTH_MAX]


def _is_banner(line: str) -> bool:
    return line.startswith("--") and line.strip("- ").lower() in _BANNERS


def _field_name(line: str) -> str:
    field = _FIELD.match(line)
    return field["name"].strip().lower() if field else ""


def _is_header(lines: list[str]) -> bool:
    """Tell a mail's header from an itinerary (From, To, Date) and from a patch (From, Date, Subject)."""
    names = {_field_name(line) for line in lines}
    if names & _SENT:
        return bool(names & _TO or names & _SUBJECT)
    return bool(names & _DATE and names & _TO and names & _SUBJECT)


def _is_only_history(lines: list[Line], words: list[str], start: int) -> bool:
    """Whether nothing suggests that the author has also written below the line `start`."""
    reply = " ".join(filter(None, words[:start]))
    if not reply or _ANSWERS_WITHIN.search(reply):
        return False
    is_only_greeting = reply.endswith(",") and sum(map(bool, words[:start])) == 1
    return not is_only_greeting and not _has_marked_body(lines[start:])


def _has_marked_body(mail: list[Line]) -> bool:
    """Whether the text below the header has `>` already. Then the lines without it are answers."""
    is_paragraph_start = False
    for line in mail:
        if line.depth:
            return True
        if is_paragraph_start and not line.is_blank and not _field_name(line.words()):
            return False
        is_paragraph_start = line.is_blank
    return False
