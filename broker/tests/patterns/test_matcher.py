"""Tests of the regex engine for RE2 syntax: what matches, which patterns are rejected, and that matching takes linear time.

`Pattern.matches` is a generator that yields after each step of work, so that it does not block the event loop. `finish` runs it
to its end and returns the result. The non-ASCII texts are only examples of Unicode classes.
"""

import itertools
import random
import re

import pytest
from tinykraft.clock.slices import finish
from tinykraft.patterns import matcher
from tinykraft.patterns.matcher import Pattern
from tinykraft.patterns.syntax import PatternError


def matches(pattern: str, text: str) -> bool:
    return finish(Pattern(pattern).matches(text))


@pytest.mark.parametrize(
    ("pattern", "matching", "others"),
    [
        ("orders-.*", ["orders-", "orders-7"], ["order", "my-orders-7", "orders-\n"]),
        (r"\p{Latin}+\p{Common}", ["AZazé-", "a1"], ["a", "@-", "[-", "λ-"]),
        (r"[\p{Greek}\p{Hangul}]\P{Han}", ["λa", "한a"], ["aa", "λ漢"]),
        (r"\pC", ["\0"], ["\uffff"]),
        (r"(?i)\x{212A}", ["k", "K"], ["s"]),  # the Kelvin sign
        ("a{2}(?i)+", ["aaaa"], ["aaa"]),
        ("a|", ["a", ""], ["aa"]),
        ("(?s)a.", ["a\n"], ["a"]),
        ("(?i)ab(?-i)c", ["ABc"], ["abC"]),
        ("((?i)a)a(?i:[^b])", ["Aac"], ["aAc", "aaB"]),
        (r"(?P<first>\d{2,3})(?<second>\W)", ["12-", "123 "], ["1-", "1234-", "12a", "١٢-"]),  # the last has Arabic digits
        ("[]a-c-]+[^]]", ["]-bx"], ["d-", "a]"]),
        ("[[:upper:][:^ascii:]_]+", ["A_é"], ["a"]),
        (r"\pL\p{Nd}\PL\p{^Lu}\p{Any}", ["한1-a\n"], ["11-aa", "a1-Aa"]),  # 한 is a Korean letter
        (r"\x41\x{D55C}\101\0\t\.", ["A한A\0\t."], ["A한A\0\tx"]),  # 한 is U+D55C
        (r"\Qa.*\E+\Q(", ["a.**("], ["ab("]),
        ("a{,2}{x}a{01}", ["a{,2}{x}a{01}"], ["aa{x}a"]),
        ("^a$\n?", ["a"], ["a\n"]),
        ("(?m)^a$\n^b\\z", ["a\nb"], ["ab"]),
    ],
)
def test_a_pattern_matches_whole_texts(pattern: str, matching: list[str], others: list[str]) -> None:
    assert [text for text in matching + others if matches(pattern, text)] == matching


def random_pattern(rng: random.Random, depth: int) -> str:
    if depth == 0:
        return rng.choice(["a", "b", "-", ".", "[ab]", "[^a]", r"\w", r"\b", "^", "$", ""])
    left, right = random_pattern(rng, depth - 1), random_pattern(rng, rng.randrange(depth))
    repetition = rng.choice(["*", "+", "?", "*?", "{2}", "{0}", "{0,}", "{2,}", "{1,3}"])
    return rng.choice([left + right, f"{left}|{right}", f"({left}|{right})", f"(?:{left}){repetition}{right}"])


@pytest.mark.ci
def test_results_match_the_re_module_for_random_patterns(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(matcher, "REMEMBERED_MAX", 50)  # a tiny cache, so that it overflows
    rng = random.Random(1)
    texts = ["".join(letters) for length in range(5) for letters in itertools.product("ab-", repeat=length)]
    for _ in range(300):
        text = random_pattern(rng, 3)
        ours, reference = Pattern(text), re.compile(text)
        assert [candidate for candidate in texts if finish(ours.matches(candidate))] == list(
            filter(reference.fullmatch, texts)
        ), text


@pytest.mark.parametrize(
    ("pattern", "why"),
    [
        ("(a", "a ) is missing"),
        ("a)", "closes no group"),
        ("[a", "ends too early"),
        ("a\\", "ends too early"),
        ("*a", "nothing to repeat"),
        ("a*+", "nothing to repeat"),
        ("a{3,2}", "no count"),
        ("a{1001}", "no count"),
        ("a{1001,}", "no count"),
        ("[b-a]", "no range"),
        ("[[:vowel:]]", "no class"),
        (r"(a)\1", r"has no \1"),
        ("(?=a)", "no such group"),
        (r"\p{Klingon}", "no general category or script"),
        (r"\x{110000}", "no character"),
        ("(a{1000}){1000}", "more than 5000"),
        pytest.param("a" * 2001, "more than 2000", id="long"),
        pytest.param("(" * 101 + ")" * 101, "nested", id="deep"),
    ],
)
def test_invalid_pattern_is_rejected_with_the_reason(pattern: str, why: str) -> None:
    with pytest.raises(PatternError, match=re.escape(why)):
        Pattern(pattern)


@pytest.mark.parametrize(
    ("pattern", "text", "why"),
    [
        ("(?P<n>a)|(?<n>b)", "b", "two groups have the name n"),
        ("a{1,1234567890}", "a{1,1234567890}", "no count"),
        ("[[:a-z:]]", "b]", "no class"),
        ("{+", "{{", "nothing to repeat"),
    ],
)
def test_a_harmless_mistake_is_refused_only_if_strict(pattern: str, text: str, why: str) -> None:
    assert matches(pattern, text)
    with pytest.raises(PatternError, match=why):
        Pattern(pattern, is_strict=True)


def test_pattern_prone_to_backtracking_takes_a_linear_number_of_steps() -> None:
    steps = [sum(1 for _ in Pattern("(a+)+b").matches("a" * length)) for length in (20_000, 40_000)]  # counts the yields
    assert steps == [10, 20]
    assert not matches("(a+)+b", "a" * 20_000)


def test_large_character_class_yields_after_few_characters() -> None:
    text = "".join(map(chr, range(0x4E00, 0x4E00 + 40)))  # 40 different CJK characters
    assert sum(1 for _ in Pattern(f"[^{'a' * 1900}]*").matches(text)) >= len(text) // 2
