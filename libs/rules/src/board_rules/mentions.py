"""Parses `@name` mentions, in the same way for the notification service and for the pages that link to members.

A text does not show where a name ends: names may contain spaces, and Korean attaches suffixes: `@민지님은` is the name 민지, the
honorific 님 and the particle 은. So `words_in` returns what follows each `@` (a "word"), `names_in` lists the names that a word
may begin with, and the caller takes the first that exists.
"""

import re
import unicodedata

from board_rules.prose import prose_of

NAME_MIN, NAME_MAX = 2, 20
MENTIONS_MAX = 10  # One text notifies at most this many members.
# The most mentions that are examined in one text. It exceeds MENTIONS_MAX, because many match no member (`@Override`).
WORDS_MAX = 50
WORD_MAX = 40  # The most characters that are read after an `@`.
# The Latin letters of European languages and Vietnamese, as the inside of a character class. NFKC changes none of them.
LATIN_LETTERS = "A-Za-zÀ-ÖØ-öø-ıĴ-ľŁ-ňŊ-žƠơƯưȘ-țẠ-ỹ"
# Middle dots, as in ジョン・スミス, Hebrew's hyphen, geresh and gershayim, and the dot between Tibetan syllables.
NAME_PUNCTUATION = "\u00b7\u30fb\u05be\u05f3\u05f4\u0f0b"

_JOINERS = "\u200c\u200d"  # The zero-width non-joiner and joiner.
# `\w` lacks the vowel signs and other marks of many scripts. These blocks have them; `_may_follow` checks the exact category.
_MARKS = f"\u0300-\u1dff\u2de0-\u2dff\u3099\u309a\ua660-\uabff\U00010a00-\U0001e94f{_JOINERS}"
# A letter or digit of any script. Single letters of Hangul (ㅋㅋ), superscripts and circled numbers end a name.
_LETTER = r"[^\W²³¹¼-¾\u1100-\u11ff\u2070-\u2bff\u3130-\u319f\u3200-\u33ff\uffa0-\uffdc]"
# Thai, Lao, Burmese, Khmer, kana and Han put no space behind a word.
_UNSPACED = re.compile("[\u0e00-\u0eff\u1000-\u109f\u1780-\u17ff\u3005\u3041-\u30ff\u3400-\u9fff\U00020000-\U000323af]")
_JAPANESE_OR_CHINESE_ENDING = re.compile("さん|さま|くん|ちゃん|[はがをにへともの様氏君殿]")  # Honorifics, particles.
_EUROPEAN = "\u0386-\u0556\u0561-\u0587"  # Greek, Cyrillic and Armenian.
_LATIN = f"{LATIN_LETTERS}0-9Ａ-Ｚａ-ｚ０-９"
WORD = f"[{_LATIN}가-힣_＿－-]"  # A Latin letter, a digit, a Hangul syllable, `_` or `-`.
# An `@` that can begin a mention: not after a European letter or a digit (an e-mail address, a version), nor after a backslash.
_AT = rf"(?<![{_LATIN}{_EUROPEAN}@＠\\])(?<![{_LATIN}][_+%-])[@＠]"
MENTION = re.compile(rf"{_AT}(?P<word>{WORD}++)(?P<host>\.[a-z]{{2}})?")  # `host` is the start of a domain suffix, such as .co.
# A letter, followed by letters, marks, the punctuation of names, and single spaces.
_PHRASE = rf"(?=[^\W\d_]){_LETTER}(?:{_LETTER}|[{_MARKS}{NAME_PUNCTUATION}.'’()＿－-]| (?={_LETTER}|\()){{1,{WORD_MAX - 1}}}"
# For the pages: an `@` and everything that could belong to a name and its suffix, regardless of what precedes it.
CANDIDATE = re.compile(f"[@＠]({_PHRASE})")
# A mention in running text. The lookahead skips e-mail addresses such as 민지@example.com, even if a member has that name.
_IN_PROSE = re.compile(rf"{_AT}(?!(?<=[^\W\x00-\x7f].)[A-Za-z0-9_-]++\.[a-z]{{2}})({_PHRASE})")
_JAMO = re.compile("[\u1100-\u11ff]+")  # Hangul in decomposed form.
# The first mention of `@ann@bob`. `words_in` adds a space after it, or the second `@` would look like an e-mail address.
_BEHIND_A_NAME = re.compile(
    rf"([@＠][A-Za-z{_EUROPEAN}](?:{_LETTER}|[＿－-]){{0,{NAME_MAX}}}+)(?=[@＠](?:{_LETTER}|[＿－-])++(?!\.[A-Za-z]))"
)
# Korean suffixes of a name: grammatical particles (to, from, and), titles (brother, senior), and ranks (teacher, manager).
_PARTICLES = (
    "(?:에게서|에게|한테서|한테|께서|께|에서|에|으로|로|부터|까지|처럼|보다|이랑|랑|이나|나|하고|이라고|라고|이라면|라면|은|는|이|가|을|를"
    "|의|와|과|도|만|아|야|요|밖에|조차|마저|같이|입니다|이에요|이예요|예요|이죠|죠|인데|인가요|여|뿐|든|께선|한텐|에겐|네|이다)"
)
_TITLES = "(?:형|형아|오빠|언니|누나|선배|후배|쌤|샘|군|양|옹|들)"
_RANKS = (
    "(?:[부총전]?(?:선생|선배|형|누|교수|박사|작가|기자|회원|사원|주임|대리|매니저|개발자|[과차부팀사실회대]장|이사|대표"
    "|총무|고문|프로|장로))"
)
# A whole suffix made of those three. Anything may follow the honorifics 님 and 씨, as in 민지님안녕하세요 ("Minji, hello").
_KNOWN_ENDING = re.compile(f"이?(?:{_RANKS}?님.*|씨.*|{_RANKS}?{_TITLES}{{0,2}}{_PARTICLES}{{0,3}}[_-]*)")
# These make a verb of the noun before them, so 사랑합니다 ("I love") does not address a member called 사랑 ("love").
_VERB_ENDING = re.compile("합[니시]|[했됐됩]|해[요서도야주줘]|하[다는게지며면니네세셨시겠자죠]|한다|드[려립렸]|스[럽러]")
_REST_OF_WORD = re.compile(f"{WORD}*")
_HANGUL = re.compile("[가-힣]")
_DOMAIN = re.compile(r"\.[a-z]{2}")


def fold(name: str) -> str:
    """Normalize a name for comparison. Phones type curly apostrophes, and İ casefolds to i and a combining dot."""
    return unicodedata.normalize("NFKC", name).casefold().replace("’", "'").replace("i\u0307", "i")


def words_in(text: str) -> list[str]:
    """Return what follows each `@` outside of code, quotations and addresses: folded, distinct, and at most WORDS_MAX."""
    if "@" not in text and "＠" not in text:
        return []
    # Imported texts are not normalized. Only Hangul is composed, because NFC is quadratic on stacked combining marks.
    prose = _JAMO.sub(lambda match: unicodedata.normalize("NFC", match[0]), prose_of(text))
    words: dict[str, None] = {}
    for match in _IN_PROSE.finditer(_BEHIND_A_NAME.sub(r"\1 ", prose)):
        words[fold(match[1])[:WORD_MAX]] = None
        if len(words) == WORDS_MAX:
            break
    return list(words)


def names_in(word: str) -> list[str]:
    """Return the names that a word from `words_in` may mean, longest first: 민지님 is that name, or 민지 with an honorific."""
    lengths = range(min(len(word), NAME_MAX), NAME_MIN - 1, -1)
    return [word[:end] for end in lengths if _may_follow(word[:end], word[end:])]


def _may_follow(name: str, rest: str) -> bool:
    """Whether a mention can end after `name`, because `rest` is a separator or a suffix, and not more of a longer name."""
    splits_a_letter = bool(rest) and (rest[0] in _JOINERS or unicodedata.category(rest[0]).startswith("M"))
    if splits_a_letter or name[-1] in " (" or (name.isascii() and _DOMAIN.match(rest)):  # as in "@ann (" and "@example.com"
        return False
    if name[-1] != ")" and re.match(_LETTER, rest) and not re.match(WORD, rest):
        return _may_follow_in_another_script(name, rest)
    ending = match[0] if (match := _REST_OF_WORD.match(rest)) else ""
    if name[-1] == ")" or _KNOWN_ENDING.fullmatch(ending):  # Anything may follow "Ann (HR)". An empty ending matches too.
        return True
    if not _HANGUL.match(ending):  # More Latin letters or digits make a longer name: @anna is not ann.
        return False
    if not _HANGUL.match(name[-1]):  # Hangul after a name in another script is a suffix or the next word.
        return True
    # Two or more unknown syllables count as a title, unless they make a verb. A single one, alone or before a known suffix,
    # makes another name: 민지수님 is Minjisu, and never 민지 (Minji). The argument 1 skips the ending's first syllable.
    return not _VERB_ENDING.match(ending) and bool(_HANGUL.match(ending, 1)) and not _KNOWN_ENDING.fullmatch(ending, 1)


def _may_follow_in_another_script(name: str, rest: str) -> bool:
    """Whether a name can end before `rest`, which begins with a letter that is neither Latin nor Hangul."""
    if not _UNSPACED.match(rest):
        # A script with spaces continues the name (Иванов, Ivanov, is not Иван, Ivan), unless the name is in an Asian script.
        return bool(_HANGUL.match(name[-1]) or _UNSPACED.match(name[-1]))
    if not _UNSPACED.match(name[-1]) or _JAPANESE_OR_CHINESE_ENDING.match(rest):  # The script changes, or a suffix follows.
        return True
    # As in Korean, two characters are the next word, and a single one makes another name: 王伟明 is never 王伟.
    return bool(_UNSPACED.match(rest, 1)) and not _JAPANESE_OR_CHINESE_ENDING.match(rest, 1)
