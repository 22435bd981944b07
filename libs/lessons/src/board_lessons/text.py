"""A text in both languages."""

import os
from dataclasses import dataclass

LANGUAGES = ("ko", "en")
# What the reader calls the board's command: an installed one sets the variable.
PROGRAM = os.environ.get("BOARD_COMMAND") or "./board"


@dataclass(frozen=True)
class Text:
    """The same in both languages."""

    ko: str
    en: str

    def of(self, language: str, **values: object) -> str:
        text: str = getattr(self, language)
        return text.format(**values) if values else text
