// What a page does only while somebody sees it.
"use strict";

const RETRY_MS = 2000;
const RETRY_MS_MAX = 60_000;

// Calls `begin` when the page is seen, and `end` when it is not. After `failed` it begins again later, and not all pages at once.
function whileSeen(begin, end) {
  let retry = 0;
  let backoffMs = RETRY_MS;
  const rest = () => {
    clearTimeout(retry);
    end();
  };
  document.addEventListener("visibilitychange", () => (document.hidden ? rest() : begin()));
  addEventListener("pagehide", rest);
  addEventListener("pageshow", begin);
  return {
    worked: () => {
      backoffMs = RETRY_MS;
    },
    failed: () => {
      rest();
      retry = setTimeout(begin, backoffMs * (1 + Math.random()));
      backoffMs = Math.min(2 * backoffMs, RETRY_MS_MAX);
    },
  };
}
