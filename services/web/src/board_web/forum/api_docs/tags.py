"""Groups the operations of the joined OpenAPI document by task, and gives each a summary for the list on the page."""

from dataclasses import dataclass
from fnmatch import fnmatchcase

from django.utils.translation import gettext, gettext_noop

from board_web.forum.api_docs.joining import BOARD_SERVICES, Json, Operation, operations


@dataclass(frozen=True)
class Tag:
    """A task. Its `patterns` have shell wildcards, and are matched with texts such as `post /v1/articles`."""

    name: str
    description: str
    patterns: tuple[str, ...]


# In the order of the page. An operation gets the first tag that matches, or else the name of its service.
TAGS = (
    Tag("Posts", gettext_noop("Write, read, change and delete posts."), ("* /v1/articles", "* /v1/articles/{article_id}")),
    Tag(
        "Comments",
        gettext_noop("Comment on a post, reply, and read a thread."),
        (
            "get /v1/threads/*",
            "* /v1/comments",
            "* /v1/comments/{comment_id}",
            "* /v1/comments/*/place",
            "* /v1/comment-*",
            "* /v1/articles/*comment*",
        ),
    ),
    Tag(
        "Lists and search",
        gettext_noop("Boards, posts with their names and counts, popular posts and search."),
        (
            "get /v1/boards",
            "* /v1/home",
            "* /v1/lists/*",
            "* /read-view/*",
            "* /v1/popular",
            "* /v1/search",
            "* /v1/members*",
            "* /v1/site",
            "* /v1/changes",
        ),
    ),
    Tag(
        "Reactions",
        gettext_noop("Likes, views and polls."),
        ("* /v1/articles/*/likes*", "* /v1/articles/*/views", "* /v1/articles/*/poll", "*/votes/me", "* /v1/saved*"),
    ),
    Tag(
        "Accounts",
        gettext_noop("Sign up, get a token, and export or erase what you wrote."),
        ("* /v1/accounts*", "* /v1/tokens*", "* /v1/writers/*", "* /v1/articles/*/text"),
    ),
    Tag("Kafka", gettext_noop("The offsets and lag of the consumer groups."), ("* /v1/console/*",)),
    Tag("Uploads", gettext_noop("Pictures and files for posts and comments."), ("* /v1/pictures*", "* /v1/files*")),
    Tag(
        "Notifications",
        gettext_noop("Read notifications, and choose what to follow."),
        ("* /v1/notifications*", "* /v1/follows*", "* /v1/mutes*", "* /v1/threads/*", "* /v1/blocks*"),
    ),
    Tag(
        "Moderation",
        gettext_noop("What staff decide, and the public log of it."),
        (
            "* /v1/boards*",
            "* /v1/reports",
            "*/hidden",
            "*/locked",
            "*/pinned",
            "*/board",
            "*/v1/decisions",
            "* /v1/notices/*",
        ),
    ),
)


def add_to(document: Json) -> None:
    """Replace the services' own tags, which only repeat the first word of each path."""
    used = set()
    for operation in operations(document["paths"]):
        name = _tag_name(operation)
        used.add(name)
        operation.fields["tags"] = [name]
        description = " ".join(operation.fields.get("description", "").split())
        first_sentence = description.partition(". ")[0].removesuffix(".").replace("`", "")
        if first_sentence:
            operation.fields.setdefault("summary", first_sentence)
    # Within a task, the routes with short paths are the basic ones, so they come first.
    document["paths"] = {path: document["paths"][path] for path in sorted(document["paths"], key=len)}
    document["tags"] = [{"name": tag.name, "description": tag.description} for tag in TAGS if tag.name in used]
    service_names = used - {tag.name for tag in TAGS}
    document["tags"] += [{"name": name} for name in sorted(service_names)]


def translated_descriptions() -> dict[str, str]:
    """Return each tag's description in the visitor's language. The document itself is always in English."""
    return {tag.name: gettext(tag.description) for tag in TAGS}


def _tag_name(operation: Operation) -> str:
    service: str = operation.fields["x-service"]
    if service in BOARD_SERVICES:
        for tag in TAGS:
            if any(fnmatchcase(f"{operation.method} {operation.path}", pattern) for pattern in tag.patterns):
                return tag.name
    return service
