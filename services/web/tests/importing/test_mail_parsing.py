"""Mails are read as archives really have them, and their text is shown as it was typed, without addresses."""

import base64
import html
import re
import tracemalloc

import pytest
from board_web.importing import mail
from board_web.importing.message import Message, markdown_of, without_addresses
from board_web.markup import markdown
from hypothesis import given, settings
from hypothesis import strategies as st

SEPARATOR = b"From kim at example.org  Tue Jul 10 11:29:44 2012\n"
KOREAN = "똠방각하 모임 안내"  # EUC-KR lacks the first syllable, which CP949 has.


def parse(headers: str | bytes, body: bytes = b"text") -> Message:
    return mail.parse(SEPARATOR + (headers.encode() if isinstance(headers, str) else headers) + b"\n\n" + body)


@pytest.mark.parametrize(
    ("text", "encoding", "named"),
    [
        *((KOREAN, "cp949", named) for named in ("ks_c_5601-1987", "EUC-KR", "utf-8", "iso-8859-1", "unknown-8bit", "")),
        *((KOREAN, "utf-8", named) for named in ("euc-kr", "us-ascii", "iso-8859-1", "")),
        *(("Ärger über Größe, 5 €", "cp1252", named) for named in ("iso-8859-1", "utf-8", "")),
        ("Привет всем", "koi8-r", "koi8-r"),
    ],
)
def test_text_and_raw_headers_are_decoded_whatever_charset_is_named(text: str, encoding: str, named: str) -> None:
    raw = text.encode(encoding)
    message = parse(b"Subject: " + raw + f"\nContent-Type: text/plain; charset={named}".encode(), raw)
    assert (message.subject, message.text) == (text, text)


def test_encoded_words_may_split_a_character_or_be_damaged() -> None:
    raw = KOREAN.encode("cp949")
    words = "\n ".join(f"=?ks_c_5601-1987?B?{base64.b64encode(part).decode()}?=" for part in (raw[:3], raw[3:]))
    assert parse(f"Subject: Re: {words}").subject == f"Re: {KOREAN}"
    assert parse("Subject: =?utf-8?B?A?= x").subject == "=?utf-8?B?A?= x"
    assert parse("Content-Type: text/plain; charset=ISO-2022-JP", "こんにちは".encode("iso2022_jp")).text == "こんにちは"


@pytest.mark.parametrize(
    ("headers", "name", "address"),
    [
        ("From: Doe, Jane <Jane@Example.org>", "Doe, Jane", "jane@example.org"),
        ("From: dan at danny.cz (Dan =?ISO-8859-1?Q?Hor=E1k?=)", "Dan Horák", "dan@danny.cz"),
        ('From: "old@example.com" <jane@example.org>', "", "jane@example.org"),
        ("From: jane at example.org (jane at example.org)", "", "jane@example.org"),
        ("From: \"'Jane' via Hikers\" <hikers@googlegroups.com>\nX-Original-From: Jane <j@example.org>", "Jane", "j@example.org"),
        ("From: Jane via Hikers <l@example.org>\nCc: Bob <b@example.org>, Jane <j@example.org>", "Jane", "j@example.org"),
        ("From: Jane via Hikers <l@example.org>\nReply-To: Hikers <l@example.org>", "Jane", ""),
        ("From: Jane via Hikers <l@example.org>\nReply-To: bob@example.org", "Jane", ""),
        ("From: jane--- via Hikers <l@example.org>\nReply-To: jane@example.com", "jane---", "jane@example.com"),
        ("From: Jane via Hikers <l@example.org>\nReply-To: l@example.org, Jane <j@example.com>", "Jane", "j@example.com"),
        ('From: "Doe, J via Hikers" <l@example.org>\nCc: "Doe, J" <j@example.com>, b@example.org', "Doe, J", "j@example.com"),
        ("From: Jane via Hikers <l(a)example.org>\nCc: B <b(a)example.org>, Jane <j(a)example.com>", "Jane", "j@example.com"),
        ("From: Kim <kim(a)example.org>", "Kim", "kim@example.org"),
        ("From: kim(a)example.org (Kim)", "Kim", "kim@example.org"),
        *((f"From: kim.lee {word} example.org (Kim)", "Kim", "kim.lee@example.org") for word in ("en", "à", "＠", "на")),
        ("From: Jan van St.John <jan@example.org>", "Jan van St.John", "jan@example.org"),
        ("From: Jane <jane@müller.de>", "Jane", "jane@müller.de"),
        ("From: иван@пример.рф", "", "иван@пример.рф"),
        ('From: "Kim <old@example.com>" <kim@example.org>', "Kim", "kim@example.org"),
        ('From: "tom sue"@example.org', "", '"tom sue"@example.org'),
        *((f"From: tom{mark}sue@example.org", "", f"tom{mark}sue@example.org") for mark in "&!#$*/?^`{|}~"),
        ("From: tom&sue at example.org (Tom)", "Tom", "tom&sue@example.org"),
    ],
)
def test_sender(headers: str, name: str, address: str) -> None:
    message = parse(headers)
    assert (message.name, message.address) == (name, address)


@pytest.mark.parametrize("date", ["", "soon", "1 Jan 1970 00:00 +0000", "1 Jan 2099 00:00 +0000", "10 Jul 2012 20:29:44 +0900"])
def test_separator_has_the_time_if_the_date_is_wrong(date: str) -> None:
    assert parse(f"Date: {date}").time.timestamp() == 1341919784


def test_flowed_lines_are_joined_and_from_is_unescaped() -> None:
    body = b"one \ntwo\n>From here\n> a \n> b \n>> c\n-- \nKim"
    assert parse("Content-Type: text/plain; format=flowed", body).text == "one two\nFrom here\n> a b \n>> c\n-- \nKim"
    assert parse("Content-Type: text/plain; format=flowed; DelSp=Yes", b"wo \nrd").text == "word"


def test_html_becomes_text_with_its_lines_quotations_and_links() -> None:
    body = b"""<style>p {}</style><div>1 &lt; 2<br>see
      <a href="https://example.org/map">the map</a></div><li>bus<blockquote><div>old</div></blockquote><script>x</script>"""
    assert parse("Content-Type: text/html", body).text == "1 < 2\nsee the map (https://example.org/map)\n- bus\n\n> old"


def test_first_alternative_is_the_text_and_the_second_has_the_picture() -> None:
    body = b"""--A\n\nplain\n--A\nContent-Type: multipart/related; boundary=R\n\n--R\nContent-Type: text/html\n\n<b>rich</b>
--R\nContent-Type: image/png\nContent-Disposition: inline; filename*=utf-8''%EC%82%B0.png\n\nPNG\n--R--\n--A--"""
    message = parse("Content-Type: multipart/alternative; boundary=A", body)
    assert (message.text, message.files) == ("plain", [("산.png", b"PNG")])


@pytest.mark.parametrize(
    ("typed", "shown"),
    [
        ("On Monday, X <x.y+z@mail.example.org> wrote:", "On Monday, X <…@…> wrote:"),
        ("X <x at\n> example.org> wrote", "X <…@…> wrote"),
        ("메일은kim@example.com으로", "메일은…@…으로"),
        ("kim at example.org, kim (at) example.com, /kim%40example.org", "…@…, …@…, /…@…"),
        ("Mail me at kim.lee@example.org or me at kim.lee at example.org", "Mail me at …@… or me at …@…"),
        ("kim(a)example.org, jane@müller.de, иван@пример.рф, tom&sue@example.org", "…@…, …@…, …@…, …@…"),
        ("kim en example.org, *kim chez example.org*, <x bei example.org>", "…@…, *…@…*, <…@…>"),
        ("**a@example.org**, a@example.org+b@example.org", "**…@…**, …@…"),
        ("send an email to hikers+unsubscribe@googlegroups.com.", "send an email to …@…."),
        (
            "https://groups.google.com/d/msgid/hikers/CA%2Bb%3D_c%40mail.gmail.com?a",
            "https://groups.google.com/d/msgid/hikers/…@…?a",
        ),
        ("/u/kim%2540example.org/x /kim--at--example.org", "/u/…@…/x /…@…"),
        *((text, text) for text in ("https://example.org/@kim.lee", "if (i <n && a.size)", "(a) example.org")),
        ("look at example.org, @kim, 3@5", "look at example.org, @kim, 3@5"),
    ],
)
def test_addresses_are_removed(typed: str, shown: str) -> None:
    assert without_addresses(typed, {"kim@example.org", "kim.lee@example.org"}.__contains__) == shown


AROUND = st.lists(st.sampled_from([*" \n<>@./-+%&*\"'(가é1", " at ", "me", "a.bc", "a@b.cd", "%40", "x" * 300]), max_size=6).map(
    "".join
)


@pytest.mark.full
@settings(max_examples=300, deadline=None)
@given(AROUND, st.sampled_from(["kim.lee@example.org", "tom&sue@müller.de", "k@a.bc", "иван@пример.рф", "김@한글.kr"]), AROUND)
def test_no_address_survives_in_any_surroundings(before: str, address: str, after: str) -> None:
    assert address not in without_addresses(before + address + after, lambda _: False)


@pytest.mark.parametrize("headers", ["In-Reply-To: b@x.org\nReferences: a@x.org", "References: a@x.org b@x.org"])
def test_ids_need_no_brackets(headers: str) -> None:
    assert parse(headers).references == ["b@x.org", "a@x.org"]


def test_forwarded_mail_is_quoted_under_its_senders_name() -> None:
    body = b"--A\n\nSee this\n--A\nContent-Type: message/rfc822\n\nFrom: Jun <j@example.org>\nSubject: Bus\n\none\n\ntwo\n--A--"
    assert parse("Content-Type: multipart/mixed; boundary=A", body).text == "See this\n\nJun:\n> Bus\n> one\n> \n> two"


@pytest.mark.full
def test_parsing_takes_about_three_times_a_mails_size() -> None:
    data = bytes(range(256)) * 8000
    raw = SEPARATOR + b"Content-Type: application/pdf\nContent-Transfer-Encoding: base64\n\n" + base64.encodebytes(data)
    tracemalloc.start()
    try:
        message, peak = mail.parse(raw), tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert (message.files, message.problems) == ([("application.pdf", data)], []) and peak < 3.5 * len(raw)


@pytest.mark.parametrize(
    "typed",
    [
        "*a* **b** _c_ ~~d~~ `e` <b>f</b> &amp; [g](https://example.org) ![h](/x) <https://example.org>",
        "# one\n- two\n+ three\n1. four\n1. five\n---\nTitle\n=====\n```\ncode\n```\n[a]: /b",
        "a | b\n--|--\n1 | 2\n\n    if x_y == _z: return a * b",
        "C:\\dir\\*.txt *a* \\*b\\* ¯\\_(ツ)_/¯ `x`\n>_< 안녕~~ __init__ 했다._정말_",
    ],
)
def test_text_is_shown_as_typed(typed: str) -> None:
    shown = markdown.render(markdown_of(typed))
    assert set(re.findall(r"<(\w+)", shown)) <= {"p", "br", "a", "code"}
    assert html.unescape(re.sub("<[^>]*>", "", shown)).split() == typed.split()


def test_quotations_and_indentation_stay() -> None:
    assert markdown_of(">> a\n>b\n  c") == "> > a\n> b\n\xa0\xa0c"
