"""Loads the templates of the sample data from the text files in this directory. `{this|that}` stands for one of the two."""

import random
import re
from dataclasses import dataclass
from functools import cache
from pathlib import Path

DIRECTORY = Path(__file__).parent
# Matches `{this|that}` and an optional Korean particle, whose form depends on whether the chosen word ends with a consonant.
# 가 to 힣 are all Hangul syllables. The lookahead rejects a syllable that only looks like a particle, because more follow it.
_CHOICE = re.compile(r"\{(?P<words>[^{}]*)\}(?:(?P<particle>이|가|을|를|은|는|으로|로)(?![가-힣]))?")
# Maps each form of a particle to its pair of forms: after a consonant, and after a vowel.
_PARTICLES = {form: forms for forms in (("이", "가"), ("을", "를"), ("은", "는"), ("으로", "로")) for form in forms}
# Unicode orders Hangul syllables so that the index modulo 28 is the final consonant: 0 is none, and 8 is ㄹ (L).
_FINALS, _FINAL_L = 28, 8


@dataclass(frozen=True)
class Template:
    """The template of a post, or of a comment if `title` is empty. `kind` is a board's slug, or what a comment responds to."""

    kind: str
    language: str
    title: str
    text: str


def chosen(text: str, rng: random.Random) -> str:
    """Return the text with each `{this|that}` replaced by a random alternative."""

    def choose(match: re.Match[str]) -> str:
        word: str = rng.choice(match["words"].split("|"))
        return word + (_particle(word, match["particle"]) if match["particle"] else "")

    return _CHOICE.sub(choose, text)


def _particle(word: str, particle: str) -> str:
    """Return the form of the Korean particle that fits the word. After a word in another script it is unchanged."""
    if not "가" <= word[-1] <= "힣":
        return particle
    final = (ord(word[-1]) - ord("가")) % _FINALS
    after_consonant, after_vowel = _PARTICLES[particle]
    is_exception = final == _FINAL_L and after_vowel == "로"  # The particle 로 ("to") keeps its vowel form after the consonant L.
    return after_vowel if final == 0 or is_exception else after_consonant


def _lines(name: str) -> str:
    text = (DIRECTORY / name).read_text("utf-8")
    return "\n".join(line for line in text.splitlines() if not line.startswith("#"))


@cache
def names() -> tuple[str, ...]:
    return tuple(_lines("names.txt").split())


@cache
def posts() -> tuple[Template, ...]:
    templates = []
    for block in _lines("posts.txt").strip().split("\n\n"):
        head, text = block.split("\n", 1)
        kind, language, title = head.split(" ", 2)
        templates.append(Template(kind, language, title, text))
    return tuple(templates)


@cache
def comments() -> tuple[Template, ...]:
    lines = (line.split(" ", 2) for line in _lines("comments.txt").splitlines() if line.strip())
    return tuple(Template(kind, language, "", text) for kind, language, text in lines)
