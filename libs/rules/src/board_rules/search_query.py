"""The parameters of a search that the search service and web's route for apps must accept and describe alike."""

import re
from datetime import datetime
from typing import Any

from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import extend_schema_field
from rest_framework import serializers
from servicekit.rest.fields import ID
from servicekit.rest.pagination import CursorField

# Ends the cursor if the results are for the stems, so later pages use the stems too, even if the typed query matches by then.
BY_STEMS = "-s"
_RFC_3339 = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:[0-5]\d)", re.ASCII)


@extend_schema_field(OpenApiTypes.DATETIME)
class MomentField(serializers.Field[datetime, Any, str, Any]):
    """An RFC 3339 timestamp with a UTC offset."""

    default_error_messages = {"invalid": "a time such as 2026-03-01T00:00:00Z is needed; write a + as %2B"}  # noqa: RUF012

    def to_internal_value(self, data: Any) -> datetime:
        try:
            return datetime.fromisoformat(data.upper() if _RFC_3339.fullmatch(data.upper()) else "")  # The empty string fails.
        except ValueError:
            self.fail("invalid")


class SearchCursorField(CursorField):
    """The first three numbers of the search service's `ranking.Cursor`, or all six."""

    def __init__(self) -> None:
        super().__init__(f"[012]-(0|{ID})-[0-9]{{1,2}}((-(0|{ID})){{3}})?({BY_STEMS})?")
