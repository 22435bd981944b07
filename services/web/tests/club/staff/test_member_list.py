"""Tests that member lists are understood as spreadsheets and people save them."""

import io
import unicodedata
from typing import Any
from zipfile import ZIP_BZIP2, ZIP_DEFLATED, ZipFile

import pytest
from board_web.accounts import listed_names
from board_web.club.staff import list_preview, member_list, spreadsheets
from board_web.club.staff.lists import headings, workbooks
from django.core.exceptions import ValidationError
from django.utils import translation

MINJI, JUN = ("김민지", "minji@example.org"), ("박준", "jun@example.org")
KOREAN = "이름,이메일\n김민지,minji@example.org\n박준,jun@example.org\n"


def rows_of(content: bytes | str) -> list[member_list.Row]:
    with translation.override("en"):
        return list(member_list.understand(spreadsheets.read(content.encode() if isinstance(content, str) else content)))


def people_of(content: bytes | str) -> list[tuple[str, str]]:
    return [(row.name, row.email) for row in rows_of(content) if not row.problem]


def workbook(**sheets: list[list[Any]]) -> bytes:
    import openpyxl

    book = openpyxl.Workbook()
    for title, rows in sheets.items():
        sheet = book.create_sheet(title)
        sheet.sheet_state = "hidden" if title == "hidden" else "visible"
        for row in rows:
            sheet.append(row)
    book.save(file := io.BytesIO())
    return file.getvalue()


def edited(content: bytes, old: bytes, new: bytes, compression: int = ZIP_DEFLATED) -> bytes:
    with ZipFile(io.BytesIO(content)) as source, ZipFile(file := io.BytesIO(), "w", compression) as target:
        assert any(old in source.read(name) for name in source.namelist())
        for name in source.namelist():
            target.writestr(name, source.read(name).replace(old, new))
    return file.getvalue()


def test_korean_lists() -> None:
    for content in (
        *(KOREAN.encode(encoding) for encoding in ("utf-8", "utf-8-sig", "cp949")),
        KOREAN.replace(",", "\t").replace("\n", "\r\n").encode("utf-16"),
        *(KOREAN.replace(",", separator) for separator in (";", "|", ":", ", ")),
        KOREAN.replace("\n", "\r"),
        "sep=#\r\n" + KOREAN.replace(",", "#"),
        unicodedata.normalize("NFD", KOREAN),
        KOREAN + KOREAN.splitlines()[0],
        "이메일 명단, 2026\n문의: chair@example.org\n\n"
        ";번호;등급;성 명;E-mail 주소\n;1;회원;김민지;minji@example.org\n;;;;\n;2;총무;박준;jun@example.org",
        "이메일 수신,성,이름(한글),메일주소\n예,김,민지,minji@example.org\n예,박,준,jun@example.org",
        "산악회 명단\n1,정회원,minji@example.org,김민지\n2,정회원,jun@example.org,박준\n3,정회원,,\n4,정회원,,",
        '"김민지" <minji@example.org>\n박준 <mailto:jun@example.org>',
        "김민지 minji@example.org\n박준(jun@example.org)",
        "이름,메일\n　김민지\u200b ,ｍｉｎｊｉ＠ｅｘａｍｐｌｅ．ｏｒｇ\n박준\xa0, mailto:jun @ EXAMPLE.org?subject=hi",
    ):
        assert people_of(content) == [MINJI, JUN], content


def test_a_bad_byte_does_not_garble_a_list_with_a_byte_order_mark() -> None:
    content = KOREAN.encode("utf-8-sig") + b"Jos\xe9,jose@example.org\n"
    assert people_of(content)[:2] == [MINJI, JUN]
    assert list_preview.build(content, "list.csv", {}).groups[0].warning


def test_no_encoding_is_offered_in_which_the_list_would_be_refused() -> None:
    preview = list_preview.build(KOREAN.encode("utf-16"), "list.csv", {"choice-encoding": "cp1252"})
    assert list(preview.groups[0].questions[0].options) == [""]
    assert [(row.name, row.email) for row in preview.rows] == [MINJI, JUN]


def test_western_lists() -> None:
    for name in ("José Müller", "Conceição Ángel", "Seán O’Brien"):  # The second is valid CP949 too.
        for header, cells in (("Full Name", name), ("First name;SURNAME", name.replace(" ", ";")), ("Wer", name)):
            assert people_of(f"{header};E-Mail\n{cells};a@example.org".encode("cp1252")) == [(name, "a@example.org")]
    assert people_of("Smith, Ann;o'neil@example.org\nLee, Bo;") == [("Smith, Ann", "o'neil@example.org"), ("Lee, Bo", "")]
    assert people_of("Ann\nBo") == [("Ann", ""), ("Bo", "")]
    assert people_of("a@example.org") == [("", "a@example.org")]


def test_each_row_that_is_not_understood_has_its_number_and_a_reason() -> None:
    rows = rows_of(
        'sep=,\nOur club\n\nName,Email,Note\nAnn,ann@example.org,"two\nlines"\nBo,-,@bo\nCy,cy at example.org\n'
        'Di,"a@example.org, b@example.org"\nEd,e d@example.org\nFay,Jr,fay@example.org\nTotal,\n'
    )
    assert [(row.place, row.problem[:10]) for row in rows] == [
        ("Row 1", "Not below "),
        ("Row 4", ""),
        ("Row 5", ""),
        *((f"Row {number}", "The e-mail") for number in (6, 7, 8, 9)),
        ("Row 10", "No name an"),
    ]


def test_a_row_can_have_several_people() -> None:
    for content in (
        "성명,이메일,성명,이메일\n김민지,minji@example.org,박준,jun@example.org",
        "번호,성명,이메일,,번호,성명,이메일\n1,김민지,minji@example.org,,3,,\n2,,,,4,박준,jun@example.org",
        "김민지 <minji@example.org>; 박준 <jun@example.org>;",
        '"김민지" <minji@example.org>, "박준" <jun@example.org>',
    ):
        assert [(row.name, row.email) for row in rows_of(content)] == [MINJI, JUN], content
    assert people_of("a@x.org, b@x.org\nc@x.org") == [("", "a@x.org"), ("", "b@x.org"), ("", "c@x.org")]


def test_an_address_that_is_not_used_is_named() -> None:
    for content, unused in (
        ("Ann,ann@x.org,Bob,bob@x.org", "bob@x.org"),
        ("Name,Email,Email\nAnn,ann@x.org,work@x.org", "work@x.org"),
        ("Name,Email,Note\nAnn,ann@x.org,ANN@x.org or bob@x.org", "bob@x.org"),
    ):
        assert [(row.email, row.unused) for row in rows_of(content)] == [("ann@x.org", unused)], content
    for content in ("a@x.org," * 101, "Ann;" + "a@x.org " * 60):
        with translation.override("en"), pytest.raises(ValidationError, match="Row 1 is too long"):
            rows_of(content)


def test_an_unclosed_quote_ends_with_its_line() -> None:
    for note in ("", '"new" member', '"two\nlines"', '"new'):
        content = f'이름,이메일,비고\n김민지,minji@example.org,"총무\n박준,jun@example.org,{note}\n이하나,,'
        assert people_of(content) == [MINJI, JUN, ("이하나", "")], note


def test_a_name_in_two_columns_needs_no_headings() -> None:
    assert people_of("Ann,Smith,a@x.org\nBo,van Dam,b@x.org") == [("Ann Smith", "a@x.org"), ("Bo van Dam", "b@x.org")]
    assert people_of("김,민지,minji@example.org\n박,준,jun@example.org") == [MINJI, JUN]
    assert [name for name, _ in people_of("김,민지,a@x.org\n김,준,b@x.org\n김,하나,c@x.org")] == ["김민지", "김준", "김하나"]
    assert people_of("여,김민지,총무,minji@example.org\n여,박준,회장,jun@example.org\n여,,,")[:2] == [MINJI, JUN]
    assert people_of("Ann Smith,Leeds,a@x.org\nBo Lee,York,b@x.org") == [("Ann Smith", "a@x.org"), ("Bo Lee", "b@x.org")]
    assert people_of("Ann,Member,a@x.org\nBo,Member,b@x.org") == [("Ann", "a@x.org"), ("Bo", "b@x.org")]


def test_an_exact_heading_wins() -> None:
    for content in (
        "Name,Parent email,Email\n김민지,other@x.org,minji@example.org",
        "Name (parent),Email (parent),Name,Email\nOther,other@x.org,김민지,minji@example.org",
        "이름,이메일 수신동의,추천인 이메일,이메일\n김민지,예,other@x.org,minji@example.org",
        "Name,Email,Contact name\n김민지,minji@example.org,Other",
        "Contact name,Contact email\n김민지,minji@example.org",
    ):
        assert people_of(content) == [MINJI], content
    (row,) = rows_of("Name,Parent email,Email\nAnn,other@x.org,")
    assert not row.email and "other@x.org" in row.name and row.problem


def test_each_table_has_its_own_headings() -> None:
    later = "\nFormer members\nFirst name,Last name,Email\nBo,Lee,bo@x.org"
    for first in ("Name,Email", "Name,Contact email", "Name,Where", "Ask chair@x.org\n닉네임,이메일"):
        assert people_of(f"{first}\n김민지,minji@example.org{later}") == [MINJI, ("Bo Lee", "bo@x.org")], first
    assert people_of("이름,등급,이메일\n이하나,회원,메일 없음\n박준,회원,jun@example.org") == [JUN]  # A role is no heading.


@pytest.mark.ci
def test_workbooks() -> None:
    members = [["명단"], [], [None, "이름", "이메일", "전화"], [None, *MINJI, 1012345678]]
    content = workbook(notes=[["Ask the chair"]], members=members, new=[list(JUN)], hidden=[["Gone", "gone@example.org"]])
    for variant in (content, edited(content, b'ref="A1:D4"', b'ref="A1"')):
        assert [(row.place, row.name, row.email) for row in rows_of(variant) if not row.problem] == [
            ("members, Row 4", *MINJI),
            ("new, Row 1", *JUN),
        ]
    for bad, message in (
        (content[:-100], "cannot be read"),
        (edited(content, b"<worksheet", b'<!DOCTYPE a [<!ENTITY b "c">]><worksheet'), "cannot be read"),
        (edited(content, b"<sheets>", b"<sheets>", ZIP_BZIP2), "cannot be read"),
        (edited(content, b"<sheets>", b"<sheets>" + b" " * spreadsheets.BYTES_MAX), "at most"),
    ):
        with translation.override("en"), pytest.raises(ValidationError, match=message):
            spreadsheets.read(bad)


def test_other_files_are_refused_with_the_fix() -> None:
    with ZipFile(ods := io.BytesIO(), "w") as archive:
        archive.writestr("content.xml", "<office/>")
    xls = b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1" + bytes(100)
    with translation.override("en"):
        for content in (xls, ods.getvalue(), b"<html><table>"):
            with pytest.raises(ValidationError, match=r"Save it as \.xlsx or CSV UTF-8"):
                spreadsheets.read(content)
        with pytest.raises(ValidationError, match="at most 5,000 rows"):
            spreadsheets.read(b"a\n" * 5001)


def preview_of(content: bytes | str, answers: dict[str, str] | None = None, name: str = "list.csv") -> list_preview.Preview:
    with translation.override("en"):
        return list_preview.build(content.encode() if isinstance(content, str) else content, name, answers or {})


def doubts_of(content: bytes | str, answers: dict[str, str] | None = None, name: str = "list.csv") -> dict[str, str]:
    return {row.name: row.doubt for row in preview_of(content, answers, name).rows if not row.problem}


def test_headings() -> None:
    for heading, kind in (
        ("Display Name", "full"),
        ("Given name(s)", "first"),
        ("E-mail Address (home)", "email"),
        ("E-mail 1 - Value", "email"),
        ("Primary Email", "email"),
        ("Email status", "vague"),
        ("Street name", None),
    ):
        assert headings.kind_of(heading) == kind, heading


def test_a_status_or_a_remark_unticks_a_person() -> None:
    for heading, current, other in (
        ("Group status", "member", "banned"),
        ("Group status", "owner", "pending"),
        ("Group status", "manager", "invited"),
        ("Email status", "", "bouncing"),
        ("Status", "sub_status_normal", "sub_status_banned"),
        ("User Status", "user_status_confirmed", "user_status_notconfirmed"),
        ("Status", "", "gesperrt"),
        ("Status (member or banned)", "member", "banned"),
        ("role", "member", "nonmember"),
        ("nomail", "off", "[B]"),
        ("UNSUB_TIME", "", "2026-01-02 10:00:00"),
        ("CLEAN_TIME", "", "2026-01-02 10:00:00"),
        ("Banned?", "no", "x"),
        ("Date left", "-", "2024"),
        ("Active", "TRUE", "FALSE"),
        ("Active", "yes", ""),
        ("State", "Ohio", "Suspended"),
        ("Notes", "former treasurer at 3 Old Road", "left in 2024"),
        ("Notes", "left-handed", "has left"),
        ("Notes", "away in May", "passed away"),
        ("Member?", "yes", "no"),
        ("구분", "정회원", "가입신청"),
        ("회원 상태", "활동 중", "승인대기"),
        ("등급", "정회원", "탈퇴회원"),
        ("탈퇴 여부", "X", "O"),
        ("비고", "대기업 근무. 정지훈 추천", "활동 정지"),
    ):
        content = f"Members of walk\nEmail address,Nickname,{heading}\npending@x.org,Ann,{current}\nm@x.org,Max,{other}"
        assert doubts_of(content) == {"Ann": "", "Max": f"The file says “{heading}: {other or '-'}”"}, content
    assert doubts_of("Ann,active,a@x.org\nMax,banned,m@x.org") == {"Ann": "", "Max": "The file says “banned”"}
    side_by_side = "Status,Name,Email,Status,Name,Email\nactive,Ann,a@x.org,banned,Max,m@x.org"
    assert doubts_of(side_by_side) == {"Ann": "", "Max": "The file says “Status: banned”"}


def test_the_reason_for_an_unticked_row_quotes_the_remark_rather_than_the_name() -> None:
    doubts = doubts_of("Name,Email,Remark\nLapsed Larry,l@x.org,resigned in May\nMax (banned),m@x.org,treasurer")
    assert list(doubts.values()) == ["The file says “Remark: resigned in May”", "The file says “Name: Max (banned)”"]


def test_a_title_unticks_the_people_below_it() -> None:
    for title in ("Former members", "Members (former)", "Ex-members", "Banned", "Waiting list", "탈퇴자 명단", "전 회원"):
        for heading in ("", "Name,Email\n", "Full name,E-mail\n"):
            doubts = doubts_of(f"Name,Email\nAnn,a@x.org\n{title}\n{heading}Max,m@x.org\nNew members\nBo,b@x.org")
            assert [doubts[name] for name in ("Ann", "Max", "Bo")] == ["", f"Listed under “{title}”", ""]
        assert doubts_of(f"{title}\nName,Email\nMax,m@x.org") == {"Max": f"Listed under “{title}”"}
    assert doubts_of("Max,m@x.org", name="unsubscribed_export.csv") == {"Max": "Listed under “unsubscribed_export”"}
    doubts = doubts_of("Name\nGil Old\nMax (resigned)\nAnn", name="old list.csv")
    assert [name for name, doubt in doubts.items() if doubt] == ["Max (resigned)"]


def test_a_title_may_have_a_remark_beside_it() -> None:
    doubts = doubts_of("Name,Email\nAnn,a@x.org\nFormer members,as of 2024\nMax,m@x.org")
    assert doubts == {"Ann": "", "Max": "Listed under “Former members”"}
    assert doubts_of("Grade,Name,Email\nbanned,Max,\ngold,Ann,a@x.org")["Ann"] == ""


def test_an_emergency_contact_beside_a_member_is_no_second_member() -> None:
    table = "Name,Email,Name,Email\nAnn,a@x.org,Eve,e@x.org"
    for above in ("Member,,Emergency contact,", ",,보호자,"):
        assert doubts_of(f"{above}\n{table}") == {"Ann": "The address may be somebody else’s"}
    assert doubts_of(f"Parents’ choir\n{table}") == {"Ann": "", "Eve": ""}


def test_the_export_of_a_board_is_read_back() -> None:
    rows = rows_of(
        "\ufeffName,Email,Status,Role,Joined\r\nFirst,,active,member,2026-01-02\r\nSum Lee,,active,staff,2026-01-02\r\n"
        "'=Ann,'+ann@x.org,active,member,2026-01-02T10:00:00Z\r\nMax,'-m@x.org,suspended,member,\r\n박준,,pending,member,\r\n"
    )
    assert [(row.name, row.email, row.problem + row.doubt) for row in rows] == [
        ("First", "", ""),
        ("Sum Lee", "", ""),
        ("=Ann", "+ann@x.org", ""),
        ("Max", "-m@x.org", "The file says “Status: suspended”"),
        ("박준", "", "The file says “Status: pending”"),
    ]


def test_staff_choose_between_unclear_address_columns() -> None:
    for heading in ("Emergency contact email,Name,Home email", "Email (work),Name,Email (home)", "Email,Name,Email", "A,Name,B"):
        content = f"{heading}\nother@x.org,Ann,ann@x.org"
        assert doubts_of(content) == {"Ann": "The address may be somebody else’s"} and preview_of(content).groups[1].warning
        (row,) = preview_of(content, {"choice-0-1-email": "2"}).rows
        assert (row.email, row.doubt) == ("ann@x.org", "")
    only_parent = "Name,Parent email\nAnn,mum@x.org"
    assert doubts_of(only_parent, {"choice-0-1-email": "nonsense"})["Ann"]
    (row,) = preview_of(only_parent, {"choice-0-1-email": "-1"}).rows
    assert (row.name, row.email, row.problem + row.doubt) == ("Ann", "", "")
    assert not preview_of("Name,Parent email,Email\nAnn,mum@x.org,ann@x.org").groups[1].is_open


def test_staff_choose_the_columns_of_names_and_statuses() -> None:
    content = "Ort,Nachname,Vorname,E-Mail,Dabei\nUlm,Lee,Ann,a@x.org,1\nKiel,Roe,Max,m@x.org,0"
    assert preview_of(content).groups[1].warning
    answers = {"choice-0-1-name": "2", "choice-0-1-surname": "1", "choice-0-1-status": "4"}
    assert doubts_of(content, answers) == {"Ann Lee": "", "Max Roe": "The file says “Dabei: 0”"}
    grades = "Name,Status\nAnn,Gold\nMax,banned"
    assert doubts_of(grades, {"choice-0-1-status": "-1"}) == {"Ann": "", "Max": "The file says “Status: banned”"}


def test_staff_choose_the_encoding_by_a_sample() -> None:
    for name, codec in (
        ("Jiří", "cp1250"),
        ("Ángel Ñu", "cp1252"),
        ("Müller", "mac-roman"),
        ("Ольга", "cp1251"),
        ("山田", "cp932"),
    ):
        content = f"Name,Email\r{name},a@x.org".encode(codec)
        group = preview_of(content).groups[0]
        assert "not in UTF-8" in group.warning and group.questions[0].options[codec].startswith(name)
        assert doubts_of(content, {"choice-encoding": codec}) == {name: ""}
    assert [group.title for group in preview_of(KOREAN).groups] == ["Encoding: UTF-8", "Columns (Row 1)"]
    assert preview_of(KOREAN.encode("cp949")).groups[0].title == "Encoding: CP949"
    assert not preview_of(KOREAN).groups[0].warning and preview_of(KOREAN.encode() + b"\xff,").groups[0].warning


@pytest.mark.ci
def test_hidden_and_struck_out_rows_are_unticked() -> None:
    import openpyxl
    from openpyxl.cell.rich_text import CellRichText, TextBlock
    from openpyxl.cell.text import InlineFont
    from openpyxl.styles import Font

    people = [[name, f"{name}@x.org", "0123"] for name in ("Ann", "Bo", "Cy", "Di", "Ed")]
    content = workbook(now=[["Name", "Email", "Phone"], *people], **{"Former members": [["Max", "m@x.org"]]})
    book = openpyxl.load_workbook(io.BytesIO(content))
    sheet = book["now"]
    sheet.row_dimensions[3].hidden = True
    for cell in ("C2", "A4", "B5"):
        sheet[cell].font = Font(strike=True)
    sheet["A6"] = CellRichText(TextBlock(InlineFont(strike=True), "Ed"))
    book.save(file := io.BytesIO())
    assert doubts_of(file.getvalue()) == {
        "Ann": "",
        "Bo": "Hidden or filtered out in the file",
        **dict.fromkeys(("Cy", "Di", "Ed"), "Struck out in the file"),
        "Max": "Listed under “Former members”",
    }


@pytest.mark.full
def test_formulas_escapes_and_formatted_empty_rows(monkeypatch: pytest.MonkeyPatch) -> None:
    content = workbook(now=[["Name", "Email"], ["Ann Lee_x000D_", "a@x.org_x000D_"], ["Bo", "=C3"]])
    ann = ("Ann Lee", "a@x.org")
    assert people_of(content) == [ann] and "formula has no stored result" in rows_of(content)[1].problem
    for style in (b's=""', b's="99"'):
        assert people_of(edited(content, b'<c r="A2"', b'<c r="A2" ' + style)) == [ann]
    empty_result = edited(content, b'<c r="B3"', b'<c r="B3" t="str"')
    assert people_of(empty_result) == [ann, ("Bo", "")]
    assert people_of(edited(empty_result, b"</f>", b"</f><v>b@x.org</v>")) == [ann, ("Bo", "b@x.org")]

    empty_row = '<row r="{0}">' + '<c r="A{0}" s="0" t="n"/>' * 26 + "</row>"
    empty_rows = "".join(map(empty_row.format, range(4, 11_004)))
    formatted = edited(content, b"</sheetData>", f"{empty_rows}</sheetData>".encode())
    assert people_of(formatted) == [ann]

    monkeypatch.setattr(workbooks, "UNPACKED_BYTES_MAX", 1 << 20)
    strict = edited(content, b"schemas.openxmlformats.org/officeDocument/2006", b"purl.oclc.org/ooxml/officeDocument")
    strict = edited(strict, b"schemas.openxmlformats.org/spreadsheetml/2006", b"purl.oclc.org/ooxml/spreadsheetml")
    for bad, message in ((formatted, "Unpacked"), (strict, "not as Strict")):
        with translation.override("en"), pytest.raises(ValidationError, match=message):
            spreadsheets.read(bad)


def test_a_workbook_of_countless_tiny_elements_is_refused_unparsed() -> None:
    wide_row = b"<row>" + b"<c/>" * 500_000 + b"</row></sheetData>"
    with translation.override("en"), pytest.raises(ValidationError, match="Unpacked"):
        spreadsheets.read(edited(workbook(now=[["Name"], ["Ann"]]), b"</sheetData>", wide_row))


def test_a_proposed_account_name_is_valid_or_empty() -> None:
    for listed, proposed in (
        ("Hill, Bob", "Bob Hill"),
        ("Hill, Bob, Jr.", "Bob Hill Jr."),
        ("Bob Hill, Jr.", "Bob Hill Jr."),
        ("Hill, Bob (chair)", "Bob Hill"),
        ('Robert "Bob" Hill', "Robert Hill"),
        ("김, 민지", "김민지"),
        ("김민지(총무)", "김민지(총무)"),
        ("Maria Fernanda de los Santos Oliveira Lima", "Maria Lima"),
        ("Admin", ""),
        ("", ""),
    ):
        assert listed_names.account_name(listed) == proposed


def test_korean_table_is_not_taken_for_chinese() -> None:
    content = "날짜,지점,평균기온(℃),최저기온(℃),최고기온(℃)\n" + "2026-01-01,108,1.5,-2.0,4.1\n" * 200
    assert spreadsheets.guess_text(content.encode("cp949")).text == content
