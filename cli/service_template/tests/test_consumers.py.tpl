"""Tests of the event handlers. Run them with ./board test $name."""

from types import SimpleNamespace

from $package.consumers import count_words, forget_words
from $package.models import Article


def event(version: int, **data: str) -> SimpleNamespace:
    return SimpleNamespace(subject="7", data={"version": version, **data})


def test_the_newest_version_counts(database: object) -> None:
    count_words(event(2, content="three short words"))
    count_words(event(1, content="late"))
    assert Article.objects.get(id=7).words == 3

    forget_words(event(3))
    count_words(event(2, content="three short words"))
    assert Article.objects.get(id=7).words is None
