"""Staff pages for creating, editing and reordering boards. The article service stores them, and `board` is its client."""

import re
import unicodedata
from typing import Any

from board_rules.reading.policy import EVERYBODY, MEMBERS, STAFF
from board_rules.text_limits import BOARD_DESCRIPTION_MAX
from django import forms
from django.http import Http404, HttpRequest, HttpResponse
from django.urls import reverse, reverse_lazy
from django.utils.text import slugify
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _
from django.views.decorators.http import require_http_methods, require_POST
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.base.site.current import current
from board_web.base.site.models import Step
from board_web.shared.clients import board, reader
from board_web.shared.clients.http import Refused
from board_web.shared.clients.schemas import Board
from board_web.shared.ui.forms import Form, LineField, WholeField
from board_web.shared.ui.responses import form_page, see_other
from board_web.shared.ui.signed_in import for_staff

# The same limits as in the article service.
NAME_MAX = SLUG_MAX = 50
SLUG = r"^[A-Za-z0-9]+(-[A-Za-z0-9]+)*\Z"
SAVED = reverse_lazy("staff:settings", query={"saved": "boards"}, fragment="boards")
AUDIENCE_NAMES = {EVERYBODY: _("Everybody"), MEMBERS: _("Members only"), STAFF: _("Staff only")}


class BoardForm(Form):
    """A board's settings. If only one name is given, it is used for both languages."""

    name_ko = WholeField(label=_("Name in Korean"), max_length=NAME_MAX, required=False)
    name_en = WholeField(label=_("Name in English"), max_length=NAME_MAX, required=False, help_text=_("One name is enough."))
    description = LineField(label=_("Description"), max_length=BOARD_DESCRIPTION_MAX, help_text=_("Shown above its posts."))
    reading = forms.ChoiceField(
        label=_("Who can read"),
        choices=list(AUDIENCE_NAMES.items()),
        required=False,
        help_text=_("This also applies to existing posts. On a site for members, guests can read no board."),
    )
    staff_only = forms.BooleanField(label=_("Only staff write posts here"), required=False)
    listed = forms.BooleanField(label=_("Show in the menu"), required=False, initial=True)

    def clean(self) -> dict[str, Any]:
        values = self.cleaned_data
        # If the POST lacks `reading`, send no value, so that a private board does not become public.
        if not values.get("reading"):
            values.pop("reading", None)
        korean, english = values.get("name_ko"), values.get("name_en")
        if korean == english == "":
            self.add_error("name_ko", gettext("Enter the board's name."))
        return values | {"name_ko": korean or english, "name_en": english or korean}


class NewBoardForm(BoardForm):
    slug = forms.RegexField(
        SLUG,
        label=_("Address"),
        max_length=SLUG_MAX,
        strip=True,
        required=False,
        help_text=_("Optional: the end of its address, such as book-club in /b/book-club. It cannot be changed later."),
        error_messages={"invalid": _("Use only a-z and digits, with single hyphens between them.")},
        widget=forms.TextInput({"autocapitalize": "none", "spellcheck": "false"}),
    )

    def clean_slug(self) -> str:
        """Return the typed slug. Without one, derive it from the name, or else take the first free `board-N`."""
        slug: str = self.cleaned_data["slug"].lower()
        taken_slugs = {*board.MACHINES, *(existing["slug"] for existing in board.boards.all())}  # MACHINES: for test traffic.
        if slug in taken_slugs:
            raise forms.ValidationError(gettext("This address is taken. Please choose another one."))
        name = self.cleaned_data.get("name_en") or self.cleaned_data.get("name_ko", "")
        # A form that is sent twice would otherwise make two boards, and boards are never removed.
        taken_names = {_folded(known) for existing in board.boards.all() for known in (existing["name_en"], existing["name_ko"])}
        if not slug and _folded(name) in taken_names:
            raise forms.ValidationError(gettext("A board has this name already. To make another, give it an address."))
        name_slug: str = slugify(name.replace("_", " "))[:SLUG_MAX].strip("-")
        numbered_slugs = (f"board-{number}" for number in range(1, len(taken_slugs) + 2))
        return next(candidate for candidate in (slug, name_slug, *numbered_slugs) if candidate and candidate not in taken_slugs)


def _folded(name: str) -> str:
    """Return what names have in common that differ only in case, spaces, punctuation or Unicode's forms of a letter."""
    folded = unicodedata.normalize("NFKC", name).casefold()
    return re.sub(r"[\s.,!?'’_-]", "", folded) or folded


class MoveForm(Form):
    position = forms.IntegerField()


@require_http_methods(["GET", "HEAD", "POST"])
@for_staff
def show_all(request: HttpRequest, user: User) -> HttpResponse:
    board.boards.reload()
    form = NewBoardForm(request.POST or None)
    if form.is_valid():
        try:
            board.board_create(user, form.cleaned_data)
        except (Refused, Unavailable) as error:
            form.add_refusal(error)
        else:
            current.mark_saved(Step.BOARDS)  # Ticks this step of the site's set-up checklist.
            return see_other(SAVED)
    return form_page(request, "moderation/boards.html", form, **list_context())


def list_context() -> dict[str, Any]:
    """Return the template context of _boards.html."""
    return {"rows": _rows(), "is_for_members": reader.scope().policy.site == MEMBERS}  # Guests may not read the site at all.


def _rows() -> list[tuple[Board, int | None, int | None]]:
    """Return each board with the positions for moving it up and down (None at the ends). Boards for test traffic are skipped."""
    rows = [(position, item) for position, item in enumerate(board.boards.all(), 1) if item["slug"] not in board.MACHINES]
    positions = [None, *(position for position, _item in rows), None]  # A row's own position is at `index + 1`.
    return [(item, positions[index], positions[index + 2]) for index, (_position, item) in enumerate(rows)]


@require_http_methods(["GET", "HEAD", "POST"])
@for_staff
def edit(request: HttpRequest, user: User, slug: str) -> HttpResponse:
    stored_board = _find(slug)
    form = BoardForm(request.POST or None, initial=stored_board)
    if form.is_valid():
        try:
            board.board_change(user, stored_board["id"], form.cleaned_data)
        except (Refused, Unavailable) as error:
            form.add_refusal(error)
        else:
            current.mark_saved(Step.BOARDS)
            return see_other(SAVED)
    return form_page(request, "moderation/edit_board.html", form, shown=stored_board)


@require_POST
@for_staff
def move(request: HttpRequest, user: User, slug: str) -> HttpResponse:
    form = MoveForm(request.POST)
    if not form.is_valid():
        raise Http404
    board.board_change(user, _find(slug)["id"], form.cleaned_data)
    current.mark_saved(Step.BOARDS)
    return see_other(reverse("staff:settings", query={"at": "boards"}, fragment="boards"))


def _find(slug: str) -> Board:
    """Load the board bypassing the cache, or a form could undo a change made through the REST API."""
    board.boards.reload()
    stored_board = board.boards.by_slug(slug)
    if stored_board is None:
        raise Http404
    return stored_board
