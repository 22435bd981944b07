"""Property tests of the Markdown renderer: no word is lost, and both the work and the HTML grow linearly with the text.

A text that would take more than its budget of work is shown as plain text. The last tests cover `memoized`, the renderer's cache.
"""

import random
import re
import sys
import tracemalloc
from html import unescape
from typing import Any

import pytest
from board_rules.text_limits import COMMENT_MAX
from board_web.base.memoize import memoized
from board_web.shared.markup import markdown
from repeats import soak_after

# The renderer without its cache, so that every call does the work.
render: Any = markdown.render.__wrapped__  # type: ignore[attr-defined]
# The pieces of Markdown syntax from which random texts are built: block marks, inline marks, then links and deep nesting.
MARKS = [
    *(
        "\n",
        "\n",
        "\n\n",
        "\r\n",
        " ",
        " ",
        "\t",
        "    ",
        "- ",
        "+ ",
        "* ",
        "1. ",
        "2026. ",
        "> ",
        ">",
        "# ",
        "---",
        "===",
        "```",
        "~~~",
    ),
    *(
        "*",
        "**",
        "_",
        "__",
        "~~",
        "`",
        "\\",
        "[",
        "]",
        "](",
        "(",
        ")",
        "![",
        "]: ",
        "<",
        "|",
        "\n-|-\n",
        "&",
        ";",
        '"',
        "\u202e",
        "ع",
        "\u3000",
    ),
    *("https://a.kr/", "www.a.kr", "a@b.kr", "](https://a.kr)", "\n\n[a]: /b\n", "[a]", "- " * 15, "> " * 30),
]


@pytest.mark.parametrize("seed", soak_after(1, range(4)))
def test_no_word_disappears(seed: int) -> None:
    """The words are W0W, W1W and so on. One that became part of a link's address or title counts as present."""
    rng = random.Random(seed)
    for _ in range(150):
        marks = rng.sample(MARKS, 8)
        text = "".join(f"W{index}W" if rng.random() < 0.3 else rng.choice(marks) for index in range(40))
        html = render(text)
        assert set(re.findall(r"W\d+W", text)) == set(re.findall(r"W\d+W", unescape(html))), repr(text)


def work(text: str) -> int:
    """Return a measure of the work that does not depend on timing: about the number of Python lines that rendering executes."""
    event_count = 0

    def count(*_: Any) -> Any:
        nonlocal event_count
        event_count += 1
        return count

    previous_tracer = sys.gettrace()
    sys.settrace(count)
    try:
        html = render(text)
    finally:
        sys.settrace(previous_tracer)
    # The HTML must also grow only linearly with the text.
    assert len(html) <= 4000 + 10 * len(text)
    return event_count


# Inputs that are slow or huge in a naive renderer. Each function builds one of about n characters.
COSTLY = {
    "a long address, used often": lambda n: f"[a]: http://e.example/{'가' * (n // 2)}\n\n" + "[a] " * (n // 8),
    "a wide table of short rows": lambda n: "a|" * (n // 8) + "\n" + "-|" * (n // 8) + "\n" + "a|\n" * (n // 6),
    "quotations that end at once": lambda n: "> ```\na\n" * (n // 8),
    "a title without an end": lambda n: '[a]: /b "\n' + "a\n" * (n // 2),
    "emphasis within emphasis": lambda n: "*a " * (n // 6) + "a* " * (n // 6),
    "a long host name": lambda n: f"[a](http://{''.join(chr(0x4E00 + index) for index in range(n))})",
    "addresses without spaces": lambda n: "a.kr/a에" * (n // 7),
    "brackets": lambda n: "[" * (n // 2) + "]" * (n // 2),
}


@pytest.mark.full
@pytest.mark.parametrize("kind", COSTLY)
def test_pathological_inputs_take_linear_work(kind: str) -> None:
    text = COSTLY[kind](4000)
    assert work(text) < 400 * len(text)


@pytest.mark.parametrize("seed", soak_after(4, range(60)))
def test_repeated_marks_take_linear_work(seed: int) -> None:
    """The text repeats one random pattern for 1500 characters, and then another. The bound is 600 lines for each character."""
    rng = random.Random(seed)
    patterns = ("".join(rng.choices([*MARKS, "a", "가"], k=rng.randint(1, 4))) for _ in range(2))
    text = "".join((pattern * 1500)[:1500] for pattern in patterns)
    assert work(text) < 600 * len(text), repr(text)


@pytest.mark.ci
@pytest.mark.parametrize(("kind", "length"), [("a long address, used often", 4000), ("a title without an end", 32_000)])
def test_text_over_its_rendering_budget_is_shown_as_plain_text(kind: str, length: int) -> None:
    """The first text makes too much HTML, and the second takes too many steps."""
    text = COSTLY[kind](length) + "<b>"
    assert render(text) == f'<p class="plain-text" dir="auto">{text.replace("<b>", "&lt;b&gt;")}</p>'


@pytest.mark.ci
def test_long_lists_tables_and_many_links_are_within_the_budget() -> None:
    html = render("- 사과\n" * 500 + "\n| 가 | 나 |\n|-|-|\n" + "| 1 | 2 |\n" * 500 + "\n" + "https://a.kr/docs에서 " * 500)
    assert (html.count("<li>"), html.count("<td>"), html.count("<a ")) == (500, 1000, 500)


@pytest.mark.parametrize(("low_memory", "processes", "call_count"), [(False, 1, 1), (True, 1, 2), (False, 2, 2)])
def test_memoized_cache_is_smaller_in_low_memory_mode_and_with_several_processes(
    low_memory: bool, processes: int, call_count: int, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("servicekit.serving.process_count.read", lambda: processes)
    settings.LOW_MEMORY, calls = low_memory, []

    @memoized(100_000)
    def large_text() -> str:
        calls.append(None)
        return "x" * 50_000

    assert large_text() == large_text() and len(calls) == call_count


def test_memoized_cache_stays_within_its_byte_limit() -> None:
    calls = []

    @memoized(100_000)
    def first_letters(texts: tuple[str]) -> str:
        calls.append(texts[0][:3])
        return texts[0][:3]

    tracemalloc.start()
    # Pass 100 different arguments of 30 kB, which the cache must count in its size. The repeated last one must be a hit.
    for number in [*range(100, 200), 199]:
        first_letters((str(number) * 10_000,))
    held_bytes, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert held_bytes < 150_000 and len(calls) == 100


def test_long_texts_are_parsed_one_at_a_time_and_comments_do_not_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(markdown, "_formatted", lambda text, top_heading: "alone" if markdown._long_text_lock.locked() else "any")
    assert [render("a" * length) for length in (COMMENT_MAX, COMMENT_MAX + 1)] == ["any", "alone"]
