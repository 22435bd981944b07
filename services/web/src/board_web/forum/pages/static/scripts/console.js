// The parts of an open page that are marked data-live follow the cluster: the server sends those that are new, and only what is different
// in them is touched (board_web/shared/live/pages.py). A page of the past stays as it is.
"use strict";

const moment = document.getElementById("moment");
const pause = document.querySelector("[data-key=pause]");
const isPast = new URLSearchParams(location.search).has("at");
let lostAt = null;
let pictures = null;
let isPaused = false;
const following = whileSeen(followCluster, leave);

function followCluster() {
  if (pictures || isPaused || isPast || document.hidden || !document.querySelector("[data-live]")) return;
  pictures = new EventSource(`/live/page?of=${encodeURIComponent(location.pathname + location.search)}`);
  pictures.addEventListener("message", ({ data }) => {
    following.worked();
    lostAt = null;
    const changed = new Set();
    for (const [name, html] of Object.entries(JSON.parse(data))) {
      const there = document.createElement("template");
      there.innerHTML = html;
      const here = document.querySelector(`[data-live="${name}"]`);
      if (here) renewContent(here, there.content, changed);
    }
    if (!still.matches) changed.forEach((cell) => cell.animate(CHANGED, 1200));
  });
  pictures.addEventListener("error", () => {
    // The next attempts may fail as well.
    lostAt ??= new Date();
    sayMoment("lost", lostAt);
    following.failed();
  });
}

function leave() {
  pictures?.close();
  pictures = null;
}

// Until the stream sends the page's own text again.
function sayMoment(state, at) {
  if (!moment) return;
  const time = `${at.toLocaleTimeString("en-GB", { timeZone: moment.dataset.zone })} ${moment.dataset.zoneName}`;
  moment.firstElementChild.textContent = moment.dataset[state].replace("…", time);
}

pause?.addEventListener("click", () => {
  isPaused = !isPaused;
  pause.ariaPressed = isPaused;
  if (isPaused) {
    leave();
    sayMoment("paused", new Date());
  } else followCluster();
});

// What has the focus keeps it, and what somebody has opened stays open. `changed` gets the cells that are different.
function renew(here, there, changed) {
  if (here.nodeType !== Node.ELEMENT_NODE) {
    if (here.data === there.data) return;
    here.data = there.data;
    mark(here.parentElement, changed);
    return;
  }
  for (const { name } of [...here.attributes]) {
    if (name !== "open" && !there.hasAttribute(name)) here.removeAttribute(name);
  }
  for (const { name, value } of there.attributes) {
    if (here.getAttribute(name) === value) continue;
    here.setAttribute(name, value);
    mark(here, changed);
  }
  renewContent(here, there, changed);
}

function renewContent(here, there, changed) {
  let next = here.firstChild;
  for (const child of [...there.childNodes]) {
    let same = next;
    while (same && !isSame(same, child)) same = same.nextSibling;
    if (!same) {
      here.insertBefore(child, next);
      mark(child, changed);
      continue;
    }
    // What stood before it is gone.
    while (next !== same) next = removed(next);
    renew(same, child, changed);
    next = same.nextSibling;
  }
  while (next) next = removed(next);
}

function removed(node) {
  const next = node.nextSibling;
  node.remove();
  return next;
}

const isSame = (node, other) => node.nodeName === other.nodeName && node.dataset?.key === other.dataset?.key;
const mark = (node, changed) => {
  const cell = node.closest?.("td, li");
  if (cell) changed.add(cell);
};
