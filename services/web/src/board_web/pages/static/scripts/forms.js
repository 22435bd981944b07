// What makes forms more comfortable: one click is one post, Ctrl+Enter sends, drafts are kept, a reply is written where it will
// stand. Every form works without this file.
"use strict";

const SAVE_MS = 2000;
const REST_MS = 5000;
const SENT = "sent-draft";
const TYPED = "typed-draft";
// Several people may use one browser.
const DRAFTS = `draft:${document.documentElement.dataset.user}:`;

// The buttons of a form rest while it is sent. They are back when the browser shows the page again, and after a while in case
// somebody pressed "stop": a form that is sent twice has one effect.
addEventListener("submit", (event) => {
  const buttons = event.target.querySelectorAll("button");
  const rest = (disabled) => buttons.forEach((button) => (button.disabled = disabled));
  setTimeout(rest, 0, true);
  setTimeout(rest, REST_MS, false);
});
addEventListener("pageshow", () => {
  document.querySelectorAll("button:disabled").forEach((button) => (button.disabled = false));
});

addEventListener("keydown", (event) => {
  if (event.key === "Enter" && (event.ctrlKey || event.metaKey) && !event.isComposing && event.target.matches("textarea")) {
    event.preventDefault();
    event.target.form.requestSubmit();
  }
});

// A draft is dropped when its form was sent and this page came instead of an error. After "back" it is still of use. An error may
// have the text in a form of its own, as when the session had expired: the draft is dropped when that one is sent.
const sent = sessionStorage.getItem(SENT);
const arrival = performance.getEntriesByType("navigation")[0]?.type;
const unsent = document.querySelector("[data-unsent]");
if (sent && arrival !== "back_forward" && !unsent) localStorage.removeItem(sent);
sessionStorage.removeItem(SENT);
if (sent) unsent?.addEventListener("submit", () => sessionStorage.setItem(SENT, sent));

// Texts typed since their drafts were saved; what was typed last is not lost either.
const unsaved = new Set();
const saveAll = () => unsaved.forEach((save) => save());
addEventListener("pagehide", saveAll);

// Logging out or deleting the account leaves no text behind for the next person, and asks first when there is one.
addEventListener("submit", (event) => {
  if (!event.target.dataset.drafts) return;
  saveAll();
  const drafts = Object.keys(localStorage).filter((key) => key.startsWith(DRAFTS));
  if (drafts.length && !confirm(event.target.dataset.drafts)) event.preventDefault();
  else drafts.forEach((key) => localStorage.removeItem(key));
});

// What was just done is said once, and not to who opens the address later.
if (/[?&](deleted|password)=/.test(location.search)) {
  const address = new URL(location);
  ["deleted", "password"].forEach((name) => address.searchParams.delete(name));
  history.replaceState(history.state, "", address);
}

// A draft is offered while nothing is typed, so it never replaces a text. Who typed it in this tab, and went back or loaded the page
// again, gets it without a question: the browser brings back some fields, but not a title, for which it is to suggest nothing either.
function keepDraft(offer) {
  const form = offer.closest("form");
  // A new post may still go to another board.
  const key = DRAFTS + new URL(form.action).pathname.replace(/^\/b\/.*/, "/new");
  // Who passes an offer over and types has two drafts.
  const older = `${key} older`;
  const put = (name, text) => (text ? localStorage.setItem(name, text) : localStorage.removeItem(name));
  const fields = [...form.elements].filter((field) => field.matches("textarea, select, input:not([type=hidden], .attach *)"));
  const texts = () => JSON.stringify(fields.map((field) => field.draftValue?.() ?? field.value));
  const isTyped = (field) => "defaultValue" in field && field.value !== field.defaultValue;
  let offered = localStorage.getItem(older) ?? localStorage.getItem(key);
  const save = () => {
    unsaved.delete(save);
    // A word that was typed and deleted again costs nobody the draft of before.
    const isWriting = fields.some(isTyped);
    put(older, isWriting && offered);
    put(key, isWriting ? texts() : offered);
  };
  const take = (draft) => JSON.parse(draft).forEach((text, at) => isTyped(fields[at]) || (fields[at].value = text));
  const show = () => offer.classList.toggle("over", !offered || fields.some(isTyped));
  const begin = () => {
    const isOwn = sessionStorage.getItem(TYPED) === key;
    const own = isOwn && arrival !== "navigate" && localStorage.getItem(key);
    if (own) {
      take(own);
      offered = localStorage.getItem(older);
    } else if (isOwn) sessionStorage.removeItem(TYPED);
    offer.hidden = !offered || offered === texts() || form.matches("[data-unsent]");
    show();
  };
  // By then every browser has brought back what it remembers.
  addEventListener("pageshow", begin, { once: true });
  offer.addEventListener("click", (event) => {
    if (!event.target.value) return;
    if (event.target.value === "take") take(offered);
    offered = localStorage.getItem(older) && localStorage.getItem(key);
    save();
    show();
  });
  form.addEventListener("input", () => {
    sessionStorage.setItem(TYPED, key);
    unsaved.add(save);
    show();
  });
  form.addEventListener("submit", () => {
    save();
    sessionStorage.setItem(SENT, key);
  });
}
document.querySelectorAll(".draft").forEach(keepDraft);
setInterval(saveAll, SAVE_MS);

// "Reply" brings the one form of the page to its comment; a second click, "Cancel" and Escape take it back to the end.
const composer = document.querySelector("form#composer");
const label = composer?.querySelector("label");
const ownLabel = label?.textContent;
const cancel = composer?.querySelector("[value=cancel]");

function bringTo(link) {
  const item = link?.closest("li");
  if (item) link.parentElement.after(composer);
  else document.getElementById("comments").append(composer);
  composer.elements.parent_id.value = item?.id.slice(1) ?? "";
  label.textContent = item ? composer.dataset.reply.replace("…", item.querySelector(".by b").textContent) : ownLabel;
  cancel.hidden = !item;
}

function takeBack() {
  const link = composer.previousElementSibling.querySelector("a.reply");
  bringTo(null);
  link?.focus();
}

addEventListener("click", (event) => {
  const link = event.target.closest?.("a.reply");
  if (!link || !composer || event.ctrlKey || event.metaKey || event.shiftKey) return;
  event.preventDefault();
  if (link.parentElement.nextElementSibling === composer) return takeBack();
  bringTo(link);
  composer.elements.content.focus();
  composer.scrollIntoView({ block: "nearest" });
});
cancel?.addEventListener("click", takeBack);
composer?.addEventListener("keydown", (event) => {
  if (event.key === "Escape" && !event.isComposing && !cancel.hidden) takeBack();
});

// Liking or saving changes its button and nothing else. Whatever goes wrong, the form is sent as it would be without this.
document.getElementById("like")?.addEventListener("submit", async (event) => {
  event.preventDefault();
  const form = event.target;
  try {
    const response = await fetch(form.action, { method: "POST", body: new FormData(form) });
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    const changed = page.querySelector(`#like form[action="${form.getAttribute("action")}"]`);
    if (!response.ok || !changed) throw new Error("no article came back");
    form.replaceWith(changed);
    changed.querySelector("button").focus({ preventScroll: true });
  } catch {
    form.submit();
  }
});

// A password is typed unseen, so it can be shown.
document.querySelectorAll("button[value=reveal]").forEach((button) => {
  const field = button.parentElement.querySelector("input");
  button.hidden = false;
  button.addEventListener("click", () => {
    field.type = field.type === "password" ? "text" : "password";
    button.setAttribute("aria-pressed", field.type === "text");
  });
  // So that the browser knows it as a password.
  field.form.addEventListener("submit", () => (field.type = "password"));
});
