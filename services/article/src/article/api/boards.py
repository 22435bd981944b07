"""The REST API that lists, creates and changes boards."""

from typing import Any

from board_rules.reading.policy import AUDIENCES
from board_rules.reading.routes import scope_of
from board_rules.text_limits import BOARD_DESCRIPTION_MAX
from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest.fields import BooleanField, IdField, StringField, TextField
from servicekit.rest.identity import caller_of
from servicekit.rest.parsing import body_of

from article import boards, selectors, services
from article.models import BOARD_NAME_MAX, LAST, SLUG_MAX, Board


def reading_field(*, required: bool = True) -> serializers.ChoiceField:
    return serializers.ChoiceField(AUDIENCES, required=required, help_text="Who may read it.")


class BoardOutput(serializers.Serializer[Board]):
    id = IdField()
    slug = serializers.CharField()
    name_ko = serializers.CharField()
    name_en = serializers.CharField()
    description = serializers.CharField(help_text="What the board is for, as plain text. It may be empty.")
    staff_only = serializers.BooleanField(help_text="Whether only staff may write articles on it.")
    listed = serializers.BooleanField(help_text="Whether the menu links to it.")
    reading = reading_field()


class BoardCreateInput(serializers.Serializer[Any]):
    slug = StringField("[a-z0-9]+(-[a-z0-9]+)*", max_length=SLUG_MAX)
    name_ko = TextField(max_length=BOARD_NAME_MAX)
    name_en = TextField(max_length=BOARD_NAME_MAX)
    description = TextField(max_length=BOARD_DESCRIPTION_MAX, allow_blank=True, required=False)
    staff_only = BooleanField(required=False)
    listed = BooleanField(required=False)
    reading = reading_field(required=False)


class BoardListOutput(serializers.Serializer[Any]):
    items = BoardOutput(many=True)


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


class BoardsView(APIView):
    @extend_schema(operation_id="boards_list", responses=BoardListOutput)
    def get(self, request: Request) -> Response:
        """The boards that the caller may read, in the order in which they are shown."""
        boards = [board for board in selectors.board_list() if scope_of(request).may_read_board(board.id)]
        return Response(BoardListOutput({"items": boards}).data)

    @extend_schema(request=BoardCreateInput, responses={201: BoardOutput})
    def post(self, request: Request) -> Response:
        """Create a board. For staff."""
        board = services.board_create(by=caller_of(request), **body_of(request, BoardCreateInput))
        return Response(BoardOutput(board).data, status=status.HTTP_201_CREATED)


class BoardView(APIView):
    @extend_schema(request=BoardChangeInput, responses=BoardOutput)
    def patch(self, request: Request, board_id: int) -> Response:
        """Rename or describe a board, move it, or change who reads or writes there. For staff."""
        given = body_of(request, BoardChangeInput)
        return Response(BoardOutput(boards.board_change(board_id, by=caller_of(request), **given)).data)
