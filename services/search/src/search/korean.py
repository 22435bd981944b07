"""Korean rules for search: particles (grammatical suffixes of nouns), and when a short word may match across a space."""

import re
from collections.abc import Iterator, Sequence

# Particles of place, origin or company may be followed by a second particle, as in 서울에서는.
PARTICLE = (
    "(?:에게서|한테서|에게|한테|께서|께|에서|에|으로|(?<!으)로|부터|까지|처럼|보다|마다|이랑|랑|하고|와|과)(?:부터|[는은도만의])?"
    "|이라고|라고|이란|이나|조차|마저|밖에|[은는이가을를의도만]"
)
# Words of up to this many syllables often appear by chance across a space, as 산불 does in 생산 불가.
SHORT_MAX = 3
_MONOSYLLABLE = re.compile(f"[가-힣](?:{PARTICLE})?")
# Unicode has each syllable without a final consonant, and then with each of the 27.
_FINALS = 28


def is_monosyllable(word: str) -> bool:
    """Whether the word is one syllable, alone or with a particle that fits it: 책 and 책과, but not 사과."""
    if not _MONOSYLLABLE.fullmatch(word):
        return False
    has_final = (ord(word[0]) - ord("가")) % _FINALS > 0
    return len(word) == 1 or word[1] not in ("가는를와랑라" if has_final else "이은을과으")


def short_words(words: Sequence[str]) -> Iterator[str]:
    """Yield the strings of up to SHORT_MAX syllables that find these consecutive words.

    One that spans a space must begin where a word begins. Two syllables must both be words, or 이사 would find 이 사진.
    """
    joined, start = "".join(words), 0
    yield from joined
    for word, following in zip(words, [*words[1:], ""], strict=True):
        yield from map(str.__add__, word, word[1:])
        if len(word) == 1 and is_monosyllable(following):
            yield word + following[0]
        if start + SHORT_MAX <= len(joined):
            yield joined[start : start + SHORT_MAX]
        for index in range(1, len(word) - SHORT_MAX + 1):
            yield word[index : index + SHORT_MAX]
        start += len(word)
