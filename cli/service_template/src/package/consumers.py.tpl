"""The consumer group "$name", which reads article-topic.

What a handler writes is committed together with the event's offset.
"""

from board_events import article
from board_events.topics import ARTICLE_TOPIC
from django.conf import settings
from servicekit.envelope import Envelope
from servicekit.inbox import InboxGroup, rebuild_of

from $package.models import Article

group = InboxGroup(settings.INBOX_GROUP, topics=[ARTICLE_TOPIC])


@group.handles(article.CREATED)
@group.handles(article.UPDATED)
def count_words(event: Envelope[article.Written]) -> None:
    words = len(event.data["content"].split())
    save_unless_late(Article(id=int(event.subject), version=event.data["version"], words=words))


@group.handles(article.HIDDEN)
@group.handles(article.DELETED)
def forget_words(event: Envelope[article.Removed]) -> None:
    """Overwrite all that came from the text, and keep the version."""
    save_unless_late(Article(id=int(event.subject), version=event.data["version"]))


def save_unless_late(row: Article) -> None:
    """Replace the whole row, so that a deletion clears every column. A late event must not undo an edit or a deletion.

    Keep what other events say, such as a count of likes, in another model.
    """
    if not Article.objects.filter(id=row.id, version__gt=row.version).exists():
        row.save()


rebuild = rebuild_of(Article)  # `republish` and `restore` empty these tables, and handle the whole log again.
