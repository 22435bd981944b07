"""Released names that this package itself does not use. `_aliases` keeps them at their former paths."""

from board_web.importing.charsets import Decoder

CHUNK_BYTES = 64 << 10
LIKE_POINTS, COMMENT_POINTS = 3, 2  # The score is defined in `popular.scoring`.
PAGES_SEARCHED_MAX = 10
EVIDENCE_MIN = 24
SUPERSETS = {"ks_c_5601-1987": "cp949", "euc-kr": "cp949", "gb2312": "gb18030", "shift_jis": "cp932", "iso-8859-1": ""}


def decode(data: bytes, charset: str | None) -> str:
    return Decoder().text(data, charset)


def decode_header(value: str, charset: str | None) -> str:
    return Decoder().header(value, charset)
