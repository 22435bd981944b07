// The box for a post or a comment (_editor.html): buttons that type Markdown's marks, warnings, and a preview that leaves the page as it is.
// Without this file people type the marks, and the preview is a page of its own.
"use strict";

// Replaces a part of the text as typing does, so that undo takes it back: setting `value` would empty the browser's history.
function typeInto(field, text, start = field.selectionStart, end = field.selectionEnd) {
  field.focus();
  field.setSelectionRange(start, end);
  if (document.execCommand(text ? "insertText" : "delete", false, text)) return;
  field.setRangeText(text, start, end, "end");
  field.dispatchEvent(new Event("input", { bubbles: true }));
}

// Each kind of mark gets the text and its selection, and answers [from, to, the new text there, what to select within that].
function markWords(mark, text, start, end) {
  const chosen = text.slice(start, end);
  const size = mark.length;
  // Two stars are bold, and three are both.
  const run = (part) => part.length - part.replace(mark[0] === "*" ? /^\*+/ : /^`+/, "").length;
  const around = Math.min(run([...text.slice(Math.max(0, start - 3), start)].reverse().join("")), run(text.slice(end, end + 3)));
  if (around === size || around === 3) return [start - size, end + size, chosen, [0, chosen.length]];
  if (!chosen) return [start, end, mark + mark, [size, size]];
  // Marks do not reach over the end of a line, and those of lists, quotes and headings come first.
  const made = chosen.replace(/^(\s*(?:(?:[-*>]|#+|\d+\.) +)*)(\S(?:.*\S)?)/gm, (_, before, words) => before + mark + words + mark);
  return [start, end, made, made === mark + chosen + mark ? [size, size + chosen.length] : [0, made.length]];
}

// One star within a word is a star, as in 2*3*4. Only a particle may follow it (markup/emphasis.py).
function wholeWords(text, start, end) {
  while (/[\p{L}\p{N}]/u.test(text[start - 1] ?? "")) start -= 1;
  while (/[\p{Script=Latin}\p{N}]/u.test(text[end] ?? "")) end += 1;
  return [start, end];
}

function markLines(mark, text, start, end) {
  const from = text.slice(0, start).lastIndexOf("\n") + 1;
  const to = `${text}\n`.indexOf("\n", end);
  const lines = text.slice(from, to).split("\n");
  const isMarked = lines.every((line) => line.startsWith(mark));
  const made = lines.map((line) => (isMarked ? line.slice(mark.length) : mark + line)).join("\n");
  return [from, to, made, [start === end ? made.length : 0, made.length]];
}

function markCode(text, start, end) {
  const chosen = text.slice(start, end);
  if (!/[\n`]/.test(chosen)) return markWords("`", text, start, end);
  // The first line of code keeps its indentation.
  const indent = text.slice(text.slice(0, start).lastIndexOf("\n") + 1, start);
  const from = indent.trim() ? start : start - indent.length;
  const fence = "`".repeat(Math.max(2, ...(chosen.match(/`+/g) ?? []).map((run) => run.length)) + 1);
  const before = `${indent.trim() ? "\n" : ""}${fence}\n`;
  const code = text.slice(from, end);
  const after = `\n${fence}${end < text.length && text[end] !== "\n" ? "\n" : ""}`;
  return [from, end, before + code + after, [before.length, before.length + code.length]];
}

function markLink(text, start, end) {
  const chosen = text.slice(start, end);
  if (/^https?:\/\/\S+$/.test(chosen)) return [start, end, `[](${chosen})`, [1, 1]];
  const made = `[${chosen}](https://)`;
  return [start, end, made, chosen ? [chosen.length + 3, made.length - 1] : [1, 1]];
}

const MARKS = {
  bold: markWords.bind(null, "**"),
  italic: (text, start, end) => markWords("*", text, ...wholeWords(text, start, end)),
  code: markCode,
  link: markLink,
  quote: markLines.bind(null, "> "),
  list: markLines.bind(null, "- "),
};

function applyMark(field, kind) {
  // Leaving the field ends a syllable that is being composed; changing the text under it would lose or double it.
  field.blur();
  const { value, selectionStart, selectionEnd } = field;
  // A double click also selects the space behind a word, and Markdown takes no mark beside a space.
  const chosen = value.slice(selectionStart, selectionEnd);
  const start = selectionEnd - chosen.trimStart().length;
  const [from, to, made, [first, last]] = MARKS[kind](value, start, start + chosen.trim().length);
  typeInto(field, made, from, to);
  field.setSelectionRange(from + first, from + last);
}

// Tab goes from a title straight to its text. From there Shift+Tab reaches the buttons, and arrows move among them.
document.querySelectorAll(".editor").forEach((editor) => {
  const field = editor.querySelector("textarea");
  const buttons = [...editor.querySelectorAll(".marks button")];
  editor.addEventListener("focusin", ({ target }) => (buttons[0].tabIndex = target === field ? 0 : -1));
  field.addEventListener("blur", ({ relatedTarget }) => relatedTarget === buttons[0] || (buttons[0].tabIndex = -1));
  buttons.forEach((button) => {
    button.addEventListener("click", () => button.dataset.mark && applyMark(field, button.dataset.mark));
    button.addEventListener("keydown", ({ key }) => {
      const step = { ArrowLeft: -1, ArrowRight: 1 }[key];
      const shown = buttons.filter((other) => other.checkVisibility());
      if (step) shown.at((shown.indexOf(button) + step) % shown.length).focus();
    });
  });
});

// The fields of a form without its files.
const typedFields = (form, button) => [...new FormData(form, button)].filter(([, value]) => typeof value === "string");

// The server renders the preview. Whatever goes wrong, the form is sent as it would be without this, and its page says why.
async function showPreview(button) {
  const { form } = button;
  const body = new URLSearchParams(typedFields(form, button));
  try {
    const response = await fetch(form.action, { method: "POST", body });
    const made = new DOMParser().parseFromString(await response.text(), "text/html").getElementById("preview");
    if (!made) throw new Error("no preview came back");
    document.getElementById("preview")?.remove();
    form.querySelector(".warnings")?.replaceChildren();
    form.append(made);
    made.scrollIntoView({ block: "nearest" });
    if (document.activeElement === button) made.focus({ preventScroll: true });
  } catch {
    form.requestSubmit(button);
  }
}

addEventListener("click", (event) => {
  const button = event.target.closest?.("form:has([name=content]) button[name=preview]");
  if (!button) return;
  event.preventDefault();
  if (button.form.elements.content.reportValidity()) showPreview(button);
});

// Shows what the readers would miss while the writer types. The server checks again when the form is sent.
document.querySelectorAll("form .warnings").forEach((box) => {
  const CHECK_MS = 700;
  const form = box.closest("form");
  const sentences = (element) => [...element.querySelectorAll(".warning")].map((warning) => warning.textContent).join();
  let timer;

  async function check() {
    const started = timer;
    const body = new URLSearchParams([...typedFields(form), ["preview", "warnings"]]);
    const mayWarn = /[@＠]|\/(files|pictures)\//.test(`${body.get("title")} ${body.get("content")}`);
    const response = mayWarn ? await fetch(form.action, { method: "POST", body }).catch(() => null) : new Response();
    if (!response?.ok) return;
    const found = new DOMParser().parseFromString(await response.text(), "text/html");
    if (started !== timer || sentences(found) === sentences(box)) return;
    // An open preview has them already.
    const preview = form.querySelector("#preview");
    box.replaceChildren(...(preview && sentences(preview) === sentences(found) ? [] : found.querySelectorAll(".warning")));
  }

  for (const kind of ["input", "restored"]) {
    form.addEventListener(kind, () => {
      clearTimeout(timer);
      timer = setTimeout(check, CHECK_MS);
    });
  }
});
