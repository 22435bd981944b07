"""Hides punctuation from Markdown parsers where it is meant literally: in emoticons, file paths and identifiers.

`mask` replaces it by Unicode noncharacters, and `unmask` restores it after parsing. Unlike backslash escapes, that also works
inside code. Pages, search and mentions share these rules.
"""

import re
import string

_MASKS = "".join(chr(0xFDD0 + index) for index in range(len(string.punctuation)))  # One for each ASCII punctuation character.
_MASK, _UNMASK = str.maketrans(string.punctuation, _MASKS), str.maketrans(_MASKS, string.punctuation)
_KEPT = "\uffff"  # Stands for the backslash of a real escape while the other rules run. `mask` restores it last.
_ANY_MASK = re.compile(f"[{_MASKS}{_KEPT}]")
_ESCAPE = r"\\([!-/:-@\[-`{-~])"  # A backslash before ASCII punctuation.
# The `[label` of a link to an uploaded file or picture. The board generates it with correct escapes, which must stay escapes.
_UPLOAD_LABEL = re.compile(r"(?<!\\)\[(?:[^][\\\n]|\\.){1,1000}+(?=\]\(/(?:files|pictures)/)")
# Punctuation that looks like Markdown but is not: emoticons, dunder names, file names, calls and backslashes. 가-힣 and ㄱ-ㅣ are
# Korean syllables and letters. Each line ends with examples.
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
    | (?<=[^\W_])_(?=\.[a-z]{2,4}(?![a-z]))                             # _최종_.hwp, a file name
    | (?<=\])\((?=[ ]{0,9}\))                                           # handlers[0]()
    | (?<=[\w!?~])!(?=\[)(?![^\]\n]{0,610}\]\(/pictures/)               # Congrats![photo](…) is no image
    | \\{2,} | (?<=¯)\\ | \\(?=\*\.\w)                                  # \\server ¯\_(ツ)_/¯ logs\*.txt
    | (?<!\d)\\(?=[.)]) | \\(?![-*_~`\[\]#>|+!<.)])                     # \(^o^)/ has no real escape
    """,
    re.VERBOSE,
)
# A backtick typed as an apostrophe, or (group `code`) a code span, which is matched so that its closing backtick is not masked.
_APOSTROPHE_OR_CODE = re.compile(
    r"""
      (?<=[A-Za-z]) `(?=(?i:[sdmt]|re|ve|ll)(?![A-Za-z`]))                    # I`m
    | (?<!\\) `(?=[0-9]{2}(?![0-9]) | [^`'\n]{1,40}')                         # `95 (a year) and `title',
      (?!(?:[^`\n]|\n(?!\n))*+(?<!\s)`                                        # unless the next backtick can end code
         (?![0-9]{2} | (?<=[A-Za-z]`)(?i:[sdmt]|re|ve|ll)(?![A-Za-z`])))
    | (?P<code> (?P<run>`++) (?:[^\n]{1,2000}?(?<!`)(?P=run)(?!`))? )
    """,
    re.VERBOSE,
)
# Signs of a Windows path, in this order: \dir, C:\, %HOME%\_x or ..\.., a Korean folder before \_, and \*.txt.
_PATH = re.compile(r"\\[^\W_]|(?<![A-Za-z])[A-Za-z]:\\|[%.]\\[_.]|[가-힣]\\_|\\\*\.\w")
_WORD = re.compile(r"\S+")


def mask(text: str) -> str:
    """Return the text with its literal punctuation masked, ready for a Markdown parser."""
    text = _ANY_MASK.sub("\N{REPLACEMENT CHARACTER}", text)  # or `unmask` would turn typed noncharacters into punctuation
    lines = _UPLOAD_LABEL.sub(_keep_escapes, text).split("\n")
    text = "\n".join(_WORD.sub(_mask_path, line) if _PATH.search(line) else line for line in lines)
    text = _LITERAL.sub(lambda match: masked(match[0]), text)
    text = _APOSTROPHE_OR_CODE.sub(lambda match: match["code"] or masked(match[0]), text)  # code spans stay as they are
    return re.sub(f"{_KEPT}(.)", lambda match: "\\" + unmask(match[1]), text)  # restores the escapes of upload labels


def _keep_escapes(label: re.Match[str]) -> str:
    return re.sub(_ESCAPE, lambda match: _KEPT + masked(match[1]), label[0])


def masked(text: str) -> str:
    """Return the text with all of its ASCII punctuation masked."""
    return text.translate(_MASK)


def _mask_path(word: re.Match[str]) -> str:
    """Mask the backslashes of a word in a line that has a file path, unless the word begins with a Markdown escape."""
    is_escaped = word[0].startswith("\\") and not _PATH.search(word[0])
    return word[0] if is_escaped else word[0].replace("\\", masked("\\"))


def unmask(text: str) -> str:
    """Restore the punctuation that `mask` or `masked` has replaced."""
    return text.translate(_UNMASK) if _ANY_MASK.search(text) else text
