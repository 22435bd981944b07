// Fills in the event trace beside a post (console/_way.html). That asks the brokers, so it is fetched only when it is scrolled into
// view, and again while a step can change. Without this file the link to the console remains.
"use strict";

function followEvent(box) {
  // The pauses grow, so that readers do not add to the load of a cluster that is behind.
  const [FIRST_PAUSE_MS, LAST_PAUSE_MS] = [500, 60_000];

  async function renew(pauseMs) {
    if (!document.hidden) {
      const response = await fetch(box.dataset.way).catch(() => null);
      const steps = response?.ok && new DOMParser().parseFromString(await response.text(), "text/html").querySelector(".way-steps");
      if (!steps) return;
      // Replacing unchanged steps would take the focus from a link.
      if (!steps.isEqualNode(box.firstChild)) box.replaceChildren(steps);
      if (!steps.querySelector(".waits, .open, .unchecked")) return;
    }
    if (pauseMs <= LAST_PAUSE_MS) setTimeout(renew, pauseMs, 1.5 * pauseMs);
  }

  // Fixing a handler takes longer than the pauses last, so an open dead letter is checked once whenever the reader returns.
  const renewFailure = () => box.isConnected && box.querySelector(".open") && renew(Infinity);
  for (const type of ["focus", "visibilitychange"]) addEventListener(type, renewFailure);

  const observer = new IntersectionObserver((entries) => {
    if (!entries.some(({ isIntersecting }) => isIntersecting)) return;
    observer.disconnect();
    renew(FIRST_PAUSE_MS);
  });
  observer.observe(box);
}

document.querySelectorAll("[data-way]").forEach(followEvent);
