"""Finds the signs that a listed person is no current member: in a status, a remark, or the title above them.

A false alarm costs staff a tick, while a missed sign lets somebody into a private board. So a column of statuses has an allow
list, and all other text has a deny list. Patterns of headings match `headings.key_of`, and all others match `_words`.
"""

import re
from collections.abc import Collection
from enum import Enum, auto
from functools import lru_cache

from board_web.club.staff.lists import headings
from board_web.club.staff.lists.tables import Line

_STATUS_HEADING = re.compile(
    r"""
    (group | member | membership | account | user | subscription | subscriber | approval | current)? (status | standing)
    | (member | membership | account | subscription) state  # "State" alone is part of a postal address.
    | (회원 | 가입 | 활동 | 승인 | 계정 | 구독)? 상태
    """,
    re.VERBOSE,
)
# Below these headings, an empty cell means no.
_IS_CURRENT_HEADING = re.compile(
    r"""
    (is)? (active | current | approved | enabled) (member)?
    | (활동 | 승인 | 가입 | 회원 | 재적) (여부 | 유무)
    """,
    re.VERBOSE,
)
# Below these headings, and those that `_EXCLUDED` matches, anything but a no excludes the person.
_HAS_LEFT_HEADING = re.compile(
    r"""
    (date | year | has)? left (on | at | date)? | (leave | leaving | resignation) date | ban
    | unsubtime | cleantime  # Mailchimp.
    | nomail                 # Mailman 2.
    """,
    re.VERBOSE,
)
_CURRENT = re.compile(
    r"""
    ((sub | user) [ ] status [ ])?  # Groups.io.
    (active | current | normal | confirmed | approved | subscribed | enabled | paid | new | full | regular | life | honorary)
    ([ ] members?)?
    | members? | owner | manager | moderator | admin | staff | ok | yes | y | true | 1 | o | [○✓✔]
    | (정 | 준 | 일반 | 명예 | 평생 | 신입 | 신규 | 현 | 현재 | 활동)? [ ]? 회원 ([ ]? 명단)?
    | (정상 | 활동 | 활성 | 승인 | 가입 | 재적 | 구독) [ ]? (중 | 완료)? | 예 | 네
    """,
    re.VERBOSE,
)
_NO = re.compile("|no|n|n a|none|null|false|off|0|active|정상|아니오|아니요|없음|무|부")
_EXCLUDED = re.compile(
    r"""
    \b(
        banned | blocked | suspended | expelled | rejected | denied | declined | (ban | black | block) [ ]? list(ed)?
        | barred | kicked [ ] out | passed [ ] away | (has | have) [ ] (left | quit)
        | pending | awaiting | applicants? | wait(ing)? [ ]? list(ed)?
        | (un | not [ ]?) (confirmed | approved | subscribed | active | renewed)
        | resigned | lapsed | expired | cancell?ed | withdrawn | terminated | removed | deleted | deceased | died | leavers
        | inactive | deactivated | disabled | bounced | bouncing | cleaned | non [ ]? subscribed
        | (former | ex | past | old | previous | non | not [ ] a | no [ ] longer [ ] a) [ ]? members?
        | left [ ] (in | on | the | club | \d+) | do [ ] not [ ] (invite | contact | e?mail)
    )\b
    # These count only as the whole text, because they also occur in names and in harmless remarks.
    | ^(members [ ] (who [ ])?)? (former | ex | past | old | left | quit | waiting | hidden | archived?) [ \d]*$
    # Withdrawn, expelled, dormant, blocked, not approved, unsubscribed, deceased.
    | 탈퇴 | 탈회 | 퇴회 | 강퇴 | 휴면 | 휴회 | 차단 | 블랙리스트 | 미승인 | 비활[동성] | 수신[ ]?거부 | 사망 | 별세
    # Suspended, waiting, expelled, refused, expired. These count only as whole words, because of names such as 정지훈.
    | \b (활동 | 자격 | 이용 | 영구 | 승인 | 가입)? (정지 | 대기 | 제명 | 거절 | 보류 | 만료)
      (중 | 자 | 됨 | 회원 | 여부)? (명단)? \b
    | \b (전 | 구 | 비 | 옛 | 이전 | 과거) [ ]? 회원  # Former member.
    | ^가입 [ ]? 신청 (중 | 자)? $  # Has applied.
    """,
    re.VERBOSE,
)


class _Meaning(Enum):
    """What a heading says about the cells below it."""

    STATUS = auto()
    IS_CURRENT = auto()
    IS_MEMBER = auto()  # Such a column may also have names or grades, so only a plain no counts.
    HAS_LEFT = auto()


@lru_cache(256)  # It is needed for every cell.
def _meaning_of(heading: str) -> _Meaning | None:
    key = headings.key_of(heading)
    if _STATUS_HEADING.fullmatch(key):
        return _Meaning.STATUS
    if _IS_CURRENT_HEADING.fullmatch(key):
        return _Meaning.IS_CURRENT
    if _HAS_LEFT_HEADING.fullmatch(key) or excludes(heading):
        return _Meaning.HAS_LEFT
    if key in ("member", "ismember", "membership"):
        return _Meaning.IS_MEMBER
    return None


def is_status(text: str) -> bool:
    words = _words(text)
    return bool(_CURRENT.fullmatch(words) or _EXCLUDED.fullmatch(words))


def excludes(text: str) -> bool:
    """Return whether a cell, a title or a file's name speaks of people who are not current members."""
    remarks = re.findall(r"\(([^()]*)\)", text)
    return any(_EXCLUDED.search(_words(part)) for part in (text, *remarks))


def title_after(line: Line, title: str, *, is_person: bool) -> str:
    """Return the excluding title, such as "Former members", that applies below this line. `title` applies above it."""
    if "@" in line.text:
        return title
    if len(line.cells) > 1:  # A title may have a remark beside it, such as a date.
        first_cell = line.cells[min(line.cells)]
        is_title = not is_person and excludes(first_cell.partition("(")[0])
        return first_cell if is_title else title
    text = line.text.partition("(")[0]  # "Bob Hill (resigned)" is about one person.
    if excludes(text):
        return line.text
    if _CURRENT.fullmatch(_words(text)):
        return line.text if excludes(line.text) else ""
    return title


def excluding_cell(line: Line, status_column: int | None, name_columns: Collection[int]) -> str:
    """Return the heading and text of the first cell that excludes this person, or "". `status_column` is staff's choice."""
    # A name may have such a word by chance, so any other cell is the better reason.
    for column in sorted(line.cells.keys() | line.heading.keys(), key=lambda column: (column in name_columns, column)):
        heading = line.heading.get(column, "")
        text = line.cell(column)
        if status_column is None:
            has_other_status = _has_other_status(heading, text)
        else:
            has_other_status = column == status_column and not _is_current(text)
        if has_other_status or _has_left(heading, text):
            shown = text or "-"
            return f"{heading}: {shown}" if heading else shown
    return ""


def _has_other_status(heading: str, text: str) -> bool:
    """Return whether the heading announces a status, and this one is not on the allow list."""
    meaning = _meaning_of(heading)
    if meaning is _Meaning.IS_CURRENT or (text and meaning is _Meaning.STATUS):
        return not _is_current(text)
    if meaning is _Meaning.IS_MEMBER:
        return _words(text) in ("no", "n", "false")
    return False


def _has_left(heading: str, text: str) -> bool:
    """Return whether a cell is on the deny list, or says yes to a heading such as "Banned"."""
    if not text:
        return False
    if excludes(text):
        return True
    if _meaning_of(heading) is _Meaning.HAS_LEFT:
        is_korean_no = text.lower() == "x" and re.search("[가-힣]", heading)  # In an English list, an X is a tick.
        return not (is_korean_no or _NO.fullmatch(_words(text)))
    return False


def _is_current(status: str) -> bool:
    return _CURRENT.fullmatch(_words(status)) is not None


def _words(text: str) -> str:
    """Return a text in lower case, without e-mail addresses, and with one space in place of punctuation."""
    without_addresses = " ".join(word for word in text.lower().split() if "@" not in word)
    return re.sub(r"[-_.,:;!/()\[\] ]+", " ", without_addresses).strip()
