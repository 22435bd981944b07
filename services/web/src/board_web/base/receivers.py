"""Connects signal receivers by their dotted paths, for the apps' `ready` methods.

Every management command runs those methods, also the steps of a backup or a purge, which run beside the whole board. Importing
the receivers there would load the mailer, the Markdown parser and the HTTP client into commands that use none of them.
"""

from django.dispatch import Signal
from django.utils.module_loading import import_string


def connect_lazily(signal: Signal, path: str, sender: object = None) -> None:
    """Connect the function at `path`, which is imported when the signal is first sent."""

    def receive(**arguments: object) -> object:
        return import_string(path)(**arguments)

    # Nothing else refers to `receive`, so a weak reference would lose it. The id keeps a second call from connecting it twice.
    signal.connect(receive, sender=sender, weak=False, dispatch_uid=path)
