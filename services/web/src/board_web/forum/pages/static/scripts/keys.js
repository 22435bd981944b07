// Keys for people who read a lot; /settings lists them and turns them off. They go by the place of a key, not by its letter, so they
// work while Hangul is on, and they rest while somebody types or composes a syllable.
"use strict";

const open = (selector) => document.querySelector(selector)?.click();

// The rows of a list, or the comments of an article.
function move(step) {
  const stops = [...document.querySelectorAll("a.note, :is(.posts, .found) .t a:first-child, .thread li > .by > a:has(time)")];
  const visible = stops.filter((stop) => stop.checkVisibility());
  const at = visible.indexOf(document.activeElement);
  const next = visible[at < 0 ? (step > 0 ? 0 : visible.length - 1) : at + step];
  next?.focus();
  next?.scrollIntoView({ block: "nearest" });
}

function search() {
  const field = document.querySelector("[data-key=search]");
  // On a narrow screen the header has only a link to the search page.
  if (!field?.checkVisibility()) return open(".to-search");
  field.focus();
  field.select();
}

// The comment that has the focus.
const comment = () => document.activeElement.closest(".thread li[id]");

// How the cluster's map looks (console.css). It is noted on the page, because the map itself is renewed.
function toggleMapStyle(name, value) {
  const { dataset } = document.documentElement;
  if (dataset[name] === value) delete dataset[name];
  else dataset[name] = value;
}

const KEYS = {
  KeyJ: () => move(1),
  KeyK: () => move(-1),
  KeyO: () => document.activeElement.matches("a.note, .t a") && document.activeElement.click(),
  KeyC: () => open("[data-key=write]"),
  KeyR: () => (comment()?.querySelector("a.reply") ?? document.querySelector("#composer textarea"))?.[comment() ? "click" : "focus"](),
  KeyL: () => open("[data-key=like]"),
  KeyF: () => comment()?.querySelector("details")?.toggleAttribute("open"),
  KeyN: nextNew,
  KeyU: () => open("[data-key=up]"),
  Slash: search,
  BracketLeft: () => open("[rel=prev]"),
  BracketRight: () => open("[rel=next]"),
  KeyP: () => open("[data-key=pause]"),
  Comma: () => open("[data-key=earlier]"),
  Period: () => open("[data-key=later]"),
  Digit1: () => toggleMapStyle("marked", "1"),
  Digit2: () => toggleMapStyle("marked", "2"),
  Digit3: () => toggleMapStyle("marked", "3"),
  KeyT: () => toggleMapStyle("tiles", "numbers"),
};

addEventListener("keydown", (event) => {
  if (document.documentElement.dataset.shortcuts === "off") return;
  if (event.isComposing || event.ctrlKey || event.metaKey || event.altKey) return;
  if (event.target.matches("input, textarea, select")) {
    if (event.code === "Escape") event.target.blur();
    return;
  }
  // Many keyboards have the slash in another place.
  if (event.key === "/") {
    event.preventDefault();
    search();
  } else if (event.shiftKey && event.code === "Slash") location.assign("/settings#keys");
  else if (!event.shiftKey && KEYS[event.code]) {
    event.preventDefault();
    KEYS[event.code]();
  }
});
