"""Korean rules for search: particles (grammatical suffixes of nouns), and when a short word may match across a space."""

import re
from collections.abc import Iterator, Sequence

# A regular expression. Particles such as "to", "from" and "with" (first line) may take a second one: 서울+에서+는, "in Seoul".
PARTICLE = (
    "(?:에게서|한테서|에게|한테|께서|께|에서|에|으로|(?<!으)로|부터|까지|처럼|보다|마다|이랑|랑|하고|와|과)(?:부터|[는은도만의])?"
    "|이라고|라고|이란|이나|조차|마저|밖에|[은는이가을를의도만]"
)
# Words of up to this many syllables often appear by chance across a space, as 산불 (wildfire) in 생산 불가 (cannot produce).
SHORT_MAX = 3
_MONOSYLLABLE = re.compile(f"[가-힣](?:{PARTICLE})?")
# Unicode orders syllables in blocks of 28: first without a final consonant, and then with each of the 27 final consonants.
_FINALS = 28


def is_monosyllable(word: str) -> bool:
    """Whether the word is one syllable, alone or with a particle: 책 (book) and 책과, but not 사과 (apple)."""
    if not _MONOSYLLABLE.fullmatch(word):
        return False
    has_final = (ord(word[0]) - ord("가")) % _FINALS > 0
    # A particle's form depends on whether the syllable has a final consonant. A wrong form means that it is no particle.
    wrong_forms = "가는를와랑라" if has_final else "이은을과으"
    return len(word) == 1 or word[1] not in wrong_forms


def short_words(words: Sequence[str]) -> Iterator[str]:
    """Yield the substrings of up to SHORT_MAX syllables under which a text with these consecutive words is indexed.

    A substring that spans a space must begin where a word begins. If it has two syllables, each must be a word by itself, or else
    a search for 이사 (moving house) would find 이 사진 (this photo).
    """
    joined, start = "".join(words), 0
    yield from joined  # Single syllables.
    for word, following in zip(words, [*words[1:], ""], strict=True):
        yield from map(str.__add__, word, word[1:])  # Pairs within a word.
        if len(word) == 1 and is_monosyllable(following):
            yield word + following[0]
        if start + SHORT_MAX <= len(joined):
            yield joined[start : start + SHORT_MAX]  # Three syllables from a word's start, across spaces.
        for index in range(1, len(word) - SHORT_MAX + 1):
            yield word[index : index + SHORT_MAX]  # Three syllables further inside a word.
        start += len(word)
