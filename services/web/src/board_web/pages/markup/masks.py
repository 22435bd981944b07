"""Punctuation that is no Markdown wherever it stands: in emoticons, paths and names from programs.

The parser gets noncharacters in its place, which Unicode keeps for such use within a program. Unlike a backslash, they can be
taken back everywhere, also in code.
"""

import re
import string

_MASKS = "".join(chr(0xFDD0 + index) for index in range(len(string.punctuation)))
_MASK, _UNMASK = str.maketrans(string.punctuation, _MASKS), str.maketrans(_MASKS, string.punctuation)
_ANY_MASK = re.compile(f"[{_MASKS}]")
_LITERAL = re.compile(
    r"""
      >(?= >? [^\s<>]{0,3} <(?![a-z]{3,6}:) | [ ](?:\S[ ]?)? <(?!\S) )  # >_< >ㅁ< > _ <
    | \*[ㄱ-ㅣoO0_.]\*(?!\*) | (?<=´.)` | (?<=´...)` | `(?=.´|...´)       # *ㅅ* (´∀`)
    | _\([^\s()가-힣A-Za-z][^()\n가-힣A-Za-z]{0,10}\)_                    # _(:3 」∠)_
    | \(\*[^\s()*가-힣A-Za-z0-9]{1,8}\*\)                                # (*≧▽≦*)
    | (?<=\w\.)__\w{1,60}__ | (?<!\w)__\w{1,60}__(?=\.[a-z]|\(\)|/)     # x.__len__ __about__.py __tests__/
    | (?<![A-Za-z0-9_]) __(?: init | main | name | file | all | doc | dict | class | str | repr | eq | hash | len | call | new
        | iter | next | enter | exit | [gs]et(?:item|attr) | slots | future | pycache | version | import | builtins | proto
        | del | tests | FILE | LINE | func | attribute )__              # other words are __bold__
    | (?<=\])\((?=[ ]{0,9}\))                                           # handlers[0]()
    | (?<=[\w!?~])!(?=\[)(?![^\]\n]{0,310}\]\(/pictures/)               # 축하![사진](…) is no image
    | \\{2,} | (?<=¯)\\ | \\(?=\*\.\w)                                  # \\server ¯\_(ツ)_/¯ logs\*.txt
    | (?<!\d)\\(?=[.)]) | \\(?![-*_~`\[\]#>|+!<.)])                     # \(^o^)/ escapes nothing that is a mark here
    """,
    re.VERBOSE,
)
_PATH = re.compile(r"\\[^\W_]|(?<![A-Za-z])[A-Za-z]:\\|[%.]\\[_.]|[가-힣]\\_|\\\*\.\w")
_WORD = re.compile(r"\S+")


def mask(text: str) -> str:
    """The text for the parser."""
    lines = _ANY_MASK.sub("\N{REPLACEMENT CHARACTER}", text).split("\n")
    text = "\n".join(_WORD.sub(_mask_path, line) if _PATH.search(line) else line for line in lines)
    return _LITERAL.sub(lambda found: found[0].translate(_MASK), text)


def _mask_path(word: re.Match[str]) -> str:
    """In a line with a path, which may have spaces, only a word that begins with an escape has any."""
    is_escaped = word[0].startswith("\\") and not _PATH.search(word[0])
    return word[0] if is_escaped else word[0].replace("\\", "\\".translate(_MASK))


def unmask(text: str) -> str:
    """What was typed."""
    return text.translate(_UNMASK) if _ANY_MASK.search(text) else text
