"""Mails are read as archives really have them, and their text is shown as it was typed, without addresses."""

import base64
import html
import re
import tracemalloc

import pytest
from board_web.club.importing import addresses, mail
from board_web.club.importing.message import Message, markdown_of, without_addresses
from board_web.shared.markup import markdown
from hypothesis import given, settings
from hypothesis import strategies as st

SEPARATOR = b"From kim at example.org  Tue Jul 10 11:29:44 2012\n"
KOREAN = "똠방각하 모임 안내"  # EUC-KR lacks the first syllable, which CP949 has.


def parse(headers: str | bytes, body: bytes = b"text") -> Message:
    return mail.parse(SEPARATOR + (headers.encode() if isinstance(headers, str) else headers) + b"\n\n" + body)


@pytest.mark.parametrize(
    ("text", "encoding", "named"),
    [
        *((KOREAN, "cp949", named) for named in ("ks_c_5601-1987", "EUC-KR", "unknown-8bit", "")),
        *((KOREAN, "utf-8", named) for named in ("euc-kr", "us-ascii", "iso-8859-1", "")),
        *(("Ärger über Größe, 5 €", "cp1252", named) for named in ("iso-8859-1", "")),
        ("Привет всем", "koi8-r", "koi8-r"),
        *(("Привет всем, встречаемся завтра в девять часов утра у вокзала.", encoding, "") for encoding in ("cp1251", "koi8-r")),
        ("大家好，我们明天早上九点在火车站集合，请带好自己的午饭和水。", "gbk", ""),
        ("สวัสดี", "cp874", "windows-874"),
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
        ("From: Jane via Hikers <l@example.org>\nTo: l@example.org\nReply-To: bob@example.org", "Jane", ""),
        ("From: a@x.org@mail, [pi]@[10]", "", "a@x.org"),
        ("From: Ann @ Club, <a@x.org.-com>", "Ann @ Club", "a@x.org"),
        ("From: walk at x.org (Jo Kay via Walking Club)", "Jo Kay", ""),
        ("From: walk at x.org (Jo Kay via Walk)", "Jo Kay", ""),
        *(
            (f"From: Amici della via Appia <amici@x.org>{more}", "Amici della via Appia", "amici@x.org")
            for more in ("", "\nTo: amici@x.org", "\nTo: walk@x.org\nList-Id: <walk.x.org>\nX-Original-Sender: amici@x.org")
        ),
        ("From: Amici della via Appia <appia@x.org>\nTo: walk@x.org", "Amici della via Appia", "appia@x.org"),
        ('From: "Bar (via Roma 3)" <info@x.org>', "Bar (via Roma 3)", "info@x.org"),
        ("From: jo @ending from ex@mple@org (Jo Kay)", "Jo Kay", ""),
        ("From: jo @end|ng |rom ex@mp|e@org (Kay, Jo (Club))", "Kay, Jo (Club)", ""),
        ("From: jo m@iii@g oii ex@mpie@org (jo m@iii@g oii ex@mpie@org)", "jo…", ""),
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
        ('From: "Ann Lee" (via walk Mailing List) <walk@x.org>\nX-Original-From: a@y.org', "Ann Lee", "a@y.org"),
        ('From: "Ann Lee" (via walk Mailing List) <walk@x.org>', "Ann Lee", ""),
        ('From: "Ann Lee" (a@y.org via walk Mailing List) <walk@x.org>', "Ann Lee", "a@y.org"),
        ('From: "walk Mailing List" (on behalf of Ann Lee) <walk@x.org>', "Ann Lee", ""),
        ("From: Ann (über walk) <walk@x.org>\nList-Id: <walk.x.org>\nX-Original-From: Ann <a@y.org>", "Ann", "a@y.org"),
        ("From: Ann (über walk) <walk@x.org>\nTo: walk@x.org\nX-Original-From: Ann <a@y.org>", "Ann", "a@y.org"),
        ('From: "Cara Moss cara@y.org [walk]" <walk@x.org>', "Cara Moss", "cara@y.org"),
        ('From: "cara@y.org [Walk]" <walk@yahoogroups.com>', "", "cara@y.org"),
        ('From: "Cara [chair]" <cara@y.org>', "Cara [chair]", "cara@y.org"),
        ('From: "Cara [chair]" <chair@y.org>', "Cara [chair]", "chair@y.org"),
        ('From: "Ann via groups.io" <a.lee=y.org@groups.io>', "Ann", "a.lee@y.org"),
        ('From: "Ann Via Lists.X.Org" <a=y.org@lists.x.org>', "Ann", "a@y.org"),
        ("From: Ann Via Lee <a@y.org.INVALID>", "Ann Via Lee", "a@y.org"),
        ("From: Ann <a=40y.org@dmarc.ietf.org>", "Ann", "a@y.org"),
        ("From: Jo Kay via Walk <walk@x.org>\nReply-To: jk@y.org", "Jo Kay", "jk@y.org"),
        ("From: Jo Kay via Walk <walk@x.org>\nReply-To: hiker@y.org\nX-Mailman-Version: 2.1", "Jo Kay", "hiker@y.org"),
        ("From: Jo Kay via Walk <walk@x.org>\nReply-To: b@y.org\nCc: c@y.org\nX-Mailman-Version: 2.1", "Jo Kay", ""),
        ("From: Jo Kay via Walk <walk@x.org>\nX-MailFrom: prvs=12ab=jo@y.org", "Jo Kay", "jo@y.org"),
        ("From: Jo Kay via Walk <walk@x.org>\nX-Original-From: walk@x.org", "Jo Kay", ""),
        ("From: Ann <walk@x.org>\nList-Post: <mailto:walk@x.org>", "Ann", ""),
        ("From: Ann <walk-owner@x.org>\nX-BeenThere: walk@x.org", "Ann", ""),
        ("From: Ann <walk@googlegroups.com>", "Ann", ""),
        ("From: Ann <a@y.org>\nList-Post: <mailto:walk@x.org>\nReply-To: Ann <b@y.org>", "Ann", "a@y.org"),
        ('From: "Ann \\"Boots\\"" <a@y.org>', 'Ann "Boots"', "a@y.org"),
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
    assert parse("Content-Type: text/html", body).text == "1 < 2\nsee [the map](https://example.org/map)\n- bus\n\n  > old"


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
        ("> To: pat.day at x.org\n> look at x.org", "> To: …@…\n> look at x.org"),
        ("> *Cc:* a at x.org; B\n> b en x.org\n> *Subject:* look at x.org", "> *Cc:* …@…; B\n> …@…\n> *Subject:* look at x.org"),
        ("To: a at x.org,\n b at\n x.org", "To: …@…,\n …@…"),
        ("> Pat <\n> pat at x.org> schrieb", "> Pat <\n> …@…> schrieb"),
        ("pat at x.org wrote:\npat@\n> x.org", "…@… wrote:\n…@…"),
        ("pat at x.org<mailto:pat at x.org>", "…@…<mailto:…@…>"),
        ("_pat_@x.org, <pat_ at x.org>, pat[at]x.org", "…@…, <…@…>, …@…"),
        ("https://x.org/?a=1&email=pat%40x.org&b=2 http://pat@x.org/", "https://x.org/?a=1&email=…@…&b=2 http://…@…/"),
        ("https://x.org/u/kim@example.org/a", "https://x.org/u/…@…/a"),
        ("https://a.safelinks.protection.outlook.com/?url=https%3A%2F%2Fx.org%2Fa&data=1%7Cp%40x.org&b=0.", "https://x.org/a."),
        *((url, url) for url in ("https://x.org/map@2x.png", "https://x.org/embed?src=c1%40group.calendar.google.com&a=1")),
        ("[pat@x.org](https://x.org/a@b.js)pat@x.org", "[…@…](https://x.org/a@b.js)…@…"),
    ],
)
def test_addresses_are_removed(typed: str, shown: str) -> None:
    is_author = {"kim@example.org", "kim.lee@example.org"}.__contains__
    assert without_addresses(typed, is_author) == shown
    assert without_addresses(markdown_of(typed), is_author) == markdown_of(shown)


def test_link_that_loses_an_address_is_noticed() -> None:
    link = "[calendar](https://x.org/embed?src=kim%40example.org)"
    assert addresses.breaks_a_link(link, {"kim@example.org"}.__contains__)
    assert not addresses.breaks_a_link(link, {"lee@example.org"}.__contains__)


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


def shown_html(message: Message) -> str:
    text = message.text if message.is_markdown else markdown_of(message.text)
    return re.sub(
        r'\n| (?:rel|tabindex)="[^"]*"|</?t(?:head|body)>', "", markdown.render(without_addresses(text, lambda _: False))
    )


@pytest.mark.parametrize(
    ("written", "shown"),
    [
        ("<div>We meet.</div><div>Bring\nboots.<br></div><div><br></div>Bye", "<p>We meet.<br>Bring boots.</p><p>Bye</p>"),
        ("<p class=MsoNormal>a<o:p></o:p><p class=MsoNormal>b<p class=MsoNormal>&nbsp;<p>c", "<p>a<br>b</p><p>c</p>"),
        ("<p>Bring:</p><ul><li>tents<li>ropes</ul>", "<p>Bring:</p><ul><li>tents</li><li>ropes</li></ul>"),
        ("<ol start=3><li>a</li><ul><li>b</ul><li>c</ol>", '<ol start="3"><li>a<ul><li>b</li></ul></li><li>c</li></ol>'),
        ("<ol reversed><li>a<li>b</ol>", '<ol start="2"><li>a</li><li value="1">b</li></ol>'),
        ("<ol type=a><li>bus</ol>", "<ul><li>a. bus</li></ul>"),
        ("on <s>Saturday </s>Sunday", "<p>on <s>Saturday</s> Sunday</p>"),
        ("<div style='text-decoration: line-through'><p>a<b>b</b><p>c</div>", "<p><s>ab</s></p><p><s>c</s></p>"),
        ("<style>span.s1 {text-decoration: line-through}</style><span class=s1>a</span>", "<p><s>a</s></p>"),
        ("x<strike>-5</strike>6", "<p>x\u200a<s>\u2060-5</s>6</p>"),
        ("<b>no</b> <i>dogs</i> x<i>yz</i> 10<sup>2</sup>", "<p><strong>no</strong> <em>dogs</em> xyz 10^2</p>"),
        ("# a *b* [c]<b>(/d)</b><br>1. &lt;e&gt;&#1;", "<p># a *b* [c](/d)<br>1. &lt;e&gt;</p>"),
        ("C:\\a <s>b~</s>", "<p>C:\\a <s>\u2060<code>b~</code>\u2060</s></p>"),
        ("<pre>a\n  *b*</pre>", "<p>a<br>&nbsp;&nbsp;*b*</p>"),
        ("<blockquote><br>a</blockquote>b", "<blockquote><p>a</p></blockquote><p>b</p>"),
        ("<table><tr><td>a<td><table><tr><td>b</table></table>", "<p>a</p><p>b</p>"),
        (
            "<table><tr><th rowspan=2>a|b<th>c<tr><td><p>d<p>e</table>",
            "<table><tr><th>a|b</th><th>c</th></tr><tr><td></td><td>d e</td></tr></table>",
        ),
        ("<a href='https://x.org/a b)'>[c</a>", '<p><a href="https://x.org/a%20b%29">[c</a></p>'),
        (
            "<img src=https://x.org/a@2x.png alt=map><img src=https://x.org width=1>",
            '<p><a href="https://x.org/a@2x.png">map</a></p>',
        ),
        ("<a href=tel:123>call</a><a href=javascript:x()>me</a>", "<p>call (tel:123) me</p>"),
        ("<a href=mailto:k@x.org>Kim</a> k_<b>l</b>@<a href=http://x.de>x.de</a>", "<p>Kim …@…</p>"),
    ],
)
def test_html_is_shown(written: str, shown: str) -> None:
    message = parse("Content-Type: text/html", written.encode())
    assert (shown_html(message), message.losses) == (shown, [])


@pytest.mark.parametrize(
    "written",
    [
        *(
            f"<div style='{css}'>Dues are <b>50</b></div><p>Dues are 30."
            for css in ("display:none", "DISPLAY : None !important; display: block", "visibility:hidden", "opacity:0.0")
        ),
        "<p style='max-height:0;overflow:hidden'>50<p style='height:0'>Dues are 30.",
        "<p style='font:0/0 a'><font color=red>50</font><b style=font-size:1em>60</b><p>Dues are 30.",
        "<p style='position:absolute;left:-9999px'>50</p><table><td style='max-width:0;overflow:hidden'>Dues are 30.",
        "<style>*.a>p {display:none}</style><div class=a><p>50<div style='height:0;padding:9%;overflow:hidden'><p>Dues are 30.",
        "<style>p {display:none} @media screen {.a {display:block}}</style><p>50<p class=a>Dues are 30.",
        "<label hidden>50</label><template>60</template>Dues are 30.",
        "<div style='font-size:0px'>50<p style='font: 12px serif'>Dues are 30.</div>",
        "<div style='visibility:hidden'>50<a href=https://x.org>a</a><p style='visibility:visible'>Dues are 30.</div>",
        "<style><!-- DIV.a .b, #c {display:none} --></style><div class=a><p class=b>50</div><p id=c>60<p class=b>Dues are 30.",
        "<style>.a {display:block} p {display:none} @media print {.a {display:none}}</style><p>50<p class=a>Dues are 30.",
        "<!--[if mso]><style>p {display:none}</style><![endif]--><p hidden>50<p>Dues are 30.",
    ],
)
def test_hidden_words_are_left_out_and_reported(written):
    message = parse("Content-Type: text/html", written.encode())
    assert (message.text, message.losses, message.problems) == ("Dues are 30.", [], ["words that its HTML hides are left out"])


@pytest.mark.parametrize("tracker", ["<table style=display:none><tr><td><img {}></table>", "<img style='height:1px' {}>"])
def test_tracking_picture_does_not_displace_the_plain_text(tracker):
    body = f"--A\n\nHello\n--A\nContent-Type: text/html\n\nHello{tracker.format('src=https://x.org/read')}\n--A--"
    message = parse("Content-Type: multipart/alternative; boundary=A", body.encode())
    assert (message.text, message.is_markdown, message.problems) == ("Hello", False, [])


def test_pictures_keep_their_places_and_a_missing_one_is_named() -> None:
    body = b"""--R\nContent-Type: text/html\n\n<img src="cid:a%40b" alt=hut><img src="data:image/gif;base64,R0lG"><img src=cid:c>
--R\nContent-Type: image/png\nContent-ID: <a@b>\n\nPNG\n--R--"""
    message = parse("Content-Type: multipart/related; boundary=R", body)
    assert message.text == "![hut](attachment:0) ![](attachment:1)"
    assert message.files == [("image.png", b"PNG"), ("image.gif", b"GIF")]
    assert message.losses == ["a picture is not in the archive"]


@pytest.mark.parametrize(
    ("plain", "rich", "text", "lost"),
    [
        ("Book here", "Book <a href=https://x.org>here</a>", "Book [here](https://x.org)", ""),
        ("here <https://x.org>", "<a href=https://x.org>here</a>", "here <https://x.org>", ""),
        ("Sat Sun https://x.org", "<s>Sat</s> Sun", "~~Sat~~ Sun\n\nhttps://x.org", ""),
        ("We go", "We do not go", "We do not go", ""),
        ("See HTML", "We meet on Sunday", "We meet on Sunday", "See HTML"),
        ("a b c d e f g h i", "<s>x</s>", "~~x~~\n\na b c d e f g h i", ""),
        (" ", "text", "text", ""),
    ],
)
def test_what_only_one_alternative_says_is_kept(plain: str, rich: str, text: str, lost: str) -> None:
    body = f"--A\n\n{plain}\n--A\nContent-Type: text/html\n\n{rich}\n--A--"
    message = parse("Content-Type: multipart/alternative; boundary=A", body.encode())
    assert (message.text, "".join(message.losses).partition(": ")[2]) == (text, lost)


@pytest.mark.parametrize(
    ("kind", "body", "loss"),
    [
        pytest.param("text/html", b"<div>" * 2000 + b"kept", "nested so deeply", id="deep"),
        pytest.param("text/html", b"kept" + b"<wbr>" * 20_001, "only the first", id="long"),
        ("text/html", b"kept<svg><text>hut</text></svg>", "a drawing"),
        ("text/html", b"kept<frame src=https://x.org>", "a frame"),
        ("multipart/mixed; boundary=A", b"--A\n\nkept", "damaged"),
    ],
)
def test_what_cannot_be_read_is_named(kind: str, body: bytes, loss: str) -> None:
    message = parse(f"Content-Type: {kind}", body)
    assert message.text == "kept" and loss in message.losses[0]


def test_forwarded_html_is_quoted_even_in_base64() -> None:
    inner = base64.b64encode(b"From: *Jun* <j@example.org>\nContent-Type: text/html\n\n<s>one</s>")
    message = parse("Content-Type: message/rfc822\nContent-Transfer-Encoding: base64", inner)
    assert shown_html(message) == "<p>*Jun*:</p><blockquote><p><s>one</s></p></blockquote>"


def test_calendar_without_a_name_gets_one_that_the_board_accepts() -> None:
    assert parse("Content-Type: text/calendar", b"BEGIN:VCALENDAR").files == [("calendar.ics", b"BEGIN:VCALENDAR")]


def test_url_beside_a_path_stays_a_link() -> None:
    assert 'href="https://x.org/a._b"' in markdown.render(markdown_of(r"C:\dir\*.txt https://x.org/a._b"))


@pytest.mark.parametrize(("kind", "line"), [("plain", b"[32;1m[INFO] a: b [c]: d\n"), ("html", b"[a] b: [c]<br>")])
def test_log_with_many_brackets_stays_within_the_renderers_budget(kind: str, line: bytes) -> None:
    assert shown_html(parse(f"Content-Type: text/{kind}", line * 200)).startswith("<p>[")
