"""Tests that member lists are understood as spreadsheets and people save them."""

import io
import unicodedata
from typing import Any
from zipfile import ZIP_BZIP2, ZIP_DEFLATED, ZipFile

import pytest
from board_web.staff import member_list, spreadsheets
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


def test_western_lists() -> None:
    for name in ("José Müller", "Conceição Ángel", "Ángel Ñu", "Seán O’Brien"):  # The second and third are valid CP949 too.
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


@pytest.mark.full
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
    xls, russian = b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1" + bytes(100), "Ольга,o@example.org".encode("cp1251")
    with translation.override("en"):
        for content in (xls, ods.getvalue(), b"<html><table>", russian, KOREAN.encode() + b"\xff"):
            with pytest.raises(ValidationError, match=r"Save it as \.xlsx or CSV UTF-8"):
                spreadsheets.read(content)
        with pytest.raises(ValidationError, match="at most 5,000 rows"):
            spreadsheets.read(b"a\n" * 5001)
