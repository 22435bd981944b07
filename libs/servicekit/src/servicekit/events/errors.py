"""The error for an invalid event, and the search for the field that it names."""

from collections.abc import Callable
from dataclasses import fields, is_dataclass
from typing import Any

ERROR_TEXT_MAX = 300
NOT_JSON = (TypeError, ValueError, RecursionError)  # What a serializer raises for a value that JSON cannot hold.
_PATH_DEPTH_MAX = 8  # Limits the search for the path of a bad value, which would not end in data that contains itself.


class BadEvent(Exception):
    """An event is invalid. The message says why, and the attribute `field` names the field."""

    def __init__(self, field: str, problem: str, advice: str = "") -> None:
        # The problem may quote a long value, so it is cut and the advice is kept.
        super().__init__(f"{field}: {problem}"[: ERROR_TEXT_MAX - len(advice)] + advice)
        self.field = field


def path_of_error(value: Any, to_json: Callable[[Any], object], path: tuple[str, ...] = ()) -> str:
    """The path of the first value that `to_json` refuses, such as `data.items.2.price`."""
    if is_dataclass(value) and not isinstance(value, type):
        value = {field.name: getattr(value, field.name, None) for field in fields(value)}
    if len(path) >= _PATH_DEPTH_MAX or not isinstance(value, dict | list | tuple):
        return ".".join(path)
    for name, part in value.items() if isinstance(value, dict) else enumerate(value):
        try:
            to_json(part)
        except NOT_JSON:
            return path_of_error(part, to_json, (*path, str(name)))
    return ".".join(path)
