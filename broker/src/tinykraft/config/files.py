"""Aliases for programs that import these from here: clients read properties files too, so they are in `tinykraft_wire`."""

from tinykraft_wire.client.properties import BLANKS, decode, log, parse_properties, render_properties

__all__ = ["BLANKS", "decode", "log", "parse_properties", "render_properties"]
