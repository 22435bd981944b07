"""Pure functions for the ids of the members who like an article, with which a member's read needs no other service.

Each liker is an entry beside the article's document, and the entry STATE says how far these can be trusted. They follow the like
events one version at a time. Where they cannot, `projection.change` drops them all, and `liker_loading` fetches them again.
So no id stays whose unlike was missed, and the deletion of an account, which takes back each of its likes, leaves none.
"""

from collections.abc import Sequence
from typing import Any, Final, TypedDict, cast

from board_events import article
from servicekit.envelope import Envelope
from servicekit.projections import Found

from read_view.documents import Counter, Document

STATE: Final = "state"
NO_LIKES = Counter(version=0, count=0)
NO_VERSION = -1  # No likes have this version, so likers that get it are dropped.


class State(TypedDict):
    version: int  # The `like_version` up to which events have been applied to the likers.
    cursor: str | None  # Where loading continues, or None if no page is left.
    loaded_at: int  # The `like_version` of the last loaded page. The likers are exact once `version` has reached it.


class LikerPage(TypedDict):
    """A response of the article service."""

    items: list[str]
    next_cursor: str | None
    like_version: int


def entry_keys(document: Document, event: Envelope) -> Sequence[str]:
    """Name the entries that an event's handler needs."""
    if event.type in (article.LIKED, article.UNLIKED):
        return (STATE, event.data["user_id"])
    return (STATE,) if event.type == article.LIKES_COUNTED else ()


def take_event(document: Document, event: Envelope) -> Document:
    """Add or remove the liker of a like event. The document already has the event's count."""
    if event.type == article.LIKES_COUNTED:  # It names nobody.
        return document
    user_id, version, is_liked = event.data["user_id"], event.data["like_version"], event.type == article.LIKED
    state = _state(document)
    entries = document.get("entries", {}).copy()
    if state is None:
        is_only_liker = is_liked and _likes(document) == Counter(version=version, count=1)
        if not is_only_liker:
            return document
        return _with(document, State(version=version, cursor=None, loaded_at=0), {user_id: True})
    if version <= state["version"]:
        # An old event that contradicts the likers may come from a restored database, which uses its versions a second time.
        agrees = is_liked == (user_id in entries)
        return document if agrees else _with(document, state | {"version": NO_VERSION}, entries)
    if version > state["version"] + 1:  # An event is missing, so the likers fall out of step.
        return document
    if is_liked:
        entries[user_id] = True
    else:
        entries.pop(user_id, None)
    return _with(document, state | {"version": version}, entries)


def take_page(document: Document, cursor: str | None, page: LikerPage) -> Document | None:
    """Add the page that was requested with `cursor`, or return None if it does not fit.

    A page may be ahead of the document, because the events between the two then only repeat what it says. It may not be behind,
    or it could bring back a member whose unlike has been applied.
    """
    state, version = _state(document), _likes(document)["version"]
    if state is None:
        is_next = cursor is None
    else:
        is_next = cursor is not None and state["cursor"] == cursor and state["version"] == version
    if not is_next or page["like_version"] < version:
        return None
    new_state = State(version=version, cursor=page["next_cursor"], loaded_at=page["like_version"])
    return _with(document, new_state, dict.fromkeys(page["items"], True))


def are_out_of_step(document: Document) -> bool:
    """Whether the likers belong to another version than the count. It is False if STATE was not loaded."""
    state = _state(document)
    return state is not None and state["version"] != _likes(document)["version"]


def are_wrong(found: Found) -> bool:
    """Whether the likers of an article that was read with STATE have to be dropped."""
    state, likes = found.entries.get(STATE), _likes(found.document or {})
    if state is None:
        return found.entry_count > 0
    liker_count = found.entry_count - 1  # STATE is an entry too.
    return state["version"] != likes["version"] or (_is_complete(state) and liker_count != likes["count"])


def are_known(found: Found) -> bool:
    """Whether an article that was read with STATE has exactly the likers that its count stands for."""
    return STATE in found.entries and _is_complete(found.entries[STATE]) and not are_wrong(found)


def _is_complete(state: State) -> bool:
    return state["cursor"] is None and state["version"] >= state["loaded_at"]


def _likes(document: Document) -> Counter:
    return document.get("likes", NO_LIKES)


def _state(document: Document) -> State | None:
    return cast("State | None", document.get("entries", {}).get(STATE))


def _with(document: Document, state: State, entries: dict[str, Any]) -> Document:
    with_state = entries.copy()
    with_state[STATE] = state
    return {**document, "entries": with_state}
