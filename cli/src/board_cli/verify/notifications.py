"""Checks each member's notifications against the event log, for `board verify`: exactly one per cause, with the right text.

A cause is a post or comment (a `Text`) or a moderation decision. `Causes` has them as read from the log: `left` are the deleted
accounts, and a text's `beginning` is its title or first words, or None once it is deleted or hidden.
Some notifications are allowed but not required: for `@name` in code or with a Korean suffix attached, which the service may take
for a mention; for decisions and comments that a purge has erased from the log; and for follows and staff notices, which have no
events. These too must be the only one for their cause, and have the right text.
Of a kind that is not in KINDS, only the title and the excerpt are checked, so a new kind needs no change here.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator
from datetime import UTC, datetime, timedelta

from board_cli.running.clients.api import Json
from board_cli.verify import excerpts
from board_cli.verify.causes import Causes, Key, Text, fold, hash_name, is_imported
from board_cli.verify.compare import Differences

KINDS = ("comment", "reply", "mention", "thread", "post", "notice", "decision")  # Those whose causes are known here.
RETENTION = timedelta(days=89)  # One day less than the service keeps notifications.
MENTIONS_MAX = 10  # The mentions in a text with more `@` than this are not required.
_NAME_MAX = 20
ABOUT_ALL_TEXTS = ("remove_articles", "remove_comments")  # Moderation actions whose subject is a user, not one text.
_PLAIN_MENTION = re.compile(r"(?<!\S)@(\S+)")  # `@name` as a whole word.
_MAY_BE_CODE_OR_QUOTE = re.compile(r"`|~~~|    |\t|>")  # Markdown's backticks, fences, indentation and quotation mark.
Cause = tuple[str, ...]  # The key of a text, or "decision" followed by its action, subject and time.


def people_in(causes: Causes) -> list[str]:
    """Return the ids of all users who could have a notification."""
    writers = {text.writer_id for text in causes.texts.values() if text.writer_id}
    return sorted((causes.members.keys() | writers) - causes.left.keys())


def compare_notifications(
    causes: Causes, people: Iterable[str], notifications_of: Callable[[str], Iterable[Json]], differences: Differences
) -> None:
    counts_by_person: dict[str, Counter[Cause]] = {}
    # `@John Smith` may have notified a member who has another name by now. It then requires no notification for John.
    sent_to_renamed: set[Cause] = set()
    # A member gets one notification for a text, so another kind from its writer may take the place of the required one.
    replaced: set[tuple[str, Cause]] = set()
    for person in people:
        counts_by_person[person] = Counter()
        for item in notifications_of(person):
            _compare_texts(causes, person, item, differences)
            if item["kind"] not in KINDS:
                if item["actor_id"] == _writer(causes, _text_key(item)):
                    replaced.add((person, _text_key(item)))
                continue
            counts_by_person[person][_cause(item)] += 1
            _compare_reason(causes, person, item, differences)
            if person in causes.renamed and item["kind"] in ("mention", "reply"):
                sent_to_renamed.add(_cause(item))
    required_counts: defaultdict[str, Counter[Cause]] = defaultdict(Counter)
    for person, cause in (*_required_by_texts(causes, sent_to_renamed), *_required_by_decisions(causes)):
        if (person, cause) not in replaced:
            required_counts[person][cause] += 1
    for person, actual_counts in counts_by_person.items():
        for cause in sorted(actual_counts.keys() | required_counts[person].keys()):
            count = required_counts[person][cause] or 1  # A notification that is not required may still exist once.
            differences.expect(f"notification, user {person}, how many of {' '.join(cause)}", count, actual_counts[cause])


def _cause(item: Json) -> Cause:
    if item["kind"] == "notice":
        return "notice", item["article_id"]
    kind, text_id = _text_key(item)
    return ("decision", item["action"], text_id, item["created_at"]) if item["kind"] == "decision" else (kind, text_id)


def _text_key(item: Json) -> Key:
    return ("comment", item["comment_id"]) if item["comment_id"] else ("article", item["article_id"] or "")


def _is_shown(causes: Causes, text: Text | None) -> bool:
    article = causes.texts.get(("article", text.article_id)) if text is not None else None
    if text is None or article is None or text.writer_id in causes.left:
        return False
    return text.beginning is not None and article.beginning is not None


def _writer(causes: Causes, key: Key) -> str | None:
    return causes.texts[key].writer_id if key in causes.texts else None


def _required_by_texts(causes: Causes, sent_to_renamed: set[Cause]) -> Iterator[tuple[str, Cause]]:
    """Yield the user and cause of each required notification: for the post's writer, the parent's writer, and mentioned users."""
    oldest = datetime.now(UTC) - RETENTION
    by_name = {name: (user_id, named_at) for user_id, (name, named_at) in causes.members.items()}
    # `@John Smith` need not mean the user John, so a name that is the first word of a longer name requires no notification.
    for first_word in [name.split()[0] for name in by_name if " " in name]:
        by_name.pop(first_word, None)
    for key, text in causes.texts.items():
        if text.created_at is None or text.created_at < oldest or is_imported(key[1]) or not _is_shown(causes, text):
            continue
        recipients = {_writer(causes, ("article", text.article_id)), _writer(causes, ("comment", text.parent_id or ""))}
        has_plain_mentions = text.content.count("@") <= MENTIONS_MAX and not _MAY_BE_CODE_OR_QUOTE.search(text.content)
        # A mention that staff have added notifies nobody.
        if has_plain_mentions and not text.edited_by_staff and key not in sent_to_renamed:
            mentions = filter(None, map(by_name.get, _plain_mentions(causes, fold(text.content))))
            recipients |= {user_id for user_id, named_at in mentions if named_at <= text.created_at}
        yield from ((user_id, key) for user_id in recipients if user_id and user_id != text.writer_id)


def _plain_mentions(causes: Causes, content: str) -> Iterator[str]:
    """Yield each `@name`, unless the text continues it to a longer name that somebody has or had."""
    for match in _PLAIN_MENTION.finditer(content):
        phrase = content[match.start(1) : match.start(1) + _NAME_MAX]
        longer_names = (phrase[:end] for end in range(len(match[1]) + 1, len(phrase) + 1))
        if causes.name_hashes.isdisjoint(map(hash_name, longer_names)):
            yield match[1]


def _required_by_decisions(causes: Causes) -> Iterator[tuple[str, Cause]]:
    oldest = datetime.now(UTC) - RETENTION
    for decision in causes.decisions.values():
        is_about_all = decision["action"] in ABOUT_ALL_TEXTS
        writer_id = decision["subject_id"] if is_about_all else _writer(causes, (decision["kind"], decision["subject_id"]))
        if writer_id and writer_id != decision["staff_id"] and datetime.fromisoformat(decision["created_at"]) >= oldest:
            text_id = "" if is_about_all else decision["subject_id"]
            yield writer_id, ("decision", decision["action"], text_id, decision["created_at"])


def _compare_texts(causes: Causes, person: str, item: Json, differences: Differences) -> None:
    """Check one notification's title and excerpt."""
    name = f"notification {item['id']} of user {person}"
    article = causes.texts.get(("article", item["article_id"]))
    text = causes.texts.get(_text_key(item))
    title = article.beginning if article is not None and article.writer_id not in causes.left else None
    # The service leaves out the title of a post whose writer the member has blocked. Blocks are private, and not in the log.
    is_blocked = item.get("article_blocked")
    # It also does once the writer has left. After a restore, the log has no trace of such an account but its emptied posts.
    may_have_left = article is not None and article.is_emptied and article.writer_id not in causes.members
    if is_blocked or (may_have_left and not item["title"]):
        title = None
    differences.expect(f"{name}, title", title or "", item["title"])
    beginning = text.beginning if text is not None and item["comment_id"] and _is_shown(causes, text) else None
    if not (beginning and item["excerpt"] is not None and excerpts.agrees(item["excerpt"], beginning, is_whole=False)):
        differences.expect(f"{name}, excerpt", beginning or "", item["excerpt"])


def _compare_reason(causes: Causes, person: str, item: Json, differences: Differences) -> None:
    """Check that this user may have received the notification."""
    name = f"notification {item['id']} of user {person}"
    text = causes.texts.get(_text_key(item))
    if item["kind"] == "notice":
        differences.expect(f"{name}, its post can be read", True, text is not None and text.beginning is not None)
        return
    if item["kind"] == "decision":  # It must go to the text's writer. If the log does not name the writer, any user passes.
        differences.expect(f"{name}, the writer of its text", (text and text.writer_id) or person, person)
        return
    differences.expect(f"{name}, its text can be read", True, _is_shown(causes, text))
    if text is not None and _is_shown(causes, text):
        differences.expect(f"{name}, actor", text.writer_id, item["actor_id"])
        differences.expect(f"{name}, is a {item['kind']} for that user", True, _has_reason(causes, person, text, item["kind"]))


def _has_reason(causes: Causes, person: str, text: Text, kind: str) -> bool:
    """Return whether the text justifies a notification of this kind for this user. Nobody is notified of their own text."""
    if person == text.writer_id:
        return False
    if kind in ("thread", "post"):  # "thread" is a comment in a followed thread, and "post" a post on a followed board.
        is_post = text is causes.texts[("article", text.article_id)]
        return is_post == (kind == "post")
    if kind == "mention" and person in causes.renamed:  # A purge erases former names from the log, so any mention passes.
        return "@" in fold(text.content)
    if kind == "mention":
        return person in causes.members and f"@{causes.members[person][0]}" in fold(text.content)
    if kind == "reply":  # The writer is None if the log no longer has the parent comment; then any user passes.
        return text.parent_id is not None and _writer(causes, ("comment", text.parent_id)) in (person, None)
    return _writer(causes, ("article", text.article_id)) == person
