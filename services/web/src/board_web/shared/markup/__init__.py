"""The board's Markdown: CommonMark where a symbol was meant as markup, and otherwise the text as typed (ADR 0044)."""
