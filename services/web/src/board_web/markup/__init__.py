"""The board's Markdown: CommonMark where a mark was meant as one, and else the text as it was typed (ADR 0044)."""
