"""Finds the optional fields of a `TypedDict`.

Its `__optional_keys__` overlooks `Required` and `NotRequired` in annotations that are strings, as all are under
`from __future__ import annotations`. So it decides only for the fields that have neither.
"""

from typing import Annotated, Any, NotRequired, Required, get_args, get_origin, get_type_hints


def optional_fields(data_type: Any) -> tuple[str, ...]:
    """Return the names of the fields that may be missing, in the order of their declaration."""
    hints = get_type_hints(data_type, include_extras=True)
    return tuple(name for name, hint in hints.items() if _is_optional(hint, by_default=name in data_type.__optional_keys__))


def _is_optional(hint: Any, *, by_default: bool) -> bool:
    origin = get_origin(hint)
    if origin is Annotated:
        return _is_optional(get_args(hint)[0], by_default=by_default)
    if origin in (Required, NotRequired):
        return origin is NotRequired
    return by_default
