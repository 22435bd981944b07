"""What pages show of the cluster: `cluster_map`, the table of partitions and brokers, `lag_line`, and a snapshot's time.

The rows of the map are written here: they change with every snapshot, and as a template they cost a third of the page.
"""

import shlex
from collections.abc import Collection
from functools import lru_cache
from typing import Any

from django import template
from django.template.loader import get_template
from django.utils.html import escape, format_html
from django.utils.safestring import SafeString, mark_safe
from django.utils.translation import get_language, gettext_lazy

from board_web.console import maps
from board_web.console.descriptions import clock, iso, trouble
from board_web.console.snapshots import LAG_SECONDS, Snapshot
from board_web.live.parts import noted
from board_web.pages.templatetags.board import number
from board_web.ui.reversing import cached_reverse

register = template.Library()
CACHE_ENTRIES = 2048
# The end of most names, which a phone leaves out.
SUFFIX = "-topic"
# Topics by name below the map; the filter finds the others.
FOLDED_MAX = 40
STEP_MS = 10_000
# What a tile says of its replica.
STATES = {
    "leader": gettext_lazy("Leader"),
    "in-sync": gettext_lazy("In sync"),
    "behind": gettext_lazy("Behind"),
    "adding": gettext_lazy("Arriving"),
    "removing": gettext_lazy("Leaving"),
    "silent": gettext_lazy("Silent"),
    "off": gettext_lazy("Down"),
}


def listed(folded: Collection[maps.Folded]) -> list[maps.Folded]:
    """Those with trouble get the room first. The order is by name, so that no line moves while replicas catch up."""
    chosen = sorted(folded, key=lambda one: (not one.short, one.topic))[:FOLDED_MAX]
    return sorted(chosen, key=lambda one: one.topic)


@register.inclusion_tag("console/_map.html", takes_context=True)
def cluster_map(context: template.Context, look: Snapshot, topics: Collection[str] = (), about: str = "") -> dict[str, Any]:
    """`topics`: the names of those whose partitions are shown; without any, the board's own. `about`: groups, see `maps.draw`."""
    request, drawn, language = context["request"], maps.draw(look.cluster, topics, about.split()), get_language() or ""
    return {
        "request": request,
        "map": drawn,
        "rows": mark_safe("".join(_row(row, language) for row in drawn.rows)),  # noqa: S308 - _row escapes the topic
        "listed": listed(drawn.folded),
        "is_current": look.is_current,
        "name": f"map{sum(name.startswith('map') for name in noted(request))}",
    }


@register.inclusion_tag("console/_times.html", takes_context=True)
def time_steps(context: template.Context, look: Snapshot) -> dict[str, Any]:
    """Which moment the page shows, and the way to others. A page that follows the cluster needs this or `time_shown`."""
    query = context["request"].GET.copy()
    query.pop("at", None)
    is_past = "at" in context["request"].GET

    def at(moment_ms: int) -> str:
        return f"?{query.urlencode()}{'&' if query else ''}at={moment_ms}"

    return {
        "request": context["request"],
        "snapshot": look,
        "is_past": is_past,
        "time": _time(look.at_ms),
        "seen": _time(look.seen_ms),
        "earlier": at(look.at_ms - STEP_MS if is_past else -STEP_MS),
        "later": at(look.at_ms + STEP_MS),
        "now": f"?{query.urlencode()}",
    }


@register.inclusion_tag("console/_moment.html", takes_context=True)
def time_shown(context: template.Context, look: Snapshot) -> dict[str, Any]:
    """Whether the page shows the present, for one without a past."""
    return {"request": context["request"], "snapshot": look, "seen": _time(look.seen_ms)}


@register.inclusion_tag("console/_old.html")
def time_if_old(look: Snapshot) -> dict[str, Any]:
    """A warning when this is not the present, for a page that does not follow the cluster."""
    return {"snapshot": look, "seen": _time(look.seen_ms), "trouble": "" if look.cluster.alive else trouble(look)}


def _time(at_ms: int) -> SafeString:
    return format_html('<time datetime="{}">{}</time>', iso(at_ms), clock(at_ms))


@register.simple_tag
def lag_line(look: Snapshot, group: str, seconds: int = 60) -> SafeString:
    """How far a group was behind in the last seconds, as a line; up to ten minutes are known."""
    known = look.lags.get(group, ())[-(seconds // LAG_SECONDS) :]
    positions = look.cluster.groups[group].positions if group in look.cluster.groups else ()
    return _lag(group, known, sum(one.lag or 0 for one in positions), seconds // LAG_SECONDS, get_language() or "")


@lru_cache(CACHE_ENTRIES)
def _lag(group: str, known: tuple[int | None, ...], now: int, spans: int, language: str) -> SafeString:
    """`language` is that of the texts in the template."""
    most, wide = max((lag or 0 for lag in known), default=0), 300 / (spans - 1)
    places = range(spans - len(known), spans)
    points = [
        f"{place * wide:.0f},{38 - 36 * lag / most:.0f}"
        for place, lag in zip(places, known, strict=True)
        if most and lag is not None
    ]
    # Nothing moves while there is no lag, although time does.
    context = {"group": group, "points": " ".join(points) or "0,38 300,38", "most": most, "now": now}
    return mark_safe(get_template("console/_lag.html").render(context))  # noqa: S308 - a rendered template


@lru_cache(CACHE_ENTRIES)
def _row(row: maps.Row, language: str) -> str:
    """`language` is that of the words on the tiles. The name of the topic is the only text that comes from outside."""
    topic = escape(row.topic)
    name = f'{topic.removesuffix(SUFFIX)}<span class="long">{SUFFIX}</span>' if topic.endswith(SUFFIX) else topic
    records, transactions = cached_reverse("console:partition", row.topic, row.index), cached_reverse("console:transactions")
    held = "" if row.held_at is None else f' <a class="lag" href="{transactions}">LSO&nbsp;{number(row.held_at)}</a>'
    cells = (
        f'<th scope="row"><a href="{records}">{name}·{row.index}</a></th>',
        *(_tile(tile, _words(language)) for tile in row.tiles),
        f'<td class="end">{"–" if row.end is None else number(row.end)}{held}</td>',
        *map(_reader, row.readers),
    )
    return "\n".join((f'<tr data-key="{topic}·{row.index}">', *cells, "</tr>"))


@lru_cache(CACHE_ENTRIES)
def _words(language: str) -> dict[str, str]:
    """STATES in the active language, which is this one."""
    return {state: escape(str(word)) for state, word in STATES.items()}


def _tile(tile: maps.Tile | None, words: dict[str, str]) -> str:
    if tile is None:
        return "<td></td>"
    end = "" if tile.end is None else f" <span>{number(tile.end)}</span>"
    arrow = " →" if tile.is_removing else ""
    return f'<td><span class="tile b{tile.place} {tile.state}"><b>{words[tile.state]}{arrow}</b>{end}</span></td>'


def _reader(reader: maps.Reader | None) -> str:
    if reader is None:
        return "<td></td>"
    # Always in a span: an open page would keep a bare text as the sign behind the next number, and it would move.
    if reader.committed is None:
        return "<td><span>–</span></td>"
    if reader.lag is None:
        return f"<td><span>{number(reader.committed)}</span></td>"
    kind, sign = ("lag", f"−{number(reader.lag)}") if reader.lag else ("read", "✓")
    return f'<td class="{kind}"><span>{number(reader.committed)}</span> {sign}</td>'


@register.simple_tag
def elapsed(begin_ms: int, end_ms: int) -> str:
    """The time between two moments, in milliseconds while that is short."""
    took_ms = max(0, end_ms - begin_ms)
    return f"{took_ms:,} ms" if took_ms < 10_000 else f"{took_ms // 1000:,} s"


@register.filter
def shell_word(name: str) -> str:
    """A name as one argument of a command. `shlex.quote` alone would also quote every Korean name."""
    return name if name.isalnum() else shlex.quote(name)
