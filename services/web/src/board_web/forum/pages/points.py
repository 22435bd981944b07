"""Puts the popular service's explanation of a score into words. Which counts there are is up to that service."""

from decimal import ROUND_HALF_UP, Decimal
from itertools import accumulate, pairwise

from django.utils.translation import gettext_lazy as _

from board_web.shared.clients.schemas import PopularArticle, ScoreTerm

# A count without a translation is shown by its name.
_LABELS = {"base": _("Base points"), "likes": _("Likes"), "comments": _("Comments"), "views": _("Views")}


def add_explanation(item: PopularArticle) -> None:
    terms = item["explanation"]
    if terms:
        item["sum"] = _sum(terms, item["score"])
        item["counts"] = [_label(term) if term["count"] is None else f"{_label(term)} {term['count']:,}" for term in terms]


def formula(item: PopularArticle) -> str:
    """Name the terms of the score, such as "likes (×3) + comments (×2)"."""
    terms = item["explanation"]
    return " + ".join(_label(term) if term["weight"] is None else f"{_label(term)} (×{term['weight']:g})" for term in terms)


def _label(term: ScoreTerm) -> str:
    return str(_LABELS.get(term["name"], term["name"])).lower()


def _sum(terms: list[ScoreTerm], score: float) -> str:
    """Show how the score adds up, such as "6+2+40".

    The subtotals are rounded, and not the terms, whose rounding errors could add up to another score than the page shows.
    """
    subtotals = [0.0, *accumulate(term["points"] for term in terms[:-1]), score]
    rounded = [Decimal(str(subtotal)).quantize(Decimal("0.01"), ROUND_HALF_UP) for subtotal in subtotals]
    points = [(after - before).normalize() for before, after in pairwise(rounded)]
    return "".join(f"{number:+f}" for number in points).removeprefix("+")
