"""An alias of `servicekit.envelope` that knows the board's event types."""

from servicekit.envelope import ERROR_TEXT_MAX, SPEC_VERSION, BadEvent, Envelope, UnknownType, decode, encode, format_time

from events.catalog import CATALOG

__all__ = ["CATALOG", "ERROR_TEXT_MAX", "SPEC_VERSION", "BadEvent", "Envelope", "UnknownType", "decode", "encode", "format_time"]
