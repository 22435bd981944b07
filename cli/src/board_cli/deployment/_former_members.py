"""Keeps the members of `DataPaths` and `PortNumbers` on `Layout`, where released programs call and override them.

This package writes `layout.paths.lock_file`. The former `layout.lock_file` is added at run time, so mypy rejects it here.
An alias (`tinykraft_wire.aliases`) would not do, because overriding an alias has no effect.
"""

from typing import Any

from board_cli.deployment.paths import DataPaths
from board_cli.deployment.ports import PortNumbers


def _public_members(part: type) -> dict[str, object]:
    return {name: member for name, member in vars(part).items() if not name.startswith("_")}


# The members of each part, by the property of a layout that returns the part.
_PARTS = {"paths": _public_members(DataPaths), "port_numbers": _public_members(PortNumbers)}


class FormerMembers:
    """A base class with the methods and properties of the parts. They work on a layout, because it has the parts' fields."""

    def __init_subclass__(cls, **options: Any) -> None:
        """If a subclass overrides a member of a part, let the layout itself be that part, so that callers reach the override."""
        super().__init_subclass__(**options)
        for part, members in _PARTS.items():
            if any(getattr(cls, name) is not member for name, member in members.items()):
                setattr(cls, part, property(lambda layout: layout))


for _members in _PARTS.values():
    for _name, _member in _members.items():
        setattr(FormerMembers, _name, _member)
