"""Optional fields stay optional in a module whose annotations are strings."""

from __future__ import annotations

import runpy
from pathlib import Path
from typing import Annotated, NotRequired, Required, TypedDict

from board_events import fields
from board_events.values import Rules
from servicekit.envelope import EventType


class Partial(TypedDict, total=False):
    mood: str
    author: Required[str]


class Whole(Partial):
    title: str
    subtitle: NotRequired[Annotated[str, Rules(max_length=3)]]
    summary: Annotated[NotRequired[str], Rules(max_length=3)]
    origin: NotRequired[Partial]


def test_the_schema_requires_only_the_required_fields() -> None:
    schema = EventType("test.postponed", Whole, topic="tests", key="title").schema(1)
    assert schema["required"] == ["author", "title"]
    assert schema["properties"]["origin"]["required"] == ["author"]


def test_a_new_text_is_optional(tmp_path: Path) -> None:
    source = Path(fields.__file__).read_text("utf-8").replace("    content:", "    motto: NotRequired[str]\n    content:")
    edited = tmp_path / "edited.py"
    edited.write_text(f"from __future__ import annotations\nfrom typing import NotRequired\n{source}", "utf-8")
    names = runpy.run_path(str(edited))
    assert "motto" in names["OPTIONAL_POST_TEXTS"]
    assert "motto" in names["OPTIONAL_COMMENT_TEXTS"]
