// Follows the "Continue" links of a topic's search (console/search.html), and adds each step's matches to the page.
// Without this file, each link opens the next step as a page of its own.

const TIMEOUT_MS = 30_000;

const results = document.getElementById("results");
const list = results.querySelector("ol");
const progress = document.getElementById("progress");
const [next, stop, failed] = ["next-step", "stop-search", "step-failed"].map((id) => document.getElementById(id));
let stopping;

// Returns whether another step is worth taking. The page changes only after a whole response, so a failed step can be repeated.
async function takeStep() {
  const response = await fetch(next.href, { signal: AbortSignal.any([stopping.signal, AbortSignal.timeout(TIMEOUT_MS)]) });
  // The server's page explains a refusal, such as an expired session.
  if (response.redirected || (!response.ok && response.status < 500)) location.assign(next.href);
  const step = new DOMParser().parseFromString(await response.text(), "text/html").getElementById("results");
  if (!step) throw new Error(`The step has the status ${response.status}.`);
  list.append(...step.querySelector("ol").children);
  progress.replaceChildren(...step.querySelector("#progress").children);
  const link = step.querySelector("#next-step");
  if (link) next.href = link.getAttribute("href");
  else next.remove();
  document.getElementById("no-match").hidden = Boolean(link) || list.children.length > 0;
  return Boolean(link) && "advanced" in step.dataset;
}

function showRunning(isRunning) {
  const hadFocus = [next, stop].includes(document.activeElement);
  next.hidden = isRunning;
  stop.hidden = !isRunning;
  if (hadFocus) (isRunning ? stop : next).focus({ preventScroll: true });
}

async function search(stepsTaken, earlierMatches) {
  const matchesMax = earlierMatches + Number(results.dataset.matches);
  stopping = new AbortController();
  failed.hidden = true;
  showRunning(true);
  try {
    for (let steps = stepsTaken; steps < Number(results.dataset.steps) && list.children.length < matchesMax; steps++) {
      if (!(await takeStep())) break;
    }
  } catch {
    failed.hidden = stopping.signal.aborted;
  }
  showRunning(false);
}

stop.addEventListener("click", () => stopping.abort());
next.addEventListener("click", (event) => {
  event.preventDefault();
  search(0, list.children.length);
});
search(1, 0);
