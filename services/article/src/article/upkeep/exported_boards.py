"""Creates the boards of an export, none with more readers than it had.

Everything is checked before the first write, and each write can be repeated. What is in use stays as staff have set it: only a
site without posts becomes private, and only a board without posts or a description takes on the exported names and description.
"""

from dataclasses import dataclass, field, replace
from typing import Any

from board_rules.reading.policy import AUDIENCES, EVERYBODY, MEMBERS, Policy, admits
from rest_framework import serializers
from servicekit.rest.identity import Caller

from article import audiences, boards, services
from article.api.boards import BoardCreateInput
from article.models import Article, Board

OPERATOR = Caller(0, "operator", is_staff=True)
Exported = dict[str, Any]


class ExportedBoardInput(BoardCreateInput):
    """One item of `boards.json`. Release 1.1.0 wrote no `site_readers`."""

    readers = serializers.ChoiceField(AUDIENCES)
    site_readers = serializers.ChoiceField([EVERYBODY, MEMBERS], required=False)


class TooManyReaders(Exception):
    """An existing board has more readers than the exported board of its name."""


@dataclass
class Outcome:
    ids: dict[str, str] = field(default_factory=dict)  # By slug. After a dry run, a new board has none.
    notes: list[str] = field(default_factory=list)  # For the operator.


def boards_import(exported: list[Exported], *, is_dry_run: bool) -> Outcome:
    """`exported` is validated by `ExportedBoardInput`. Raises TooManyReaders, and what `audiences.prepare_for` raises."""
    outcome = Outcome()
    policy = audiences.policy()
    is_site_more_open = policy.site == EVERYBODY and _was_site_private(exported)
    closes_site = is_site_more_open and not Article.objects.exists()
    _require_no_more_readers(exported, replace(policy, site=MEMBERS) if closes_site else policy)
    if closes_site:
        outcome.notes.append("the site becomes private: only members can read it")
        if not is_dry_run:
            audiences.site_set(MEMBERS, by=OPERATOR)
    elif is_site_more_open:
        outcome.notes.append("warning: the old site was private; this one has posts, so only the imported boards are private")
    for fields in exported:
        board = Board.objects.filter(slug=fields["slug"]).first()
        if board is None:
            outcome.notes.append(f"new board: {fields['slug']} (for {fields['readers']})")
        if not is_dry_run:
            board = _store(fields, board)
        if board is not None:
            outcome.ids[board.slug] = str(board.id)
    return outcome


def _was_site_private(exported: list[Exported]) -> bool:
    """If the export does not say so, a site without a public board counts as private."""
    return all(fields.get("site_readers", fields["readers"]) != EVERYBODY for fields in exported)


def _require_no_more_readers(exported: list[Exported], policy: Policy) -> None:
    ids = dict(Board.objects.values_list("slug", "id"))
    remedies = []
    for fields in exported:
        slug, readers = fields["slug"], fields["readers"]
        if slug in ids and not admits(readers, policy.audience_of_board(ids[slug])):
            remedies.append(f"{slug} to {readers}")
    if remedies:
        raise TooManyReaders(f"boards have more readers here than in the export; at /mod/boards, restrict {', '.join(remedies)}")


def _store(fields: Exported, board: Board | None) -> Board:
    details = {name: fields[name] for name in ("name_ko", "name_en", "description", "staff_only", "listed") if name in fields}
    if board is None:
        return services.board_create(by=OPERATOR, slug=fields["slug"], reading=fields["readers"], **details)
    if board.description or board.articles.exists():
        return board
    return boards.board_change(board.id, by=OPERATOR, **details)
