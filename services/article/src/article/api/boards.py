"""The REST API for changing one board. `articles.py` has the view that lists and creates boards."""

from typing import Any

from board_rules.text_limits import BOARD_DESCRIPTION_MAX
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest.fields import BooleanField, TextField
from servicekit.rest.identity import caller_of
from servicekit.rest.parsing import body_of

from article import boards
from article.api.articles import BoardOutput, reading_field
from article.models import BOARD_NAME_MAX, LAST


class BoardChangeInput(serializers.Serializer[Any]):
    name_ko = TextField(max_length=BOARD_NAME_MAX, required=False)
    name_en = TextField(max_length=BOARD_NAME_MAX, required=False)
    description = TextField(max_length=BOARD_DESCRIPTION_MAX, allow_blank=True, required=False)
    staff_only = BooleanField(required=False)
    listed = BooleanField(required=False)
    reading = reading_field(required=False)
    position = serializers.IntegerField(
        min_value=1, max_value=LAST, required=False, help_text="Its new place in the list, from 1. Beyond the end is the last."
    )


class BoardView(APIView):
    @extend_schema(request=BoardChangeInput, responses=BoardOutput)
    def patch(self, request: Request, board_id: int) -> Response:
        """Rename or describe a board, move it, or change who reads or writes there. For staff."""
        given = body_of(request, BoardChangeInput)
        return Response(BoardOutput(boards.board_change(board_id, by=caller_of(request), **given)).data)
