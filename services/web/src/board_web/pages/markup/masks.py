"""The former place of `servicekit.masks`."""

from servicekit.masks import mask, unmask

__all__ = ["mask", "unmask"]
