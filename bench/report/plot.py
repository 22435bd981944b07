"""Draws the latency against the offered load as an SVG, in middle tones on no background, which suit light and dark pages."""

import io
import statistics
from math import log10

from bench.report.table import LOAD_LATENCY, LOAD_PERCENTILES, LOAD_PERCENTS, OURS, THEIRS, Outcomes

COLOURS, TEXT, GRID = {OURS: "#2f81f7", THEIRS: "#d9730d"}, "#7d828a", "#7d828a55"
DASHES = dict(zip(LOAD_PERCENTILES, ("none", "6 5"), strict=True))
THEME = {
    "background_color": "none",
    **dict.fromkeys(("tick_color", "zero_color"), GRID),
    **{f"{text}_color": TEXT for text in ("title", "legend", "axis_title", "label")},
    **{f"{text}_font_family": "sans-serif" for text in ("title", "legend", "axis_title", "tick")},
}
WIDTH, HEIGHT = 760, 420
# The library has no logarithmic scale, so it gets the logarithms of the values and of these ticks.
TICKS = [log10(step) + power for power in range(-2, 6) for step in (1, 2, 5)]
MARGIN = 0.05


def latency_against_load(title: str, outcomes: Outcomes) -> bytes:
    """Plot the median of each percentile over the rounds, for both sides."""
    import leather  # noqa: PLC0415 - only `./board bench` installs it, and tests import this module

    vars(leather.theme).update(THEME)
    chart, heights = leather.Chart(f"{title}: time until a record is acknowledged"), []
    for side, colour in COLOURS.items():
        for share, dashes in DASHES.items():
            values = [log10(statistics.median(outcomes[side].values(LOAD_LATENCY.format(share, load)))) for load in LOAD_PERCENTS]
            name = f"{side.removeprefix('Apache ')} p{share}" + ("" if dashes == "none" else " (dashed)")
            chart.add_line([*zip(LOAD_PERCENTS, values, strict=True)], name=name, stroke_color=colour, stroke_dasharray=dashes)
            heights += values
    low, high = max(tick for tick in TICKS if tick <= min(heights)), min(tick for tick in TICKS if tick > max(heights))
    chart.add_x_scale(0, 100)
    chart.add_x_axis(LOAD_PERCENTS, lambda load, *_: f"{load} %", "offered load, as a share of Kafka's maximum")
    chart.add_y_scale(low - MARGIN, high + MARGIN)
    chart.add_y_axis([tick for tick in TICKS if low <= tick <= high], lambda tick, *_: f"{10**tick:g}", "ms (logarithmic)")
    svg = io.StringIO()
    chart.to_svg(svg, WIDTH, HEIGHT)
    return svg.getvalue().encode()
