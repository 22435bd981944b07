"""`python -m board_lessons` regenerates the Markdown pages of the Kafka lessons in docs/learn."""

from board_lessons.document import documents
from board_lessons.source import ROOT

DIRECTORY = ROOT / "docs" / "learn"


def main() -> None:
    DIRECTORY.mkdir(exist_ok=True)
    for name, text in documents().items():
        (DIRECTORY / name).write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main()
