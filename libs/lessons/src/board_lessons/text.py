"""A text in Korean and English, with optional `str.format` placeholders."""

import os
from dataclasses import dataclass

LANGUAGES = ("ko", "en")
PROGRAM = os.environ.get("BOARD_COMMAND") or "./board"  # The name of the board's command. An installed board sets the variable.


@dataclass(frozen=True)
class Text:
    """The same text in both languages."""

    ko: str
    en: str

    def of(self, language: str, **values: object) -> str:
        text: str = getattr(self, language)
        return text.format(**values) if values else text
