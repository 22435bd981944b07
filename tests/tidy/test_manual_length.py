"""Keeps the manual short enough to read: the English pages below docs/, without the ADRs, have a limit on their words."""

from pathlib import Path

DOCS = Path(__file__).resolve().parents[2] / "docs"
WORDS_MAX = 60_000


def test_english_manual_stays_under_its_word_limit() -> None:
    """Words are counted as by `wc -w`, so code blocks and the bars of tables count too."""
    pages = [page for page in DOCS.rglob("*.md") if page.parent != DOCS / "adr" and not page.name.endswith(".ko.md")]
    assert DOCS / "learn/README.md" in pages
    words = sum(len(page.read_text("utf-8").split()) for page in pages)
    assert words < WORDS_MAX, f"the manual has {words:,} words; shorten it, or move details for developers beside their code"
