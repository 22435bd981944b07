"""Replaces the compression library `cramjam` in the browser playground, where no client compresses. Any use of it raises."""

from typing import NoReturn


class DecompressionError(Exception):
    """Has the name of the library's exception, which the broker catches."""


def __getattr__(name: str) -> NoReturn:
    raise DecompressionError(f"there is no {name} in a browser")
