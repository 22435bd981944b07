"""A model-based test: after each random comment, reply or deletion, the service's thread must equal a simple in-memory tree.

A deleted comment stays in the thread as a placeholder while it has replies. An expected event is (type, comment id, comment
count).
"""

import random
from dataclasses import dataclass, field

import pytest
from comment import selectors, services
from comment.models import DEPTH_MAX
from repeats import soak_after
from servicekit.rest.identity import Caller
from servicekit.rest.problems import BadInput, NotFound
from servicekit.testing import published

WRITER = Caller(9, "writer")
pytestmark = pytest.mark.usefixtures("database")
ARTICLE = 7
STEPS = 80


@dataclass
class Node:
    """A comment of the model; the root is the article."""

    id: int = 0
    depth: int = 0
    deleted: bool = False
    children: "list[Node]" = field(default_factory=list)

    def below(self) -> "list[Node]":
        """Return all descendants in thread order."""
        return [node for child in self.children for node in (child, *child.below())]

    def sweep(self) -> None:
        """Drop deleted nodes with nothing left below."""
        for child in self.children:
            child.sweep()
        self.children = [child for child in self.children if not (child.deleted and not child.children)]


@pytest.mark.ci
@pytest.mark.parametrize("seed", soak_after(1, range(4)))
def test_random_writes_give_the_same_thread_and_events_as_the_model(seed: int) -> None:
    choose, root, expected_events = random.Random(seed), Node(), []
    for _ in range(STEPS):
        nodes = [root, *root.below()]
        node = choose.choice(nodes)
        if choose.random() < 0.6:
            create(node, expected_events, nodes)
        else:
            delete(node, expected_events, nodes)
        root.sweep()
        shown = selectors.comment_list(article_id=ARTICLE, after_path=None, limit=1000)
        assert [(comment.id, comment.depth, comment.deleted) for comment in shown] == [
            (node.id, node.depth, node.deleted) for node in root.below()
        ]
    events = [(event.type, int(event.data["comment_id"]), event.data["comment_count"]) for event in published()]
    assert events == expected_events
    assert [event.aggregateversion for event in published()] == list(range(1, len(expected_events) + 1))
    assert selectors.thread_get(ARTICLE).comment_count == living([root, *root.below()])


def living(nodes: list[Node]) -> int:
    """Count the comments that are not deleted. The root is in `nodes`, but is no comment."""
    return sum(not node.deleted for node in nodes) - 1


def create(parent: Node, expected_events: list[tuple[str, int, int]], nodes: list[Node]) -> None:
    """Reply to `parent` in both the service and the model, or assert that the service refuses."""

    def write_reply() -> int:
        parent_id = parent.id or None
        return services.comment_create(article_id=ARTICLE, parent_id=parent_id, content="c", writer_id=WRITER.id).id

    if parent.deleted or parent.depth == DEPTH_MAX:
        with pytest.raises(BadInput, match="parent_id"):
            write_reply()
        return
    parent.children.append(Node(write_reply(), parent.depth + 1))
    expected_events.append(("comment.created", parent.children[-1].id, living(nodes) + 1))


def delete(node: Node, expected_events: list[tuple[str, int, int]], nodes: list[Node]) -> None:
    """Delete the comment in both the service and the model, or assert that the service does not find it."""
    if node.deleted or node.id == 0:
        with pytest.raises(NotFound):
            services.comment_delete(comment_id=node.id, by=WRITER)
        return
    services.comment_delete(comment_id=node.id, by=WRITER)
    node.deleted = True
    expected_events.append(("comment.deleted", node.id, living(nodes)))
