"""What only released programs need of this package. `board_web._aliases` keeps these names at their old paths."""

from board_web.importing.charsets import Decoder

EVIDENCE_MIN = 24
SUPERSETS = {"ks_c_5601-1987": "cp949", "euc-kr": "cp949", "gb2312": "gb18030", "shift_jis": "cp932", "iso-8859-1": ""}


def decode(data: bytes, charset: str | None) -> str:
    return Decoder().text(data, charset)


def decode_header(value: str, charset: str | None) -> str:
    return Decoder().header(value, charset)
