// The page of a drill: its buttons are off until an answer is chosen, and it follows the run.
"use strict";

const FOLLOW_MS = 1000;
const predict = document.querySelector("form.predict");

function checkChoice() {
  predict.querySelectorAll("button").forEach((button) => (button.disabled = !predict.checkValidity()));
}

// The result is this visitor's own, so it comes with the page, not with the stream.
async function followRun() {
  try {
    if (!document.hidden && document.querySelector("[data-follow]")) await renewRun();
  } catch {
    // The page may be served again in a moment.
  }
  setTimeout(followRun, FOLLOW_MS);
}

async function renewRun() {
  const response = await fetch(location.pathname);
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  for (const id of ["heading", "press", "run"]) {
    const now = page.getElementById(id);
    if (now) renew(document.getElementById(id), now, new Set());
  }
  checkChoice();
}

if (predict) {
  predict.addEventListener("input", checkChoice);
  // After `forms.js`, which turns all buttons on.
  addEventListener("pageshow", checkChoice);
  setTimeout(followRun, FOLLOW_MS);
}
