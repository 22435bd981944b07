"""The REST API."""

from board_rules.reading.confirming import confirmed
from drf_spectacular.utils import extend_schema
from rest_framework.decorators import api_view
from rest_framework.request import Request
from rest_framework.response import Response

from $package.models import Article


@extend_schema(responses=dict)
@api_view(["GET"])
def articles(request: Request) -> Response:
    """The word counts of the newest articles."""
    newest = Article.objects.exclude(words=None).order_by("-id")[:20]
    # The table also has private articles, and may not know of a deletion yet. `confirmed` leaves those out.
    items = [{"id": str(row.id), "words": row.words} for row in confirmed(request, newest)]
    return Response({"items": items})
