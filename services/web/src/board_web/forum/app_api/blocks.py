"""The REST routes for the people whom a member has blocked."""

from http import HTTPStatus
from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from servicekit.rest.fields import IdField, IdInputField
from servicekit.rest.parsing import body_of
from servicekit.rest.problems import FieldConflict, NotFound

from board_web.base import services_off
from board_web.forum.app_api.member_view import MemberView, member_of
from board_web.forum.moderation import blocks
from board_web.forum.notifications import service
from board_web.forum.notifications.blocks import changing
from board_web.shared.ui.reading import reader_of


class BlocksInput(serializers.Serializer[Any]):
    user_ids = serializers.ListField(child=IdInputField(), max_length=blocks.BLOCKS_MAX)


class BlockedMemberOutput(serializers.Serializer[Any]):
    id = IdField()
    name = serializers.CharField()


class BlockListOutput(serializers.Serializer[Any]):
    items = BlockedMemberOutput(many=True)


class BlocksView(MemberView):
    @extend_schema(operation_id="blocks_list", responses=BlockListOutput)
    def get(self, request: Request) -> Response:
        """Everybody whom the caller has blocked, the latest first."""
        return Response(BlockListOutput({"items": blocks.people_blocked_by(member_of(request))}).data)

    @extend_schema(operation_id="blocks_update", request=BlocksInput, responses={204: None})
    def put(self, request: Request) -> Response:
        """Replace the caller's list of blocked users. Ids that are no other member's are ignored."""
        user_ids = body_of(request, BlocksInput)["user_ids"]
        user = reader_of(request._request)
        if user is None:  # An operator's token may have no account, and then only its notifications can be silenced.
            services_off.require_on("notification")
            service.put_with_token(request.headers["Authorization"], "blocks", {"user_ids": list(map(str, user_ids))})
        else:
            with changing(user):
                blocks.replace(user, user_ids)
        return Response(status=HTTPStatus.NO_CONTENT)


class BlockView(MemberView):
    @extend_schema(operation_id="blocks_add", request=None, responses={204: None})
    def put(self, request: Request, user_id: int) -> Response:
        """Block a member, who is not told. 409 when too many are blocked."""
        user = member_of(request)
        person = blocks.blockable_by(user).filter(id=user_id).first()
        if person is None:
            raise NotFound(f"no other member has the id {user_id}")
        try:
            with changing(user):
                blocks.block(user, person)
        except blocks.TooManyBlocks as error:
            problem = f"at most {blocks.BLOCKS_MAX} people can be blocked; unblock some first"
            raise FieldConflict("user_id", problem, "too_many_blocks") from error
        return Response(status=HTTPStatus.NO_CONTENT)

    @extend_schema(operation_id="blocks_remove", responses={204: None})
    def delete(self, request: Request, user_id: int) -> Response:
        """Unblock a member. The request is idempotent."""
        user = member_of(request)
        with changing(user):
            blocks.unblock(user, user_id)
        return Response(status=HTTPStatus.NO_CONTENT)
