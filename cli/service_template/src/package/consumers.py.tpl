"""Handles the events of article-topic. What a handler writes is committed together with the event's offset."""

from board_events import article
from servicekit.envelope import Envelope
from servicekit.inbox import handles
from servicekit.inbox.rebuilding import rebuild_of

from $package.models import Article


@handles(article.CREATED)
@handles(article.UPDATED)
@handles(article.HIDDEN)
@handles(article.DELETED)
def count_words(event: Envelope) -> None:
    article_id, version = int(event.subject), event.aggregateversion or 0
    if Article.objects.filter(id=article_id, version__gt=version).exists():
        return  # A late event must not undo an edit or a deletion.
    # The event of a deleted or hidden article has no content. Overwrite all that came from the text, and keep the version.
    words = len(event.data["content"].split()) if "content" in event.data else None
    Article.objects.update_or_create(id=article_id, defaults={"version": version, "words": words})


rebuild = rebuild_of(Article)  # `republish` and `restore` empty these tables, and handle the whole log again.
