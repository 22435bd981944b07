// What makes forms more comfortable: one click is one post, Ctrl+Enter sends, a reply is written where it will stand.
// Every form works without this file.
"use strict";

const REST_MS = 5000;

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
    // A form that can either delete or hide needs an explicit choice.
    if (!event.target.form.querySelector(".danger ~ [formaction]")) event.target.form.requestSubmit();
  }
});

// What was just done is said once, and not to who opens the address later.
if (/[?&](deleted|password|vote)=/.test(location.search)) {
  const address = new URL(location);
  ["deleted", "password", "vote"].forEach((name) => address.searchParams.delete(name));
  history.replaceState(history.state, "", address);
}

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
  label.textContent = item ? composer.dataset.reply.replace("…", item.querySelector(".by > :is(b, .person)").textContent) : ownLabel;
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

// How many characters of the text precede a point, counted as in markup/selection.py: no white space, and one for a picture or rule.
function countBefore(text, node, offset) {
  const range = new Range();
  range.selectNodeContents(text);
  // An end before the start collapses the range.
  if (range.comparePoint(node, offset) <= 0) range.setEnd(node, offset);
  const copy = range.cloneContents();
  // The type and size on a file's card, and the summary of a folded quotation, are not part of the text.
  copy.querySelectorAll(".file .quiet, summary").forEach((details) => details.remove());
  return (copy.textContent.match(/[^\0- ]/gu)?.length ?? 0) + copy.querySelectorAll("img, hr").length;
}

// "Quote" does the same, and adds the quotation that its page begins with. Of a selection, only the part in this text counts.
addEventListener("click", async (event) => {
  const link = event.target.closest?.("a.quote");
  if (!link || !composer || event.ctrlKey || event.metaKey || event.shiftKey) return;
  event.preventDefault();
  const [selection, text] = [getSelection(), link.closest("details, article").querySelector(".prose")];
  const ends = selection.rangeCount ? ["anchor", "focus"] : [];
  const [start, end] = ends.map((name) => countBefore(text, selection[`${name}Node`], selection[`${name}Offset`])).sort((a, b) => a - b);
  const address = start < end ? `${link.href}=${start}-${end}` : link.href;
  const field = composer.elements.content;
  // A phone shows its keyboard only for a field that gets the focus during the click.
  bringTo(link);
  field.focus();
  try {
    const page = new DOMParser().parseFromString(await (await fetch(address)).text(), "text/html");
    const quotation = page.querySelector("textarea[name=content]").value;
    typeInto(field, field.value.trim() ? `\n\n${quotation}` : quotation, field.value.trimEnd().length, field.value.length);
    composer.scrollIntoView({ block: "nearest" });
  } catch {
    location.assign(address);
  }
});
cancel?.addEventListener("click", takeBack);
composer?.addEventListener("keydown", (event) => {
  if (event.key === "Escape" && !event.isComposing && !cancel.hidden) takeBack();
});

// Liking or saving changes its button and nothing else. Whatever goes wrong, the form is sent as it would be without this.
// The listener is on the document, because live.js may replace the post.
document.addEventListener("submit", async (event) => {
  if (!event.target.closest("#like")) return;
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
