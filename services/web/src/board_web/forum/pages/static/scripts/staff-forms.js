// The staff's pages have several forms, and sending one loads a new page. This keeps what was typed in the others for this tab,
// and fills it in again with a notice. Its keys are among those of drafts.js, which drops them at log-out.
"use strict";

function keepChanges(form, notice) {
  const fieldsOf = (parent) => [...parent.querySelectorAll(":is(textarea, select, input:not([type=hidden])):enabled")];
  const property = (field) => (["radio", "checkbox"].includes(field.type) ? "checked" : "value");
  const [fields, blank] = [fieldsOf(form), form.cloneNode(true)];
  blank.reset();
  const defaults = fieldsOf(blank).map((field) => field[property(field)]);
  // Of a password or a file, only the fact that there was one is stored.
  const isSecret = fields.map((field) => ["password", "file"].includes(field.type));
  const valueOf = (field, at) => (isSecret[at] ? Boolean(field.value) : field[property(field)]);
  const key = `${DRAFTS}fields ${new URL(form.getAttribute("action") ?? "", location).pathname} ${fields.map((field) => field.name)}`;
  // Null is an unchanged field. In a refused form, the defaults are themselves unsaved.
  const isRefused = form.querySelector(".wrong");
  const changeOf = (field, at) => (isRefused || field[property(field)] !== defaults[at] ? valueOf(field, at) : null);
  const save = () => sessionStorage.setItem(key, JSON.stringify(fields.map(changeOf)));

  JSON.parse(sessionStorage.getItem(key))?.forEach((value, at) => {
    if (value === null || value === (isSecret[at] ? false : defaults[at])) return;
    if (!isSecret[at]) fields[at][property(fields[at])] = value;
    (form.querySelector(":scope > .stack") ?? form).prepend(notice);
  });
  if (isRefused) save();
  form.addEventListener("input", save);
  for (const type of ["submit", "reset"]) form.addEventListener(type, () => (sessionStorage.removeItem(key), notice.remove()));
}
const notSaved = document.getElementById("not-saved")?.content.firstElementChild;
// A member list's preview opts out, because the ticks of one list would be restored for the people of another.
const formsWithDrafts = document.querySelectorAll("main form[method=post]:not([data-no-draft])");
if (notSaved) formsWithDrafts.forEach((form) => keepChanges(form, notSaved.cloneNode(true)));
