// Draws a consumer group's offsets and lag with Chart.js (console/_chart.html), and reloads them while the page is visible.
// The two plots share the time axis. The lag has its own, because it can be tiny beside the offsets.

const canvas = document.getElementById("chart");
const choice = document.getElementById("chart-choice");
const markerList = document.getElementById("chart-markers");
const texts = canvas.dataset;
const pastTime = new URLSearchParams(location.search).get("at");

const SYMBOLS = { rebalance: "◆", leader_change: "▼" };
const MARKERS_LISTED = 10;
const MARKER_HOVER_PIXELS = 8;
const TICK_PIXELS = 80;
const TICK_SECONDS = [10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200];
const REQUEST_TIMEOUT_MS = 10_000;
const RELOAD_MAX_MS = 10_000;

const withSeconds = new Intl.DateTimeFormat("en-GB", { timeZone: texts.zone, timeStyle: "medium" });
const withoutSeconds = new Intl.DateTimeFormat("en-GB", { timeZone: texts.zone, timeStyle: "short" });
let markers = [];
let colours = readColours();

// A canvas does not understand the stylesheet's light-dark(), so the browser resolves each design token first.
function readColours() {
  const resolved = {};
  for (const token of ["accent", "ok", "warn", "warn-tint", "line", "muted", "text"]) {
    canvas.style.color = `var(--${token})`;
    resolved[token] = getComputedStyle(canvas).color;
  }
  return resolved;
}

function line(label, field, token, options) {
  // A sample between two gaps has no line, so it gets a dot.
  const isAlone = ({ dataset, dataIndex }) => [-1, 1].every((step) => dataset.data[dataIndex + step]?.[field] == null);
  return {
    label,
    data: [],
    parsing: { xAxisKey: "at_ms", yAxisKey: field },
    borderColor: () => colours[token],
    pointBackgroundColor: () => colours[token],
    backgroundColor: () => colours["warn-tint"],
    borderWidth: 2,
    pointRadius: (context) => (isAlone(context) ? 1.5 : 0),
    ...options,
  };
}

function valueAxis(title, options) {
  return {
    type: "linear",
    position: "left",
    stack: "plots",
    title: { display: true, text: title },
    ticks: { precision: 0, maxTicksLimit: 5, color: () => colours.muted },
    grid: { color: () => colours.line },
    ...options,
  };
}

// Chart.js's own time scale knows only the browser's time zone, and the pages use the site's.
function setRoundTicks(axis) {
  const count = Math.max(3, axis.chart.width / TICK_PIXELS - 1);
  const shortestSeconds = (axis.max - axis.min) / 1000 / count;
  const stepMs = 1000 * (TICK_SECONDS.find((seconds) => seconds >= shortestSeconds) ?? TICK_SECONDS.at(-1));
  axis.ticks = [];
  for (let value = Math.ceil(axis.min / stepMs) * stepMs; value <= axis.max; value += stepMs) axis.ticks.push({ value });
}

function formatTick(value, index, ticks) {
  const areWholeMinutes = ticks.every((tick) => tick.value % 60_000 === 0);
  return (areWholeMinutes ? withoutSeconds : withSeconds).format(value);
}

function describe(marker) {
  const text =
    marker.kind === "rebalance"
      ? texts.rebalance.replace("…", marker.member_count ?? "?")
      : texts.leaderChange.replace("…", `${marker.partition} → ${marker.leader ?? "–"}`);
  return `${SYMBOLS[marker.kind]} ${withSeconds.format(marker.at_ms)} ${text}`;
}

function describeMarkersNear([item]) {
  const distance = (marker) => Math.abs(item.chart.scales.x.getPixelForValue(marker.at_ms) - item.element.x);
  const near = markers.filter((marker) => distance(marker) <= MARKER_HOVER_PIXELS);
  return near.slice(-MARKERS_LISTED).map(describe);
}

function drawMarkers({ ctx, chartArea, scales }) {
  ctx.save();
  Object.assign(ctx, { strokeStyle: colours.muted, fillStyle: colours.text, textAlign: "center", font: "12px sans-serif" });
  ctx.setLineDash([2, 3]);
  for (const marker of markers) {
    const x = scales.x.getPixelForValue(marker.at_ms);
    ctx.beginPath();
    ctx.moveTo(x, chartArea.top);
    ctx.lineTo(x, chartArea.bottom);
    ctx.stroke();
    // The two kinds often coincide, so they stand at different heights.
    ctx.fillText(SYMBOLS[marker.kind], x, chartArea.top + (marker.kind === "rebalance" ? 0 : 12));
  }
  ctx.restore();
}

Chart.defaults.font.family = getComputedStyle(canvas).fontFamily;
const chart = new Chart(canvas, {
  type: "line",
  data: {
    datasets: [
      line(texts.committed, "committed_offset", "ok", { yAxisID: "offsets", borderDash: [6, 4], borderWidth: 3 }),
      line(texts.end, "log_end_offset", "accent", { yAxisID: "offsets", fill: "-1" }),
      line(texts.lag, "lag", "warn", { yAxisID: "lag", fill: "origin" }),
    ],
  },
  options: {
    animation: false,
    maintainAspectRatio: false,
    locale: "en",
    layout: { padding: { top: 12 } },
    interaction: { mode: "index", intersect: false },
    scales: {
      x: {
        type: "linear",
        afterBuildTicks: setRoundTicks,
        // A fixed margin for the last label keeps the plot from changing its width as the ticks move.
        afterFit: (axis) => Object.assign(axis, { paddingLeft: 0, paddingRight: 20 }),
        ticks: { callback: formatTick, maxRotation: 0, color: () => colours.muted },
        grid: { color: () => colours.line },
      },
      lag: valueAxis(texts.lag, { stackWeight: 1, min: 0, suggestedMax: 4 }),
      offsets: valueAxis(texts.offset, { stackWeight: 2, offset: true }),
    },
    plugins: {
      legend: { position: "bottom", labels: { boxHeight: 0, boxWidth: 24 } },
      tooltip: { callbacks: { title: ([item]) => withSeconds.format(item.parsed.x), footer: describeMarkersNear } },
    },
  },
  plugins: [{ id: "markers", afterDatasetsDraw: drawMarkers }],
});

function show(series) {
  markers = series.markers;
  colours = readColours();
  const { scales, plugins } = chart.options;
  for (const label of [scales.lag.title, scales.offsets.title, plugins.legend.labels]) label.color = colours.muted;
  scales.x.min = series.from_ms;
  scales.x.max = series.until_ms;
  for (const dataset of chart.data.datasets) dataset.data = series.points;
  chart.update();
  const lines = markers.slice(-MARKERS_LISTED).reverse().map(describe);
  markerList.replaceChildren(...lines.map((textContent) => Object.assign(document.createElement("li"), { textContent })));
}

let latestRequest = 0;

async function load() {
  const request = ++latestRequest;
  const query = new URLSearchParams(new FormData(choice));
  if (pastTime) query.set("at", pastTime);
  const series = await fetch(`${choice.action}?${query}`, { signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) })
    .then((response) => (response.ok ? response.json() : null))
    .catch(() => null);
  // The reader has chosen another range or partition meanwhile.
  if (request !== latestRequest) return;
  document.getElementById("chart-error").hidden = Boolean(series);
  if (series) show(series);
  if (!pastTime || !series) reloadLater(request);
}

// A long range moves slowly, so it is reloaded less often.
function reloadLater(request) {
  const pauseMs = Math.min(RELOAD_MAX_MS, Math.max(1000, 5 * choice.elements.seconds.value));
  setTimeout(() => {
    if (request !== latestRequest) return;
    const isPaused = document.hidden || document.querySelector("[data-key=pause][aria-pressed=true]");
    if (isPaused) reloadLater(request);
    else load();
  }, pauseMs);
}

// Every button on this page loads it again, so the tab remembers the reader's choice.
for (const select of choice.querySelectorAll("select")) {
  const key = `chart ${select.name} ${choice.elements.group.value}`;
  const remembered = [...select.options].find((option) => option.value === sessionStorage.getItem(key));
  if (remembered) remembered.selected = true;
  select.addEventListener("change", () => sessionStorage.setItem(key, select.value));
}
choice.addEventListener("change", load);
load();
