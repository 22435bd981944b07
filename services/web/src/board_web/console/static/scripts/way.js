// Fills in the way of a post beside it (console/_way.html). That asks the brokers, so it is fetched only when it is scrolled into
// view, and again while a step waits. Without this file the link to the console remains.
"use strict";

document.querySelectorAll("[data-way]").forEach((box) => {
  const WAITING_MS = 2000;
  const TRIES_MAX = 150;

  async function renew(triesLeft) {
    if (!document.hidden) {
      const response = await fetch(box.dataset.way).catch(() => null);
      const steps = response?.ok && new DOMParser().parseFromString(await response.text(), "text/html").querySelector(".way-steps");
      if (!steps) return;
      box.replaceChildren(steps);
      if (!steps.querySelector(".waits")) return;
    }
    if (triesLeft) setTimeout(renew, WAITING_MS, triesLeft - 1);
  }

  const observer = new IntersectionObserver((entries) => {
    if (!entries.some(({ isIntersecting }) => isIntersecting)) return;
    observer.disconnect();
    renew(TRIES_MAX);
  });
  observer.observe(box);
});
