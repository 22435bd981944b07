"""Imported ids sort by time, also before the epoch of snowflake ids, and can be told from generated ones."""

from datetime import UTC, datetime

from servicekit.ids import IMPORT_STEP, first_imported_id, is_imported, made_at


def test_imported_ids_are_positive_sorted_and_marked() -> None:
    days = (1970, 1, 2), (1999, 1, 1), (2023, 12, 31), (2024, 1, 1), (2024, 1, 20), (2024, 1, 21), (2026, 1, 1)
    ids = [first_imported_id(datetime(*day, tzinfo=UTC)) for day in days]
    assert ids[0] > 0 and ids == sorted(set(ids))
    assert made_at(ids[-1]) == datetime(2026, 1, 1, tzinfo=UTC)
    assert all(is_imported(key) and is_imported(str(key + IMPORT_STEP)) and not is_imported(key + 1) for key in ids)
