"""Keeps the members of `DataPaths` and `PortNumbers` on `Layout`, where released programs call and override them.

This package writes `layout.paths.lock_file`. The former `layout.lock_file` is added at run time, so mypy rejects it here.
An alias (`tinykraft_wire.aliases`) would not do, because overriding an alias has no effect.
"""

from functools import partial
from typing import Any

from board_cli.deployment.paths import DataPaths
from board_cli.deployment.ports import PortNumbers


def _public_members(part: type) -> dict[str, object]:
    return {name: member for name, member in vars(part).items() if not name.startswith("_")}


# The members of each part, by the property of a layout that returns the part.
_PARTS = {"paths": _public_members(DataPaths), "port_numbers": _public_members(PortNumbers)}


class FormerMembers:
    """A base class with the methods and properties of the parts. They work on a layout, because it has the parts' fields."""


def _part_or_layout(layout: Any, part: str) -> object:
    """Return the part. If one of its members is overridden or patched, return the layout, so that callers reach that version."""
    is_overridden = any(getattr(type(layout), name) is not member for name, member in _PARTS[part].items())
    return layout if is_overridden else getattr(super(FormerMembers, layout), part)


for _part, _members in _PARTS.items():
    setattr(FormerMembers, _part, property(partial(_part_or_layout, part=_part)))
    for _name, _member in _members.items():
        setattr(FormerMembers, _name, _member)
