"""Parsing of `@name` mentions (`board_rules.mentions`): Korean suffixes, other scripts, and text that only looks like one.

Korean attaches honorifics (님, 씨), titles (대리님, 회장님) and particles (은, 가, 에게) to a name without a space, so
"@민지님은" mentions 민지. But 민지수 is another name. `words_in` returns what follows each `@`, and `names_in` the names that
such a word may begin with, longest first.
"""

import unicodedata

import pytest
from board_rules.mentions import WORDS_MAX, names_in, words_in

PEOPLE = {"민지", "민지님", "철수", "jun", "jun_h", "kafka짱"}


def mentioned(text: str, people: set[str] = PEOPLE - {"민지님"}) -> list[str]:
    """Return the member that each mention means: the longest candidate name that is among `people`."""
    meant = ([name for name in names_in(word) if name in people] for word in words_in(text))
    return [names[0] for names in meant if names]


@pytest.mark.parametrize(
    "text",
    [
        *(
            f"@민지{end}"
            for end in ("", "님", " 님", "님은", "님께서도", "님안녕하세요", "씨", "야", "가", "에게는", "랑", "언니도")
        ),
        *(f"@민지{end}" for end in ("대리님", "ㅋㅋ", "!", ".", ", 봐요", "~", "🙂", "님.ok")),
        *("안녕하세요@민지님", "(@민지)", "**@민지**님", "_@민지_", ">_< @민지", "cc:@민지", "＠민지", "1. 하나\r\n2. @민지"),
        # The remaining mentions are near code or stray backticks, but outside of any code.
        *("`code` @민지 `more`", "`` ` `` @민지", "홀로 선 ` @민지", "` 여기\n\n@민지 `", "```\ncode\n```\n@민지", "~~~\n@민지"),
        *("    @민지 들여 쓴 문단", "(´∀`) @민지 (´∀`)", "https://example.com/a @민지", "```한 줄``` @민지"),
        *("I`m here @민지 it`s ok", "`95년 @민지 `96년", "(´・ω・`) @민지 (´・ω・`)"),
        unicodedata.normalize("NFD", "@민지님은"),
    ],
)
def test_a_korean_name_is_found_as_people_type_it(text: str) -> None:
    assert mentioned(text) == ["민지"]


@pytest.mark.parametrize(
    "text", ["@jun", "@JUN", "@Jun님", "@jun안녕", "＠ＪＵＮ", "@jun.", "@jun's", "_@jun_", "- 목록\n\n    @jun", "줄\n    @jun"]
)
def test_a_latin_name_is_found_in_any_case_and_width(text: str) -> None:
    assert mentioned(text) == ["jun"]


@pytest.mark.parametrize(
    "text",
    [
        *("@민지수", "@민", "@june", "@jun2", "@jun_x", "@ 민지", "민지", "@@민지", r"\@민지"),  # Other names.
        *("me@jun", "me@jun.com", "민지@jun.co.kr", "a_@jun", "user1@민지.한국", "react@jun"),  # Mail addresses.
        *("https://medium.com/@jun", "youtube.com/@민지", "[글](/u/@jun)"),
        *("`@민지`", "`` a ` @민지 ``", "`a\n@민지`", "```\n@민지\n```", "```java\n@jun", "````\n```\n@민지\n````"),  # Code.
        *("~~~\n@민지\n~~~", "> ```\n> @민지\n> ```", "- ```\n  @민지\n  ```", "코드:\n\n    @jun\n    class A {}"),
    ],
)
def test_similar_words_code_and_addresses_mention_nobody(text: str) -> None:
    assert mentioned(text) == []


def test_longest_matching_name_wins() -> None:
    assert mentioned("@민지님 @민지야 @jun_h님 @kafka짱은", PEOPLE) == ["민지님", "민지", "jun_h", "kafka짱"]


def test_names_may_follow_each_other_without_a_space() -> None:
    assert mentioned("@민지@jun@철수/@jun_h") == ["민지", "jun", "철수", "jun_h"]


@pytest.mark.ci
def test_number_of_examined_mentions_is_limited() -> None:
    words = words_in(" ".join(f"@same @word{number}" for number in range(1000)) + "@" + "가" * 60_000)
    assert len(words) == len(set(words)) == WORDS_MAX


def test_honorific_may_follow_a_name_but_a_single_other_syllable_may_not() -> None:
    for ending in (
        "회장님",
        "총무님께",
        "부회장님",
        "등반대장님",
        "이형",
        "이오빠",
        "이형님",
        "코치",
        "집사님은",
        "더러",
        "만큼은",
    ):
        assert mentioned(f"@민지{ending} 안녕") == ["민지"], ending
    assert mentioned("@민지수님 @민지수는 @민지수회장님") == []


def test_names_with_spaces_accents_and_punctuation_are_found() -> None:
    people = ["john smith", "john", "josé", "j.kim", "o'brien", "홍길동(총무)", "홍길동"]
    text = "@John Smith님, @John Smithers @JOSÉ. (@j.kim) @O’Brien's @홍길동(총무)께 @홍길동 @Joséphine"
    assert mentioned(text, set(people)) == people


def test_mention_in_a_quotation_is_ignored() -> None:
    assert mentioned("> @민지\n>> @jun\n- > @jun_h\n\n@철수 a > b") == ["철수"]
    assert mentioned("> @민지\n@jun\n\n>> @철수") == ["jun", "철수"]


def test_noun_with_a_verb_ending_is_not_a_mention() -> None:
    """사랑 is a name and the noun "love". With a verb ending it means "to love"; with a particle or a title it is the name."""
    assert mentioned("@사랑합니다 @사랑해요 @사랑했어 @사랑하는 @사랑스러운", {"사랑"}) == []
    for ending in ("하고", "한테", "해설위원님"):
        assert mentioned(f"@사랑{ending}", {"사랑"}) == ["사랑"]


@pytest.mark.parametrize(
    ("text", "meant"),
    [
        ("@Иван, @ОЛЬГА@Иван!", ["иван", "ольга", "иван"]),
        ("@Иванов @王伟明 @さくらこさん @राम @रमा @علی\u200cرضا", []),
        ("иван@jun.com 王@jun.com почта@Иван.рф", []),
        ("请@王伟你好。@さくらさん、@さくらへ @junさん @王伟님", ["王伟", "さくら", "さくら", "jun", "王伟"]),
        ("@रम। @علی، @สมชายครับ", ["रम", "علی", "สมชาย"]),
        ("@junㅋㅋ @jun²", ["jun"]),
    ],
)
def test_end_of_a_name_is_recognized_in_other_scripts(text: str, meant: list[str]) -> None:
    members = {"иван", "ольга", "王伟", "さくら", "jun", "रम", "علی", "สมชาย"}
    found = [name for word in words_in(text) for name in names_in(word) if name in members]
    assert sorted(set(found)) == sorted(set(meant))
