"""The former name of `board_lessons`. It keeps `python -m lessons` and every import from `lessons` working (ADR 0080)."""

from tinykraft_wire.aliases import install

ALIASES = {
    "lessons.__main__": "board_lessons.__main__",
    "lessons.document": "board_lessons.document",
    "lessons.drill": "board_lessons.drill",
    "lessons.drills": "board_lessons.drills",
    "lessons.facts": "board_lessons.facts",
    "lessons.source": "board_lessons.source",
    "lessons.steps": "board_lessons.steps",
    "lessons.text": "board_lessons.text",
    "lessons.tools": "board_lessons.tools",
}

install(ALIASES)
