"""The REST routes that turn the ids of writers into names and profiles."""

from collections.abc import Sequence
from typing import Any

from django.utils import timezone
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from servicekit.rest.fields import IdField, IdsField
from servicekit.rest.pagination import PAGE_SIZE_MAX
from servicekit.rest.parsing import query_of
from servicekit.rest.problems import BadInput, NotFound

from board_web.accounts.models import User
from board_web.forum.members import visibility
from board_web.forum.moderation.blocks import ids_blocked_by
from board_web.forum.pages.api import ReaderView
from board_web.shared.clients.board import Json
from board_web.shared.ui.people import picture_path
from board_web.shared.ui.reading import reader_of


class MembersQuery(serializers.Serializer[Any]):
    ids = IdsField(help_text=f"Up to {PAGE_SIZE_MAX} ids of members, with commas between.")


class MemberOutput(serializers.Serializer[Any]):
    id = IdField()
    name = serializers.CharField()
    picture = serializers.CharField(allow_null=True, help_text="The path of the profile picture.")
    about = serializers.CharField(help_text="Plain text. It may be empty.")
    is_staff = serializers.BooleanField()
    joined_on = serializers.DateField(help_text="The day of the sign-up, in the site's time zone.")
    is_blocked = serializers.BooleanField(help_text="Whether the caller has blocked them. That omits `picture` and `about`.")


class MemberListOutput(serializers.Serializer[Any]):
    items = MemberOutput(many=True)


class MembersView(ReaderView):
    @extend_schema(operation_id="members_list", parameters=[MembersQuery], responses=MemberListOutput)
    def get(self, request: Request) -> Response:
        """Look up several members by their ids.

        They are in the order of `ids`. Those without a profile page are left out, such as deleted accounts and imported authors.
        """
        if len(request.query_params.getlist("ids")) > 1:
            raise BadInput("ids", "give it once, with commas between the ids")
        members = _find(query_of(request, MembersQuery)["ids"], reader_of(request._request))
        return Response(MemberListOutput({"items": members}).data)


class ProfileView(ReaderView):
    @extend_schema(operation_id="members_retrieve", responses=MemberOutput)
    def get(self, request: Request, user_id: int) -> Response:
        """A member's name and profile."""
        members = _find([user_id], reader_of(request._request))
        if not members:
            raise NotFound(f"member not found: {user_id}")
        return Response(MemberOutput(members[0]).data)


def _find(user_ids: Sequence[int], reader: User | None) -> list[Json]:
    to_staff = reader is not None and reader.is_staff
    blocked_ids = ids_blocked_by(reader)
    accounts = User.objects.select_related("profile").defer("profile__picture").in_bulk(user_ids)
    people = [accounts[user_id] for user_id in dict.fromkeys(user_ids) if user_id in accounts]
    return [
        _member(person, to_staff=to_staff, is_blocked=str(person.id) in blocked_ids)
        for person in people
        if visibility.is_visible(person, to_staff=to_staff)
    ]


def _member(person: User, *, to_staff: bool, is_blocked: bool) -> Json:
    profile = None if is_blocked else visibility.visible_profile(person, to_staff=to_staff)
    return {
        "id": person.id,
        "name": person.name,
        "picture": picture_path(person.id, profile.picture_hash) if profile else None,
        "about": profile.about if profile else "",
        "is_staff": person.is_staff,
        "joined_on": timezone.localdate(person.created_at),
        "is_blocked": is_blocked,
    }
