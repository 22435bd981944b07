// The playground's entry point: chooses the language, selects the view by the URL's fragment, and starts it.
"use strict";

const $ = (id) => document.getElementById(id);
const seconds = (at_ms) => `${(at_ms / 1000).toFixed(2)}${document.documentElement.lang === "ko" ? "초" : " s"}`;
const LANGUAGE = "playground-language";

function languageOfReader() {
  let chosen = null;
  // Some browsers deny localStorage to a page that was opened from a file.
  try { chosen = localStorage.getItem(LANGUAGE); } catch { /* use the browser's language */ }
  return chosen in TEXTS ? chosen : navigator.language.startsWith("ko") ? "ko" : "en";
}

function switchLanguage(language) {
  try { localStorage.setItem(LANGUAGE, language); } catch { /* the choice cannot be stored */ }
  location.reload();
}

function translator(language) {
  return (name, about = {}) => {
    const text = TEXTS[language][name] ?? name;
    return text.replace(/\{(\w+)\}/g, (_, key) => {
      const value = about[key];
      return typeof value === "number" ? value.toLocaleString(language) : String(value ?? "–");
    });
  };
}

function fillTexts(language, say) {
  document.documentElement.lang = language;
  document.title = say("title");
  for (const element of document.querySelectorAll("[data-text]")) element.textContent = say(element.dataset.text);
  for (const element of document.querySelectorAll("[data-label]")) element.setAttribute("aria-label", say(element.dataset.label));
  const other = language === "ko" ? "en" : "ko";
  $("language").textContent = other === "ko" ? "한국어" : "English";
  $("language").lang = other;
  $("language").onclick = () => switchLanguage(other);
}

// Parses the URL's fragment: "" | "bugs" | "examples" | "kind=cluster&seed=8" | "bug=NAME"
function askedFor(hash) {
  const wanted = new URLSearchParams(hash.slice(1));
  const bug = BUGS.find((known) => known.name === wanted.get("bug"));
  if (bug) return { view: "run", run: { kind: bug.kind, seed: String(bug.seed), bug: bug.name } };
  if (wanted.has("bug")) return { view: "run", run: { kind: "cluster", seed: "1", bug: wanted.get("bug") } };
  if (wanted.has("seed")) return { view: "run", run: { kind: wanted.get("kind") ?? "cluster", seed: wanted.get("seed") } };
  return { view: ["#bugs", "#examples"].includes(hash) ? hash.slice(1) : "live" };
}

function show(view) {
  for (const element of document.querySelectorAll("[data-view]")) element.hidden = !element.dataset.view.split(" ").includes(view);
  const links = { live: "#", bugs: "#bugs", run: "#bugs", examples: "#examples" };
  for (const link of $("views").children) if (link.getAttribute("href") === links[view]) link.setAttribute("aria-current", "page");
}

function setUpBugs(say) {
  $("bugs").replaceChildren(...BUGS.map(({ name }) => make("li", {}, make("a", { href: `#bug=${name}` }, say(`${name}-title`)), make("p", {}, say(`${name}-text`)))));
  $("kind").replaceChildren(...KINDS.map((kind) => make("option", { value: kind }, `${kind}: ${say(`kind-${kind}`)}`)));
  $("seed").onsubmit = (event) => {
    event.preventDefault();
    location.hash = `kind=${$("kind").value}&seed=${$("seed-number").value}`;
  };
}

// Shortcuts use physical key codes, so that they also work with Korean input.
const KEYS = { KeyK: "kill-leader", KeyR: "restore", KeyP: "stop-time", Period: "step", ArrowLeft: "back", ArrowRight: "forth" };

function listenForKeys() {
  document.addEventListener("keydown", (event) => {
    const isTyping = event.target.closest("input, select, textarea");
    const target = $(KEYS[event.code] ?? "");
    if (isTyping || event.ctrlKey || event.metaKey || event.altKey || !target || target.closest("[hidden]")) return;
    event.preventDefault();
    target.click();
  });
}

function start() {
  const language = languageOfReader();
  const say = translator(language);
  const { view, run } = askedFor(location.hash);
  for (const examples of document.querySelectorAll(".examples")) if (examples.lang !== language) examples.remove();
  fillTexts(language, say);
  show(view);
  listenForKeys();
  addEventListener("hashchange", () => location.reload());
  if (view === "bugs") setUpBugs(say);
  else if (view === "run") new ReplayPage(run, say);
  else if (view === "examples") setUpExamples(say);
  else new LivePage(say);
  if (view !== "bugs") $("status").textContent = say("loading");
}

start();
