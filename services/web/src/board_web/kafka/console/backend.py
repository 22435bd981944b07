"""What the console's pages need from the process that serves them: snapshots, access rules, and knowledge about topics.

The pages work for any Kafka cluster. `board_backend` implements this interface for a board, and `standalone.backend` for
`./board console`, which has only the cluster.
"""

from abc import ABC, abstractmethod
from collections.abc import Collection, Mapping, Sequence
from functools import cache
from typing import Any, NamedTuple

from django.conf import settings
from django.http import HttpRequest
from django.utils.module_loading import import_string
from django.utils.translation import gettext as _
from redis import Redis
from servicekit.envelope import Kind
from tinykraft_cluster.conversation import NoResponse
from tinykraft_cluster.values import Cluster, Partition
from tinykraft_wire.record.records import Record

from board_web.kafka.console.snapshot_store import Stored
from board_web.shared.clients.schemas import Article, Comment
from board_web.shared.ui.reversing import cached_reverse

_BOARD = "board_web.kafka.console.board_backend.BoardBackend"
_STANDALONE = "board_web.kafka.standalone.backend.StandaloneBackend"


class Tab(NamedTuple):
    """A link in the console's navigation. A page marks its own tab by `name`."""

    name: str
    label: str
    url: str


class Backend(ABC):
    """The surroundings of the console. Templates get the process's instance as `backend`."""

    # Where the sampler's results are.

    @abstractmethod
    def stored_snapshot(self, at_ms: int | None) -> Stored | None:
        """Return the stored snapshot of this time, or the current one. Raises RedisError."""

    @abstractmethod
    def history_client(self) -> Redis:
        """Return the client with which pages read the history of offsets."""

    @abstractmethod
    def keep_recording(self) -> None:
        """Make sure that the history of offsets is recorded for a while, even if no page is open."""

    # Who may see what.

    @abstractmethod
    def is_public(self, request: HttpRequest) -> bool:
        """Return whether the console is open to this visitor without a staff account."""

    @abstractmethod
    def shows_raw(self, request: HttpRequest, topic: str, *, is_shared: bool = False) -> bool:
        """Return whether a page shows raw keys, values and headers. A shared page is rendered once for all its viewers."""

    @abstractmethod
    def readable_texts(self, article_ids: list[str], comment_ids: list[str]) -> tuple[dict[str, Article], dict[str, Comment]]:
        """Return those of these posts and comments that everybody can read now, by their ids."""

    # The requests that a page sends to the brokers.

    @property
    @abstractmethod
    def timeout_seconds(self) -> float:
        """How long a page waits for a broker."""

    @abstractmethod
    def handle_failed_request(self, error: NoResponse) -> None:
        """Return if the page can go on without the response, or raise an exception that replaces the page."""

    # What is known about the topics, beyond what the brokers say.

    @property
    @abstractmethod
    def own_topics(self) -> Sequence[str]:
        """The topics that the diagram shows even if no group reads them."""

    @abstractmethod
    def producer_of(self, topic: str) -> str:
        """Return the service that writes to this topic, or an empty string if it is unknown."""

    @property
    @abstractmethod
    def unknown_producers_label(self) -> str:
        """What the diagram calls the producers of the other topics."""

    @abstractmethod
    def charted_topics(self, cluster: Cluster) -> Collection[str]:
        """Return the topics whose readers get a small chart on the front page."""

    @property
    @abstractmethod
    def event_kinds(self) -> Mapping[str, Kind]:
        """The known types of events, by which a topic can be searched."""

    @abstractmethod
    def has_tasks(self, topic: str) -> bool:
        """Return whether the topic's records may contain the arguments of Celery tasks."""

    @abstractmethod
    def dead_letter_counts(self, cluster: Cluster, past_ms: int | None) -> Mapping[str, int]:
        """Count the open dead letters of each group. For a snapshot of the past, `past_ms` is its time."""

    @abstractmethod
    def record_context(self, cluster: Cluster, partition: Partition, record: Record) -> dict[str, Any]:
        """Return further variables for the template of a record's page."""

    @abstractmethod
    def map_context(self) -> dict[str, Any]:
        """Return further variables for the template of the front page. They describe the present, and have no history."""

    # Where the pages lead.

    @property
    @abstractmethod
    def links(self) -> Mapping[str, str]:
        """The URLs of related pages, by name. A template leaves out a link that is not here."""

    @property
    @abstractmethod
    def brokers_command(self) -> str:
        """The command that changes the number of brokers, or an empty string if there is none."""

    @property
    def tabs(self) -> list[Tab]:
        """The console's navigation: the pages about the cluster, and those of `links` that have a tab."""
        urls = {name: cached_reverse(f"console:{name}") for name in ("map", "topics", "groups", "transactions", "quorum")}
        urls.update(self.links)
        labels = {
            "map": _("Map"),
            "topics": _("Topics"),
            "groups": _("Groups"),
            "queues": _("Queues"),
            "transactions": _("Transactions"),
            "quorum": _("Quorum"),
            "outbox": _("Outbox"),
            "letters": _("Dead letters"),
            "drills": _("Drills"),
        }
        return [Tab(name, label, urls[name]) for name, label in labels.items() if name in urls]


def backend() -> Backend:
    """Return this process's backend."""
    return _load(_STANDALONE if settings.CONSOLE_IS_STANDALONE else _BOARD)


@cache
def _load(path: str) -> Backend:
    """Import the class by its name, because both implementations use the modules that call them."""
    backend_class: type[Backend] = import_string(path)
    return backend_class()
