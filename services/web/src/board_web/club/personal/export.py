"""Exports all of a user's data as one JSON file, whose fields `export_schema` describes.

The JSON is written to an anonymous temporary file, and sent only when it is complete. Pictures and attachments are then streamed
from their storage, because a copy for each download would take more disk space than the account's quota.
"""

import base64
import json
import math
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from contextlib import ExitStack
from itertools import chain
from typing import IO, Any

from board_events.fields import COMMENT_TEXTS, OPTIONAL_COMMENT_TEXTS, OPTIONAL_POST_TEXTS, POST_TEXTS, post_attributes
from django.conf import settings
from django.core.files.storage import default_storage
from django.http import FileResponse
from django.utils import timezone
from servicekit.envelope import format_time
from servicekit.outbox.publishing import now
from servicekit.rest.problems import Unavailable

from board_web.accounts import limits, past_names, refresh_tokens, second_factor
from board_web.accounts.models import Profile, User
from board_web.club.importing.models import Author
from board_web.forum.mail.subscriptions import subscription_of
from board_web.forum.moderation.models import Block, Report
from board_web.forum.pictures.models import Picture
from board_web.forum.saved.models import SavedPost
from board_web.forum.visits.models import Visit
from board_web.forum.visits.recording import visits
from board_web.kafka.learn.models import Choice, Result
from board_web.shared.clients import board, writings
from board_web.shared.clients.board import Json
from board_web.shared.clients.http import Refused, pages_of

# The exported fields of each kind of item.
POST = ("id", "board_id", *POST_TEXTS, "created_at", "modified_at", "edited_by_staff", "like_count", "hidden_reason", "poll")
COMMENT = ("id", "article_id", "parent_id", *COMMENT_TEXTS, "created_at", "modified_at", "edited_by_staff", "hidden_reason")
LIKE = ("article_id", "created_at")
NOTIFICATION = ("kind", "created_at", "article_id", "comment_id", "actor_id", "action", "reason", "seen", "read")
FOLLOW = ("article_id", "board_id", "following", "since")
LESSON_RESULT = ("drill", "predicted", "replicas", "problem", "steps")
PIECE_BYTES = 1 << 16


class TooLarge(Exception):
    """The export exceeds its size limit."""


def download(user: User) -> FileResponse:
    """Export the data while the request waits. Raises Unavailable if a service is down, and limits.TooMany at the limit."""
    limits.count_download(user)
    with ExitStack() as until_complete:
        file = until_complete.enter_context(tempfile.TemporaryFile())
        write(user, file)
        until_complete.pop_all()  # On success the file stays open, for the response.
    return response_with(user, file)


def write(user: User, file: IO[bytes], bytes_max: float = math.inf) -> None:
    """Write the JSON and rewind the file; `response_with` adds the uploads and the last brace. Raises Unavailable or TooLarge."""
    try:
        for piece in _pieces(user):
            file.write(piece)
            if file.tell() > bytes_max:
                raise TooLarge
    except Refused as refusal:
        raise Unavailable(f"a service refused a part of the download: {refusal}") from refusal
    file.seek(0)


def response_with(user: User, file: IO[bytes]) -> FileResponse:
    """Return a download of the file from `write`, followed by the user's uploads. The response closes the file."""
    pictures = list(Picture.objects.filter(owner=user).order_by("created_at"))
    name = f"{user.name}-{timezone.localdate()}.json"
    response = FileResponse(file, as_attachment=True, filename=name, headers={"Cache-Control": "no-store"})
    response.block_size = PIECE_BYTES
    response.streaming_content = _with_uploads(response.streaming_content, pictures)
    del response["Content-Length"]  # Django has set it to the file's size, which excludes the uploads.
    return response


def _pieces(user: User) -> Iterator[bytes]:
    """Yield the JSON object item by item, so that a large account is never in memory at once."""
    lists = {
        "posts": _posts(user),
        "comments": _fields(writings.comments(user), COMMENT),
        "likes": _fields(writings.likes(user), LIKE),
        "votes": chain.from_iterable(writings.votes(user)),
        "saved": _saved(user),
        "blocks": _blocks(user),
        "reports": _reports(user),
        "visits": _visits(user),
        "mail": _mail(user),
        "lesson_choices": _lesson_choices(user),
        "lesson_results": _lesson_results(user),
        **_of_notifications(user),
    }
    yield f'{{\n  "exported_at": "{format_time(now())}",\n  "account": {_json(_account(user), depth=1)}'.encode()
    for name, items in lists.items():
        yield f',\n  "{name}": ['.encode()
        comma = ""
        for item in items:
            yield f"{comma}\n    {_json(item, depth=2)}".encode()
            comma = ","
        yield b"\n  ]" if comma else b"]"


def _with_uploads(beginning: Any, pictures: list[Picture]) -> Iterator[bytes]:
    yield from beginning
    yield from _uploads("pictures", [upload for upload in pictures if not upload.name])
    yield from _uploads("files", [upload for upload in pictures if upload.name])  # Only attachments have a name.
    yield b"\n}\n"


def _uploads(key: str, pictures: list[Picture]) -> Iterator[bytes]:
    """Yield the uploads as a JSON list, with their content in Base64 (null if lost), since their URLs die with the account."""
    yield f',\n  "{key}": ['.encode()
    comma = ""
    for picture in pictures:
        fields = {
            "url": picture.address.path,
            **({"name": picture.name} if picture.name else {}),
            "media_type": picture.address.media_type,
            "created_at": format_time(picture.created_at),
            "base64": None,
        }
        prefix, _, suffix = _json(fields, depth=2).rpartition("null")  # The content is streamed in place of this last null.
        yield f"{comma}\n    {prefix}".encode()
        yield from _base64(picture.file_name(picture.address.path))
        yield suffix.encode()
        comma = ","
    yield b"\n  ]" if comma else b"]"


def _base64(name: str) -> Iterator[bytes]:
    try:
        file = default_storage.open(name)
    except FileNotFoundError:
        yield b"null"
        return
    with file:
        yield b'"'
        # Chunks of a multiple of three bytes need no Base64 padding, so they can be concatenated.
        yield from map(base64.b64encode, file.chunks(3 * PIECE_BYTES))
        yield b'"'


def _json(item: Json, *, depth: int) -> str:
    return json.dumps(item, ensure_ascii=False, indent=2).replace("\n", "\n" + "  " * depth)


def _posts(user: User) -> Iterator[Json]:
    for post in chain.from_iterable(writings.articles(user)):
        yield {**_pick(post, POST), **post_attributes(post), "board": _slug(post["board_id"])}


def _fields(pages: Iterable[Iterable[Mapping[str, Any]]], names: tuple[str, ...]) -> Iterator[Json]:
    return (_pick(item, names) for item in chain.from_iterable(pages))


def _pick(item: Mapping[str, Any], names: tuple[str, ...]) -> Json:
    """Pick these fields of an item. A missing optional text becomes empty."""
    defaults = dict.fromkeys(OPTIONAL_POST_TEXTS + OPTIONAL_COMMENT_TEXTS, "")
    return {name: item[name] if name in item else defaults[name] for name in names}


def _slug(board_id: str) -> str | None:
    post_board = board.boards.by_id(board_id)
    return None if post_board is None else post_board["slug"]


def _account(user: User) -> Json:
    account: Json = {
        "id": str(user.id),
        "name": user.name,
        "email": user.email or None,
        "is_staff": user.is_staff,
        "created_at": format_time(user.created_at),
    }
    if (factor := second_factor.of(user)) is not None:
        account["second_factor"] = {"may_download_backups": factor.may_download}
    if names := list(Author.objects.filter(member_id=user.id).values_list("name", flat=True)):
        account["imported_as"] = names
    if user.renamed_at is not None:
        account["renamed_at"] = format_time(user.renamed_at)
        account["former_names"] = list(user.former_names.order_by("reserved_until").values_list("name", flat=True))
        account["past_names"] = past_names.as_json(user)
    if apps := list(_apps(user)):
        account["apps"] = apps
    if user.invitation_note:
        account["invitation_note"] = user.invitation_note
    if (profile := Profile.objects.filter(user=user).first()) is not None:
        account["profile"] = {"about": profile.about, "picture_webp_base64": base64.b64encode(profile.picture).decode() or None}
    return account


def _apps(user: User) -> Iterator[Json]:
    for token in refresh_tokens.of(user):
        yield {
            "name": token.app_name,
            "created_at": format_time(token.created_at),
            "last_used_at": format_time(token.last_used_at),
        }


def _saved(user: User) -> Iterator[Json]:
    for saved in SavedPost.objects.filter(user=user).order_by("id").iterator():
        yield {"article_id": str(saved.article_id), "created_at": format_time(saved.created_at)}


def _blocks(user: User) -> Iterator[Json]:
    for block in Block.objects.filter(user=user).select_related("blocked").order_by("id").iterator():
        yield {"name": block.blocked.name, "created_at": format_time(block.created_at)}


def _visits(user: User) -> Iterator[Json]:
    """Yield the threads that the user has opened, with the time of the newest comment that they saw."""
    visits.write_all_of(user.id)  # Stores the visits that are still buffered in memory.
    for visit in Visit.objects.filter(user=user).order_by("article_id").iterator():
        line = {"article_id": str(visit.article_id), "comment_count": visit.comment_count, "seen_until": visit.until}
        yield line | ({"later_comment_ids": visit.later_ids.split()} if visit.later_ids else {})


def _mail(user: User) -> Iterator[Json]:
    if (subscription := subscription_of(user)) is not None:
        yield {name: getattr(subscription, name) for name in ("frequency", "is_limited", "language", "is_confirmed")}


def _lesson_choices(user: User) -> Iterator[Json]:
    for choice in Choice.objects.filter(user=user).order_by("drill"):
        yield {"drill": choice.drill, "answer": choice.answer}


def _lesson_results(user: User) -> Iterator[Json]:
    for result in Result.objects.filter(user=user).order_by("drill", "id").iterator():
        began_at = None if result.began_at is None else format_time(result.began_at)
        outcome = None if result.outcome is None else _with_listed_facts(result.outcome)
        yield {name: getattr(result, name) for name in LESSON_RESULT} | {"began_at": began_at, "outcome": outcome}


def _with_listed_facts(outcome: Json) -> Json:
    """Each drill has its own facts. As a list of names and values, they have a type in generated clients."""
    facts = [{"name": name, "value": str(value)} for name, value in outcome["facts"].items()]
    return outcome | {"facts": facts}


def _of_notifications(user: User) -> dict[str, Iterable[Json]]:
    """Return the notification data without others' texts. If that service is down, return a note about what is missing."""
    lists: dict[str, Iterable[Json]] = {}
    for name, path, fields in (
        ("notifications", "notifications/all", NOTIFICATION),
        ("mutes", "mutes", ("article_id",)),
        ("follows", "follows", FOLLOW),
    ):
        pages = pages_of(user, f"{settings.NOTIFICATION_URL}/v1/{path}", {"page_size": writings.PAGE})
        try:
            lists[name] = _fields(chain([next(pages)], pages), fields)  # Fetch the first page now, to detect an outage.
        except Unavailable:
            is_off = "notification" in settings.SERVICES_OFF
            why = "their service is off on this board" if is_off else "their service does not answer; download again later"
            return {"missing": [{"what": "notifications, mutes, follows", "why": why}]}
    return lists


def _reports(user: User) -> Iterator[Json]:
    """Yield the reports that the user made."""
    for report in Report.objects.filter(reporter=user).order_by("id").iterator():
        yield {
            "kind": report.kind,
            "subject_id": str(report.subject_id),
            "reason": report.reason,
            "note": report.note,
            "is_open": report.is_open,
            "created_at": format_time(report.created_at),
        }
