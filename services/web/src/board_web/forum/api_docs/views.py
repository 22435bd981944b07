"""The views of the API's page and of its two documents.

They import what builds the documents when it is first needed, because most boards are never asked for them.
"""

from django.http import Http404, HttpRequest, HttpResponse, JsonResponse
from django.shortcuts import render
from django.views.decorators.http import require_safe
from servicekit.rest import problems

from board_web.base.deployment import absolute
from board_web.base.site import mode
from board_web.forum.api_docs import swagger_ui
from board_web.shared.ui.reading import accepts_tokens, reader_of


@require_safe
def show_page(request: HttpRequest) -> HttpResponse:
    from board_web.forum.api_docs import tags  # noqa: PLC0415

    descriptions = tags.translated_descriptions()
    if mode.is_club():
        del descriptions["Kafka"]
    context = {"swagger_version": swagger_ui.VERSION, "tag_descriptions": descriptions}
    return render(request, "api_docs/page.html", context)


@accepts_tokens
@require_safe
def show_openapi(request: HttpRequest) -> HttpResponse:
    from board_web.forum.api_docs import document, sources  # noqa: PLC0415

    server_url = absolute(request, "/").removesuffix("/")
    try:
        return JsonResponse(document.build(server_url, shows_kafka=_shows_kafka(request)))
    except problems.Unavailable as error:
        problem = problems.as_json(503, "unavailable", str(error))
        headers = {"Retry-After": f"{sources.CACHE_SECONDS:.0f}"}
        return JsonResponse(problem, status=503, content_type=problems.CONTENT_TYPE, headers=headers)


@accepts_tokens
@require_safe
def show_asyncapi(request: HttpRequest) -> HttpResponse:
    from board_events import asyncapi  # noqa: PLC0415

    if not _shows_kafka(request):
        raise Http404
    return JsonResponse(asyncapi.document())


def _shows_kafka(request: HttpRequest) -> bool:
    """Like `console.access.shows_kafka`, but staff may also send a token, as a client generator does."""
    if not mode.kafka_is_for_staff():
        return True
    user = reader_of(request)
    return user is not None and user.is_staff
