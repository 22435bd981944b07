"""Template tags of the Kafka console: the table of partitions and brokers, lag charts, and a snapshot's time.

The table's rows are built in Python: they change with every snapshot, and as a template they cost a third of the page's time.
The table is called the map, a tile is the cell of one replica, and folded topics have no rows but only a summary (see `maps`).
"""

import shlex
from collections.abc import Collection, Mapping
from functools import lru_cache
from typing import Any

from django import template
from django.conf import settings
from django.template.loader import get_template
from django.utils.html import escape, format_html
from django.utils.safestring import SafeString, mark_safe
from django.utils.translation import get_language, gettext, gettext_lazy
from tinykraft_cluster.values import Position

from board_web.kafka.console import group_paths, maps
from board_web.kafka.console.backend import backend
from board_web.kafka.console.certainty import known_lag
from board_web.kafka.console.descriptions import clock, iso, trouble
from board_web.kafka.console.snapshots import LAG_SECONDS, Snapshot
from board_web.shared.live.parts import noted
from board_web.shared.ui.formatting import number
from board_web.shared.ui.reversing import cached_reverse

register = template.Library()
CACHE_ENTRIES = 2048
SUFFIX = "-topic"  # Most topic names end with this, which is hidden on phones.
# At most this many folded topics are named below the map. The filter finds the others.
FOLDED_MAX = 40
_LABEL_CHARACTERS_MAX = 30
STEP_MS = 10_000  # How far the links to earlier and later snapshots jump.
STATES = {  # The label of each replica state.
    "leader": gettext_lazy("Leader"),
    "in-sync": gettext_lazy("In sync"),
    "unknown": gettext_lazy("Unknown"),
    "behind": gettext_lazy("Behind"),
    "adding": gettext_lazy("Adding"),
    "removing": gettext_lazy("Removing"),
    "silent": gettext_lazy("No reply"),
    "off": gettext_lazy("Down"),
}


def listed(folded: Collection[maps.Folded]) -> list[maps.Folded]:
    """Choose the folded topics to name, under-replicated ones first. Sort by name, so live updates move no line."""
    chosen = sorted(folded, key=lambda line: (not line.under_replicated, line.topic))[:FOLDED_MAX]
    return sorted(chosen, key=lambda line: line.topic)


@register.inclusion_tag("console/_map.html", takes_context=True)
def cluster_map(
    context: template.Context,
    snapshot: Snapshot,
    topics: Collection[str] = (),
    about: str = "",
    past_end: Collection[Position] = (),
    *,
    ranks: Mapping[str, int] | None = None,
) -> dict[str, Any]:
    """Render the table of partitions and brokers. `about` has the groups to prefer as columns, separated by spaces."""
    request, language = context["request"], get_language() or ""
    table = maps.draw(snapshot.cluster, topics, about.split(), is_current=snapshot.is_current, past_end=past_end, ranks=ranks)
    earlier_maps = sum(name.startswith("map") for name in noted(request))  # `noted` names the live elements rendered so far.
    return {
        "request": request,
        "backend": backend(),
        "map": table,
        "rows": mark_safe("".join(_row(row, language) for row in table.rows)),  # noqa: S308 - _row escapes the topic
        "listed": listed(table.folded),
        "is_current": snapshot.is_current,
        "name": f"map{earlier_maps}",  # Live updates find the element by this name, so it must be unique on the page.
    }


@register.inclusion_tag("console/_times.html", takes_context=True)
def time_steps(context: template.Context, snapshot: Snapshot) -> dict[str, Any]:
    """Render the snapshot's time with links to earlier and later ones. A live (self-updating) page needs this or `time_shown`."""
    query = context["request"].GET.copy()
    query.pop("at", None)
    is_past = "at" in context["request"].GET

    def at(moment_ms: int) -> str:
        return f"?{query.urlencode()}{'&' if query else ''}at={moment_ms}"

    return {
        "request": context["request"],
        "snapshot": snapshot,
        "is_past": is_past,
        "time": _time(snapshot.at_ms),
        "seen": _time(snapshot.seen_ms),
        "earlier": at(snapshot.at_ms - STEP_MS if is_past else -STEP_MS),  # A negative time is relative to now.
        "later": at(snapshot.at_ms + STEP_MS),
        "now": f"?{query.urlencode()}",
    }


@register.inclusion_tag("console/_moment.html", takes_context=True)
def time_shown(context: template.Context, snapshot: Snapshot) -> dict[str, Any]:
    """Render whether the snapshot is current, for a live page that has no links to the past."""
    return {"request": context["request"], "snapshot": snapshot, "seen": _time(snapshot.seen_ms)}


@register.inclusion_tag("console/_old.html")
def time_if_old(snapshot: Snapshot) -> dict[str, Any]:
    """Render a warning if the snapshot is out of date or the cluster has a problem, for a page without live updates."""
    return {"trouble": trouble(snapshot)}


def _time(at_ms: int) -> SafeString:
    return format_html('<time datetime="{}">{}</time>', iso(at_ms), clock(at_ms))


@register.simple_tag
def lag_line(snapshot: Snapshot, group: str, seconds: int = 60) -> SafeString:
    """Render a line chart of a group's lag in the last `seconds`, up to ten minutes."""
    intervals = seconds // LAG_SECONDS
    history = snapshot.lags.get(group, ())[-intervals:]
    state = snapshot.cluster.groups.get(group)
    return _lag(group, history, None if state is None else known_lag(state), intervals, get_language() or "")


@lru_cache(0 if settings.DEBUG else CACHE_ENTRIES)  # In debug mode, a saved template must show at once.
def _lag(group: str, history: tuple[int | None, ...], current_lag: int | None, intervals: int, language: str) -> SafeString:
    """Render a line in an SVG of 300 by 40, with y = 38 for no lag and y = 2 for the peak. `language` is only a cache key."""
    peak = max((lag or 0 for lag in history), default=0)
    x_step = 300 / (intervals - 1)
    samples = enumerate(history, intervals - len(history))  # A short history ends at the right edge too.
    lines: list[list[str]] = [[]]
    for index, lag in samples:
        if lag is None:
            lines.append([])  # Time without a sample is a gap between two lines.
        else:
            lines[-1].append(f"{index * x_step:.0f},{38 - 36 * lag / (peak or 1):.0f}")
    # Each line repeats its first point, so that a single sample shows as a dot.
    polylines = [" ".join([points[0], *points]) for points in lines if points]
    context = {"group": group, "polylines": polylines, "most": peak, "now": current_lag}
    return mark_safe(get_template("console/_lag.html").render(context))  # noqa: S308 - a rendered template


@register.filter
def map_label(name: str) -> SafeString:
    """Shorten a long name in its middle, so that it does not push the rest of the map's page out of sight."""
    if len(name) <= _LABEL_CHARACTERS_MAX:
        return escape(name)
    half = _LABEL_CHARACTERS_MAX // 2
    return format_html('<span title="{}">{}…{}</span>', name, name[:half], name[-half:])


@lru_cache(CACHE_ENTRIES)
def _row(row: maps.Row, language: str) -> str:
    """Render a row. `language` is part of the cache key. Only the topic's name is untrusted. LSO: last stable offset."""
    topic = escape(row.topic)
    label = map_label(row.topic)
    name = f'{label.removesuffix(SUFFIX)}<span class="long">{SUFFIX}</span>' if label.endswith(SUFFIX) else label
    records_url = cached_reverse("console:partition", row.topic, row.index)
    transactions_url = cached_reverse("console:transactions")
    lso_link = "" if row.held_at is None else f' <a class="lag" href="{transactions_url}">LSO&nbsp;{number(row.held_at)}</a>'
    cells = (
        f'<th scope="row"><a href="{records_url}">{name}-{row.index}</a></th>',
        *(_tile(tile, _words(language)) for tile in row.tiles),
        f'<td class="end">{"–" if row.end is None else number(row.end)}{lso_link}</td>',
        *map(_reader, row.readers),
    )
    return "\n".join((f'<tr data-key="{topic}-{row.index}">', *cells, "</tr>"))


@lru_cache(CACHE_ENTRIES)
def _words(language: str) -> dict[str, str]:
    """Return STATES in the active language. `language` is only the cache key."""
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
    # Always put the offset in a span. A live update would reuse a bare text node for the lag after it, and shift the cell.
    if reader.committed is None:
        return "<td><span>–</span></td>"
    if reader.lag is None:
        return f'<td class="unknown"><span>{number(reader.committed)}</span> ?</td>'
    if reader.is_past_end:
        return f'<td class="lag">! <span>{number(reader.committed)}</span></td>'
    css_class, lag_text = ("lag", f"−{number(reader.lag)}") if reader.lag else ("read", "✓")
    return f'<td class="{css_class}"><span>{number(reader.committed)}</span> {lag_text}</td>'


@register.simple_tag
def record_place(topic: str, partition: int, offset: int) -> str:
    """Say where a record is stored."""
    return gettext("%(topic)s-%(partition)s, offset %(offset)s") % {"topic": topic, "partition": partition, "offset": offset}


@register.simple_tag
def elapsed(begin_ms: int, end_ms: int) -> str:
    """Format the time between two moments, in milliseconds if it is short."""
    took_ms = max(0, end_ms - begin_ms)
    return f"{took_ms:,} ms" if took_ms < 10_000 else f"{took_ms // 1000:,} s"


@register.filter
def group_path(group_id: str) -> str:
    """Return a group's id as an argument for `{% url %}`."""
    return group_paths.to_path(group_id)


@register.filter
def shell_word(name: str) -> str:
    """Quote a name as a shell argument. `shlex.quote` alone would also quote every Korean name."""
    return name if name.isalnum() else shlex.quote(name)
