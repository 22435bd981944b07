"""Assembles the board's one OpenAPI document for the current reader."""

from board_web.forum.api_docs import examples, joining, sources, tags
from board_web.forum.api_docs.joining import Json
from board_web.gateway.routing import routes
from board_web.shared.clients import http, reader

GROUPS_PATH = "/v1/console/groups"
DESCRIPTION = (
    "Get a token from `POST /v1/tokens`, and send it as `Authorization: Bearer TOKEN`. "
    "Ids are strings, and errors are problem details (RFC 9457). "
    "Send `Prefer: handling=strict` to get a 400 for a misspelled field or parameter. "
    "To change or delete a post or a comment, use the `id` that you got when you wrote it."
)


def build(server_url: str, *, shows_kafka: bool) -> Json:
    """Return the document. `x-missing-services` names the services that have not yet responded, and whose routes it lacks."""
    # Resolve the reader here, because the threads that call the services must not use the database.
    reader.scope()
    ids_future = http.part(examples.find_ids)
    services = routes.services_on()
    documents = sources.documents.load()
    if not shows_kafka:
        del documents[routes.WEB]["paths"][GROUPS_PATH]
    document: Json = {
        "openapi": documents[routes.WEB]["openapi"],
        "info": {"title": "Board API", "version": "1", "description": DESCRIPTION},
        "servers": [{"url": server_url}],
        **joining.join(services, documents),
    }
    missing = sorted(services.keys() - documents.keys())
    if missing:
        document["x-missing-services"] = missing
        document["info"]["description"] += f"\n\nIncomplete, because these services do not respond: {', '.join(missing)}."
    tags.add_to(document)
    examples.add_to(document, http.part_or_none(ids_future) or examples.Ids())
    return document
