"""Durations as Kafka's settings and tools take them: the ISO 8601 form that Java's ``Duration.parse`` reads."""

import re
from datetime import timedelta

DURATION = re.compile(
    r"(?P<sign>[-+]?)P(?:(?P<days>[-+]?\d+)D)?"
    r"(?:T(?:(?P<hours>[-+]?\d+)H)?(?:(?P<minutes>[-+]?\d+)M)?(?:(?P<seconds>[-+]?\d+(?:[.,]\d{0,9})?)S)?)?",
    re.ASCII | re.IGNORECASE,
)


def parse_duration_ms(text: str) -> int | None:
    """Parse PnDTnHnMn.nS into milliseconds, which may be negative. Return None if the text is malformed or overflows."""
    found = DURATION.fullmatch(text)
    if found is None or text[-1] in "PpTt":  # The pattern also matches "P" and "PT", which have no number.
        return None
    parts = {name: float((found[name] or "0").replace(",", ".")) for name in ("days", "hours", "minutes", "seconds")}
    try:
        milliseconds = round(timedelta(**parts) / timedelta(milliseconds=1))
    except (OverflowError, ValueError):
        return None
    return -milliseconds if found["sign"] == "-" else milliseconds
