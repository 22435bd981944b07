"""The consumer group "$name", which reads article-topic.

What a handler writes is committed together with the event's offset.
"""

from board_events import article
from servicekit.envelope import Envelope
from servicekit.inbox import handles
from servicekit.inbox.rebuilding import rebuild_of

from $package.models import Article


@handles(article.CREATED)
@handles(article.UPDATED)
def count_words(event: Envelope[article.Written]) -> None:
    words = len(event.data["content"].split())
    save_unless_late(Article(id=int(event.subject), version=event.data["version"], words=words))


@handles(article.HIDDEN)
@handles(article.DELETED)
def forget_words(event: Envelope[article.Removed]) -> None:
    """Overwrite all that came from the text, and keep the version."""
    save_unless_late(Article(id=int(event.subject), version=event.data["version"]))


def save_unless_late(row: Article) -> None:
    """A late event must not undo an edit or a deletion."""
    if not Article.objects.filter(id=row.id, version__gt=row.version).exists():
        row.save()


rebuild = rebuild_of(Article)  # `republish` and `restore` empty these tables, and handle the whole log again.
