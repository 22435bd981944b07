"""Validates the subject and the source that a caller of `publish` gives an event, beyond what readers of events demand."""

import re

from django.db.models import Model

from servicekit.envelope import BadEvent

# A URI reference (RFC 3986, 4.1). It may also have letters that are not ASCII, which Java's `URI` accepts too.
_CHARACTERS = r"(?:[\w.~!$&'()*+,;=:@/?-]|%[0-9A-Fa-f]{2})*"
_SCHEME_OR_NONE = r"(?:[A-Za-z][A-Za-z0-9+.-]*:(?=[^#])|(?![^/?#]*:))"
_IPV6_HOST = r"(?://\[[0-9A-Fa-f:.]+\])"
_URI_REFERENCE = re.compile(f"{_SCHEME_OR_NONE}{_IPV6_HOST}?{_CHARACTERS}(?:#{_CHARACTERS})?")


def check_subject(subject: object, *, is_tombstone: bool) -> None:
    """Raise BadEvent for the id of a row that has none yet, or no longer. The events of all such rows would share one key."""
    if not _is_missing(subject):
        return
    advice = "publish a tombstone before `delete()`, which clears the row's id" if is_tombstone else "save the row first"
    raise BadEvent("subject", f"{'a tombstone' if is_tombstone else 'an event'} needs one, found {subject!r}", f"; {advice}")


def _is_missing(subject: object) -> bool:
    if isinstance(subject, Model):
        return _is_missing(subject.pk)
    if isinstance(subject, tuple):  # This may be a composite primary key, in which an empty text is a valid part.
        return any(part != "" and _is_missing(part) for part in subject)
    # Until its row is saved, a field with `db_default` holds an expression.
    return subject is None or subject == "" or hasattr(subject, "resolve_expression")


def check_source(source: object) -> None:
    """Raise BadEvent unless the source is a URI reference. CloudEvents demands that, and Java's SDK refuses any other event."""
    if not isinstance(source, str) or not _URI_REFERENCE.fullmatch(source):
        advice = "; it defaults to the setting SERVICE"
        raise BadEvent("source", f"a URI reference such as 'shop' or '/shop/till-1' is needed, found {source!r}", advice)
