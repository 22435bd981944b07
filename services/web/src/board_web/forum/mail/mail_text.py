"""Builds the text and headers of notification mails, in the active language.

Titles and texts are fetched from their services on behalf of the recipient just before sending, so they are never out of date. A
notification's `cause` is the key of the event behind it, such as "comment:17". Two values of its `kind` are special here: a
"decision" is a moderator's action, and a "notice" is a post that staff announce. The services call a post an "article".
"""

from collections.abc import Iterable
from datetime import datetime
from typing import NamedTuple

from board_events.fields import Poll
from board_rules.text_limits import COMMENT_MAX
from django.core.mail import EmailMessage
from django.urls import reverse
from django.utils import dateformat, timezone
from django.utils.translation import gettext as _
from django.utils.translation import ngettext

from board_web.accounts.models import User
from board_web.base import deployment
from board_web.base.site.current import current
from board_web.forum.mail import mailer
from board_web.forum.mail.mail_html import Entry, Link, PollSummary, Section, formatted
from board_web.forum.mail.models import Frequency, MailItem, Subscription
from board_web.forum.notifications.kinds import kind_named
from board_web.forum.notifications.wording import address_of, headline
from board_web.shared.clients import board
from board_web.shared.clients.schemas import Article, Comment, Notification, NotificationPage
from board_web.shared.markup import direction, markdown

# The most characters of a text in a mail. Every comment fits, with the list markers that are added. A longer post is cut.
TEXT_MAX = COMMENT_MAX + 1000
# Users' text is indented, so that it cannot pass for another entry or for the board's own words.
INDENT = "  "


class Mail(NamedTuple):
    """A message, the causes that count as mailed once it is sent, and the `_post_key` of each post that it contains in full."""

    message: EmailMessage
    causes: set[str]
    post_keys: frozenset[str] = frozenset()


def mails_for(subscription: Subscription, found: NotificationPage, causes: set[str]) -> list[Mail]:
    """Return one mail for each post, or one digest. Raises Refused or Unavailable if the texts cannot be read."""
    articles = _fetch_articles(subscription.user, found["items"])
    items = _with_current_texts(subscription.user, found["items"], articles)
    whole_posts = _whole_posts(items, articles)
    keys = {cause: _post_key(article) for cause, article in whole_posts.items()}
    items = _without_repeats(subscription, items, keys)
    if not items:
        return []
    polls = _polls_of(whole_posts)

    def mail_of(group: list[Notification], unread: int, covered_causes: set[str]) -> Mail:
        message = message_for(subscription, found | {"items": group, "unread": unread}, polls)
        post_keys = frozenset(keys[item["cause"]] for item in group if item["cause"] in keys)
        return Mail(message, covered_causes, post_keys)

    if subscription.frequency == Frequency.DAILY:
        dropped_count = len(found["items"]) - len(items)
        return [mail_of(items, found["unread"] - dropped_count, set(causes))]
    mails = []
    for group in _grouped(items, "article_id"):
        causes_of_group = {item["cause"] for item in group}
        mails.append(mail_of(group, len(group), causes_of_group))
    return mails


def _fetch_articles(reader: User, items: list[Notification]) -> dict[str, Article]:
    ids = sorted({item["article_id"] for item in items if item["article_id"]})
    if not ids:
        return {}
    return {article["id"]: article for article in board.article_states(ids, reader)}


def _fetch_visible_comments(reader: User, items: list[Notification]) -> dict[str, Comment]:
    ids = sorted({item["comment_id"] for item in items if item["comment_id"]})
    if not ids:
        return {}
    return {comment["id"]: comment for comment in board.comment_states(ids, reader) if not comment["hidden_reason"]}


def _whole_posts(items: list[Notification], articles: dict[str, Article]) -> dict[str, Article]:
    """Return the posts that a mail would contain in full, by the causes of their notifications."""
    return {item["cause"]: articles[item["article_id"] or ""] for item in items if _is_whole_post(item)}


def _polls_of(posts: dict[str, Article]) -> dict[str, PollSummary]:
    polls = {}
    for cause, post in posts.items():
        if poll := post.get("poll"):
            polls[cause] = _poll_summary(poll, is_locked=post["locked"])
    return polls


def _poll_summary(poll: Poll, *, is_locked: bool) -> PollSummary:
    notes = [_("Readers see who chose what.") if poll["names_shown"] else _("Names are hidden.")]
    if poll["multiple"]:
        notes.append(_("You can choose several options."))
    is_over = False
    if poll["closes_at"]:
        current.load()  # This applies the site's time zone, which staff may have changed since the worker's last mail.
        closes_at = timezone.localtime(datetime.fromisoformat(poll["closes_at"]))
        notes.append(_("Deadline") + " " + dateformat.format(closes_at, "Y-m-d H:i T"))
        is_over = closes_at <= timezone.now()
    notes.append(_("Voting is closed.") if is_over or is_locked else _("Open the post to vote."))
    options = [direction.one_line(option) for option in poll["options"]]
    return PollSummary(direction.one_line(poll["question"]), options, notes)


def _is_whole_post(item: Notification) -> bool:
    has_text = item["kind"] != "decision" and kind_named(item["kind"]).mail_has_text
    return has_text and bool(item["title"]) and not item["comment_id"]


def _post_key(article: Article) -> str:
    """Return a key for the post's current text. An edit changes the key, and a move does not."""
    return f"post:{article['id']}-{datetime.fromisoformat(article['modified_at']).timestamp() * 1000:.0f}"


def _without_repeats(subscription: Subscription, items: list[Notification], keys: dict[str, str]) -> list[Notification]:
    """Drop repeats of a post, which can arrive by a follow or mention and as a staff notice. The notice is preferred."""
    mailed_keys = set(MailItem.objects.filter(subscription=subscription, cause__in=keys.values()).values_list("cause", flat=True))
    notice_keys = {keys[item["cause"]] for item in items if item["kind"] == "notice" and item["cause"] in keys}
    # A notice yields only to an earlier mail. Any other item also yields to a notice in `items`.
    all_keys = mailed_keys | notice_keys
    return [item for item in items if keys.get(item["cause"]) not in (mailed_keys if item["kind"] == "notice" else all_keys)]


def _with_current_texts(reader: User, items: list[Notification], articles: dict[str, Article]) -> list[Notification]:
    """Put each whole text in place of its excerpt, and leave out what the reader cannot open any more."""
    comments = _fetch_visible_comments(reader, items)
    updated = []
    for item in items:
        article = articles.get(item["article_id"] or "")
        comment = comments.get(item["comment_id"] or "")
        if _is_still_mailed(item, article, comment):
            updated.append(_with_text(item, article, comment))
    return updated


def _is_still_mailed(item: Notification, article: Article | None, comment: Comment | None) -> bool:
    """Whether to mail this notification. `article` and `comment` are None if they are deleted, hidden or unreadable."""
    if item["kind"] == "decision" or item["article_id"] is None:
        return True
    if item["comment_id"] and comment is None:
        return False
    return article is not None


def _with_text(item: Notification, article: Article | None, comment: Comment | None) -> Notification:
    if article is None:
        return item | {"title": "", "excerpt": ""}
    # A notification has no title if the reader has blocked the post's author, or that account is deleted. Keep it blank.
    title = article["title"] if item["title"] and not article.get("is_emptied") else ""
    if comment is not None and kind_named(item["kind"]).mail_has_text:
        text = comment["content"]
    elif _is_whole_post(item):
        text = article["content"]
    else:
        text = ""
    return item | {"title": title, "excerpt": text}


def _grouped(items: Iterable[Notification], *fields: str) -> list[list[Notification]]:
    groups: dict[tuple[object, ...], list[Notification]] = {}
    for item in items:
        groups.setdefault(tuple(map(item.get, fields)), []).append(item)
    return list(groups.values())


def message_for(subscription: Subscription, found: NotificationPage, polls: dict[str, PollSummary] | None = None) -> EmailMessage:
    """Build one mail of these notifications. If all are about one post, mail programs thread it with others about that post.

    `polls` has the polls to show, by the causes of their notifications.
    """
    items, count = found["items"], found["unread"]
    names = dict(User.objects.filter(id__in=[item["actor_id"] for item in items if item["actor_id"]]).values_list("id", "name"))
    posts = _grouped(items, "article_id")
    sections = [_section(group, names, polls or {}) for post in posts for group in _grouped(post, "kind", "action")]
    paragraphs = [text for section in sections for text in (_heading(section), *map(_paragraph, section.entries)) if text]
    overflow = []  # A closing line about the notifications that did not fit.
    if (more := count - sum(item["count"] for item in items)) > 0:
        overflow.append(ngettext("And %(count)d more notification.", "And %(count)d more notifications.", more) % {"count": more})
    unsubscribe = deployment.absolute(None, reverse("personal:unsubscribe", query={"key": subscription.unsubscribe_key}))
    list_url, settings_url = (deployment.absolute(None, reverse(name)) for name in ("notifications:list", "personal:mail"))
    footer = (
        "-- ",
        _("All notifications: %(link)s") % {"link": list_url},
        _("Choose how often you get e-mail: %(link)s") % {"link": settings_url},
        _("Unsubscribe: %(link)s") % {"link": unsubscribe},
    )
    heading = ngettext("%(count)d new notification", "%(count)d new notifications", count) % {"count": count}
    headers = {"List-Unsubscribe": f"<{unsubscribe}>", "List-Unsubscribe-Post": "List-Unsubscribe=One-Click"}
    button = all_link = Link(_("See all notifications"), list_url)
    if len(posts) == 1 and items[0]["article_id"]:
        # The subject is the post's title, because some mail programs thread only mails with the same subject.
        subject = direction.one_line(items[0]["title"] or "") or _heading(sections[0])
        headers |= _thread_headers(subscription.user, items)
        if url := sections[0].entries[0].url:
            heading, button = subject, Link(_("Open the post"), url)
    else:
        subject = _heading(sections[0]) if len(sections) == 1 else heading
    return mailer.compose(
        subscription.user,
        subject,
        [*paragraphs, *overflow, "\n".join(footer)],
        headers,
        heading=heading,
        post_url="" if button is all_link else button.url,
        sections=sections,
        content=[*overflow, button.url],
        button=button,
        footer=[all_link, Link(_("Choose how often you get e-mail"), settings_url), Link(_("Unsubscribe"), unsubscribe)],
    )


def _thread_headers(reader: User, items: list[Notification]) -> dict[str, str]:
    """Make the mail about a new post the thread's root. Others refer to it, even if it was never sent (RFC 5322, 3.6.4)."""
    article_id = items[0]["article_id"]
    root_id = mailer.message_id(f"post.{article_id}.{reader.id}")
    # A member is notified of each cause only once, so no other mail has this id.
    if any(item.get("cause") == f"article:{article_id}" for item in items):
        return {"Message-ID": root_id}
    return {"In-Reply-To": root_id, "References": root_id}


def _section(items: list[Notification], names: dict[int, str], polls: dict[str, PollSummary]) -> Section:
    first = items[0]
    count = sum(item["count"] for item in items)
    title = direction.one_line(first["title"] or "")
    entries = [_entry(item, names, polls.get(item.get("cause", ""))) for item in items]
    return Section(headline(first | {"count": count}), title, entries)


def _entry(item: Notification, names: dict[int, str], poll: PollSummary | None) -> Entry:
    writer_id = int(item["actor_id"] or 0)
    reason = direction.one_line(item["reason"] or "")
    path = address_of(item, item["first_comment_id"])
    url = deployment.absolute(None, path) if path else ""
    text = html = ""
    if item["excerpt"]:
        text = markdown.as_text(item["excerpt"], TEXT_MAX)
        html = formatted(item["excerpt"], url, TEXT_MAX)
    return Entry(writer_id, names.get(writer_id, ""), text, reason, url, html, poll)


def _heading(section: Section) -> str:
    return ": ".join(filter(None, (section.headline, section.title)))


def _paragraph(entry: Entry) -> str:
    reason = f"{_('Reason:')} {entry.reason}" if entry.reason else ""
    indented = "\n".join(f"{INDENT}{line}".rstrip() for line in entry.text.split("\n"))
    writer = f"{entry.writer}:" if entry.writer else ""
    poll = _poll_paragraph(entry.poll) if entry.poll else ""
    return "\n".join(filter(None, (writer, indented, poll, reason, entry.url)))


def _poll_paragraph(poll: PollSummary) -> str:
    options = [f"{INDENT}- {option}" for option in poll.options]
    return "\n".join(["", _("Poll") + ":", INDENT + poll.question, *options, *poll.notes])
