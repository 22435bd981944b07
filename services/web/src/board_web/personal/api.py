"""The REST API endpoint from which a user downloads all their data."""

from django.http import FileResponse
from drf_spectacular.utils import extend_schema
from rest_framework.exceptions import Throttled
from rest_framework.permissions import IsAuthenticated
from rest_framework.request import Request
from rest_framework.views import APIView
from servicekit.rest.identity import caller_of
from servicekit.rest.problems import NotFound

from board_web.accounts import limits
from board_web.accounts.models import User
from board_web.personal import export
from board_web.personal.export_schema import ExportOutput


class DataView(APIView):
    """A person's own data."""

    permission_classes = (IsAuthenticated,)

    @extend_schema(responses=ExportOutput)
    def get(self, request: Request) -> FileResponse:
        """Everything of the token's owner: account, posts, comments, likes, blocks and reports. Ten times an hour."""
        user = User.objects.filter(id=caller_of(request).id).first()
        if user is None:
            raise NotFound("the token's owner has no account")
        try:
            return export.download(user)
        except limits.TooMany as error:
            raise Throttled(error.seconds) from error
