"""The REST API for reading a poll and voting in it. A poll is written and edited as the field `poll` of its article."""

from datetime import datetime
from typing import Any

from board_rules.reading.routes import scope_of
from board_rules.text_limits import OPTION_MAX, OPTIONS_MAX, OPTIONS_MIN, TITLE_MAX
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.envelope import format_time
from servicekit.rest.fields import BooleanField, IdField, TextField
from servicekit.rest.identity import caller_of, reader_of
from servicekit.rest.parsing import body_of

from article import polls, selectors, services
from article.models import Article


class PollFields(serializers.Serializer[Any]):
    question = TextField(max_length=TITLE_MAX)
    options = serializers.ListField(child=TextField(max_length=OPTION_MAX), min_length=OPTIONS_MIN, max_length=OPTIONS_MAX)
    multiple = BooleanField(default=False, help_text="Whether a voter may choose several options.")
    names_shown = BooleanField(help_text="Whether readers see who chose what. It cannot change to true.")
    closes_at = serializers.DateTimeField(allow_null=True, default=None)

    def validate_question(self, text: str) -> str:
        return " ".join(text.split())

    def validate_options(self, texts: list[str]) -> list[str]:
        return [" ".join(text.split()) for text in texts]  # The pages edit them as lines of one text.

    def validate_closes_at(self, time: datetime | None) -> str | None:
        return format_time(time) if time else None


class PollResultOutput(serializers.Serializer[Any]):
    text = serializers.CharField()
    count = serializers.IntegerField(help_text="A closed poll also counts accounts that were deleted since it closed.")
    voter_ids = serializers.ListField(child=IdField(), help_text="In the order of their votes; empty if names are hidden.")
    is_chosen = serializers.BooleanField(help_text="Whether the caller chose it.")


class PollOutput(PollFields):
    version = serializers.IntegerField(help_text="The article's version, which a vote must send.")
    is_open = serializers.BooleanField(help_text="False from `closes_at` on, and while the article is locked or hidden.")
    voter_count = serializers.IntegerField()
    results = PollResultOutput(many=True, help_text="One for each option.")


class VoteInput(serializers.Serializer[Any]):
    choices = serializers.ListField(child=serializers.IntegerField(min_value=0), min_length=1, max_length=OPTIONS_MAX)
    version = serializers.IntegerField(
        min_value=1, help_text="The `version` with which the poll was read. After any edit of the post, read it again."
    )


class PollView(APIView):
    @extend_schema(responses=PollOutput)
    def get(self, request: Request, article_id: int) -> Response:
        """The poll of an article."""
        return _results(request, selectors.article_read(article_id, reader_of(request), scope_of(request)))


class MyVoteView(APIView):
    @extend_schema(request=VoteInput, responses=PollOutput)
    def put(self, request: Request, article_id: int) -> Response:
        """Cast or change the caller's vote. `choices` are positions in `options`, from 0. The request is idempotent."""
        return _results(request, services.vote_set(article_id=article_id, by=caller_of(request), **body_of(request, VoteInput)))

    @extend_schema(responses={200: PollOutput})
    def delete(self, request: Request, article_id: int) -> Response:
        """Withdraw the caller's vote. The request is idempotent."""
        return _results(request, services.vote_set(article_id=article_id, by=caller_of(request), choices=[]))


def _results(request: Request, article: Article) -> Response:
    reader = reader_of(request)
    return Response(PollOutput(polls.results(article, reader.id if reader else None)).data, headers={"Cache-Control": "no-store"})
