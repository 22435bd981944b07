"""A mail's label is believed, only unlabelled bytes are guessed, and each charset is noted for the report."""

import base64
import codecs
from contextlib import suppress
from functools import cache
from urllib.parse import quote

import pytest
from board_web.club.importing import mail
from hypothesis import assume, given, settings
from hypothesis import strategies as st

# Each label with the codec that senders use under it.
LABELS = {
    **{f"ISO-8859-{number}": f"iso8859-{number}" for number in (2, 5, 7, 8, 13, 15)},
    **{f"windows-{number}": f"cp{number}" for number in (874, *range(1250, 1259))},
    **{name: name for name in ("UTF-8", "UTF-16", "UTF-7", "KOI8-R", "KOI8-U", "EUC-JP", "ISO-2022-JP", "ISO-2022-KR")},
    "ISO-8859-1": "cp1252",
    "ISO-8859-9": "cp1254",
    "TIS-620": "cp874",
    "macintosh": "mac-roman",
    "Shift_JIS": "cp932",
    "EUC-KR": "cp949",
    "ks_c_5601-1987": "cp949",
    "x-windows-949": "cp949",
    "GB2312": "gbk",
    "Big5": "cp950",
    "Big5-HKSCS": "big5hkscs",
}
KOREAN = "이번 주 토요일 아침에 역 앞에서 만납니다."


def parse(body, label="", headers=b"", charset=None, kind="text/plain"):
    head = f"From kim  Tue Jul 10 11:29:44 2012\nContent-Type: {kind}; charset={label}\nContent-Transfer-Encoding: base64\n"
    return mail.parse(head.encode() + headers + b"\n\n" + base64.encodebytes(body), charset)


def encoded_word(data, label):
    return f"=?{label}?B?{base64.b64encode(data).decode()}?=".encode()


def may_be_utf_8(data):
    return "\ufffd" not in codecs.getincrementaldecoder("utf-8")("replace").decode(data)


@cache
def repertoire(codec):
    characters = []
    for character in filter(str.isprintable, map(chr, range(0x21, 0xFFFD))):
        with suppress(UnicodeError):
            if character.encode(codec).decode(codec) == character:
                characters.append(character)
    return characters


@pytest.mark.full
@pytest.mark.parametrize(("label", "codec"), LABELS.items())
@settings(max_examples=30, deadline=None)
@given(st.randoms(use_true_random=True), st.integers(1, 60))
def test_generated_text_comes_back_unchanged(label, codec, random, length):
    fillers = [filler.encode(codec, "ignore").decode(codec) for filler in ("", " ", " and ", "\xa0" * 24, "─" * 30)]
    words = ["".join(random.choices(repertoire(codec), k=random.randint(1, 6))) for _ in range(length)]
    text = random.choice(fillers).join(words)
    data = text.encode(codec)
    assume(codec == "UTF-8" or data.isascii() or not may_be_utf_8(data))
    message = parse(data, label, b"Subject: " + encoded_word(data, label))
    assert (message.text, message.subject) == (text, text)


@pytest.mark.parametrize("text", ["Grüße{}Jörg", "Cuota del año:{}20", "Ärger über Größe{}5 €"])
def test_no_break_spaces_are_no_evidence(text):
    text = text.format("\xa0" * 24)
    message = parse(text.encode("cp1252"), "ISO-8859-1")
    assert (message.text, message.problems) == (text, [])


@pytest.mark.parametrize(("text", "label"), [("치킨", "euc-kr"), ("홍창호", "ks_c_5601-1987"), ("联通", "gbk")])
def test_label_of_a_name_is_believed_even_if_its_bytes_resemble_unicode(text, label):
    assert parse(b"text", headers=b"Subject: " + encoded_word(text.encode(label), label)).subject == text
    disposition = f"Content-Disposition: attachment; filename*={label}''{quote(text, encoding=label)}.pdf"
    assert parse(b"text", headers=disposition.encode(), kind="application/pdf").files == [(f"{text}.pdf", b"text")]


@pytest.mark.parametrize("form", ["{}", "{}!\n\n-- \nSent from my phone"])
@pytest.mark.parametrize(
    ("text", "label"), [("체크", "euc-kr"), ("책", "euc-kr"), ("予測", "euc-jp"), ("未知模式", "gbk"), ("翻譯", "big5")]
)
def test_label_of_a_short_text_is_believed_even_if_its_bytes_are_valid_utf_8(text, label, form):
    message = parse(form.format(text).encode(label), label, b"Subject: " + text.encode(label))
    assert (message.text, message.subject) == (form.format(text), text)
    assert message.problems == [f"its label gives {text} and UTF-8 gives {text.encode(label).decode()}; it is read as {text}"]


@pytest.mark.parametrize("label", ["euc-kr", "gbk", "windows-1251"])
@pytest.mark.parametrize("text", ["안녕", "谢谢", "café", "£5", "20°", "Спасибо"])
def test_short_utf_8_text_overrules_a_wrong_label(text, label):
    assert parse(text.encode(), label).text == text


@pytest.mark.parametrize(("text", "label", "reading"), [("20째", "euc-kr", "20°"), ("Ні", "windows-1251", "\u0373")])
def test_short_text_that_no_rule_decides_is_named_in_the_report(text, label, reading):
    problems = parse(text.encode(label), label).problems
    assert problems == [f"its label gives {text.lstrip('20')} and UTF-8 gives {reading[-1]}; it is read as {reading[-1]}"]


@pytest.mark.parametrize(("text", "label"), [(KOREAN, "euc-kr"), ("Спасибо", "koi8-r"), ("café", "iso-8859-1"), ("é", "")])
def test_utf_8_text_that_is_long_or_has_a_default_label_is_not_in_doubt(text, label):
    assert parse(text.encode(), label).problems == []


@pytest.mark.parametrize(("label", "codec"), [("unicode", "utf-16-le"), ("unicode", "utf-16"), ("unicodeFFFE", "utf-16-be")])
def test_outlooks_labels_for_utf_16_are_known(label, codec):
    assert parse(KOREAN.encode(codec), label).text == KOREAN


@pytest.mark.parametrize(
    ("data", "label", "text"),
    [
        *(("똠방각하".encode("cp949"), label, "똠방각하") for label in ("euc-kr", "ks_c_5601-1987", "x-windows-949")),
        *((KOREAN.encode("iso2022_kr"), label, KOREAN) for label in ("ISO-2022-KR", "us-ascii", "")),
        (b"\x1b(I12\x1b(B", "ISO-2022-JP", "ｱｲ"),
        (b"\xad\xa1\xb6\xb6", "EUC-JP", "①橋"),
        (b"\x87\x40\xfb\xfc", "x-sjis", "①髙"),
        ("嘅".encode("big5hkscs"), "big5-hkscs", "嘅"),
        *(("你好€碁恒‧".encode("cp950"), label, "你好€碁恒‧") for label in ("big5", "cp950")),
        (b"5 \x80 Gru\xdf", "iso-8859-1", "5 € Gruß"),
    ],
)
def test_vendors_characters_are_read(data, label, text):
    message = parse(data, label, b"Subject: " + data + b"\nFrom: " + encoded_word(data, label or "unknown") + b" <a@x.org>")
    assert (message.text, message.subject, message.name, message.problems) == (text, text, text, [])


@pytest.mark.parametrize(
    ("text", "label", "bad"),
    [
        ("Grüße", "utf-8", b"\xff"),
        ("Grüße", "iso-8859-1", b"\x81"),
        ("만납니다", "euc-kr", b"\xff"),
        ("만납니다", "utf-8", b"\xff"),
        ("明日は雨", "euc-jp", b"\xff"),
        ("明日は雨", "iso-2022-jp", b"\x1b$B)0"),
    ],
)
def test_one_bad_character_costs_only_itself(text, label, bad):
    message = parse(text.encode(label) + bad + text.encode(label), label)
    assert message.text == f"{text}\ufffd{text}"


@pytest.mark.parametrize("label", ["", "us-ascii", "zlib", "idna", "unknown-8bit"])
def test_guess_is_noted_until_the_archives_charset_settles_it(label):
    data = "Schůzka je ve čtvrtek".encode("iso8859-2")
    assert parse(data, label).charset_samples == {"cp1250 (guessed)": "Schůzka čtvrtek"}
    assert parse(data, label, charset="latin2").charset_samples == {"iso8859-2 (--charset)": "Schůzka čtvrtek"}


def test_archives_charset_overrules_neither_a_label_nor_utf_8():
    assert parse("Привет".encode("koi8-r"), "koi8-r", charset="latin2").text == "Привет"
    assert parse("año".encode(), charset="latin2").text == "año"
    assert "\ufffd" in parse(KOREAN.encode("cp949"), charset="utf-8").charset_samples["utf-8 (--charset)"]


@pytest.mark.parametrize(("label", "codec"), [("iso-8859-1", "cp1252"), ("utf-8", "utf-8")])
@pytest.mark.parametrize("text", [KOREAN, "똠방각하 모임 안내"])
def test_default_label_is_noted_and_can_be_overruled(text, label, codec):
    assert list(parse(text.encode("cp949"), label).charset_samples) == [f"{codec} (labelled)"]
    overruled = parse(text.encode("cp949"), label, charset="euc-kr")
    assert (overruled.text, list(overruled.charset_samples)) == (text, ["cp949 (--charset)"])


@pytest.mark.parametrize("codec", ["euc-jp", "cp932", "utf-8"])
def test_raw_subject_may_differ_from_the_text(codec):
    assert parse(b"text", "ISO-2022-JP", "Subject: 明日は雨です。".encode(codec)).subject == "明日は雨です。"


def test_default_label_of_an_ascii_text_says_nothing_about_raw_headers():
    assert parse(b"hello", "iso-8859-1", "Subject: 김철수".encode("cp949")).subject == "김철수"
    assert parse(b"hello", "iso-8859-1", "Subject: Jiří".encode("latin2"), charset="latin2").subject == "Jiří"


def test_one_bad_character_costs_only_itself_under_a_wrong_label():
    assert parse(KOREAN.encode() + b"\xea", "euc-kr").text == f"{KOREAN}\ufffd"


def test_html_may_name_its_own_charset():
    message = parse("<meta charset=iso-8859-2>čaj".encode("latin2"), kind="text/html")
    assert (message.text, message.problems) == ("čaj", [])


@pytest.mark.parametrize("label", ["UTF-16LE", "utf-7", "koi8-r"])
def test_attachments_charset_affects_no_header(label):
    raw = f"""From kim  Tue Jul 10 11:29:44 2012\nFrom: Bob Hill <b@x.org>\nSubject: {KOREAN}
Content-Type: multipart/mixed; boundary=A\n\n--A\nContent-Type: text/plain; charset={label}; name=a+rota.txt\n\nab
--A\nContent-Disposition: attachment; filename*=euc-kr''{quote("똠", encoding="cp949")}.txt\n\nab\n--A\n\ntext\n--A--"""
    message = mail.parse(raw.encode("cp949"))
    assert (message.name, message.subject) == ("Bob Hill", KOREAN)
    assert [name for name, _ in message.files] == ["a+rota.txt", "똠.txt"]


def test_ascii_headers_stay_beside_a_text_in_utf_16():
    assert parse("Hi".encode("utf-16-le"), "utf-16le", b"Subject: Rota").subject == "Rota"


@pytest.mark.parametrize("label", ["utf-8", "iso-8859-1"])
def test_quoted_escape_sequence_does_not_overrule_a_label_that_fits(label):
    text = "Jörg got this: \x1b$BL@F|$O1+$G$9!#\x1b(B"
    assert parse(text.encode(label), label).text == text
