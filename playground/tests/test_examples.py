"""Runs the code examples of docs/examples.md as the browser playground does, and compares them with their documented output.

`run(code, seed)` runs an example against simulated brokers, and returns what it printed, followed by its error if it failed.
"""

import re
from pathlib import Path

import pytest
from playground.examples import run

DOCS = Path(__file__).resolve().parents[2] / "docs"
# A block of code, followed by the block of its output.
EXAMPLE = re.compile(r"```python\n(.*?)```\n\n```text\n(.*?)```\n", re.DOTALL)


def examples(name: str) -> list[tuple[str, str]]:
    return EXAMPLE.findall((DOCS / name).read_text("utf-8"))


@pytest.mark.parametrize("number", range(len(examples("examples.md"))))
def test_example_prints_its_documented_output(number: int) -> None:
    code, output = examples("examples.md")[number]
    assert output.strip()
    assert run(code, str(number + 1)) == output


def test_both_languages_have_the_same_examples() -> None:
    assert examples("examples.md") == examples("examples.ko.md")
    assert len(examples("examples.md")) >= 4


@pytest.mark.full
@pytest.mark.parametrize(
    ("code", "expected"),
    [
        ("for x", "SyntaxError"),
        ("print(1)\n1 / 0", "1\nline 2: ZeroDivisionError: division by zero\n"),
        ('await produce("orders", "key", "value")', "line 1: LookupError: there is no topic 'orders'; make it with: "),
        ('await create_topic("my orders")', "line 1: tinykraft_wire.protocol.errors.KafkaError: "),
        ("await sleep(1000)", "It has waited for 120 simulated seconds, and nothing came.\n"),
    ],
)
def test_error_or_timeout_in_an_example_is_shown_in_its_output(code: str, expected: str) -> None:
    assert expected in run(code, "1")
