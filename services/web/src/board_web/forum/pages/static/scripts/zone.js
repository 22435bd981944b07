// Proposes the browser's time zone: the set-up form begins with it, and the settings have a button that selects it.
"use strict";

document.querySelectorAll("select[name=zone]:enabled").forEach((field) => {
  const own = [...field.options].find((option) => option.value === Intl.DateTimeFormat().resolvedOptions().timeZone);
  if (!own || own.selected) return;
  if ("new" in field.form.dataset) own.selected = true;
  const button = field.form.querySelector("#own-zone");
  button?.append(` ${own.text}`);
  button?.removeAttribute("hidden");
  button?.addEventListener("click", () => {
    own.selected = true;
    field.dispatchEvent(new Event("input", { bubbles: true }));
  });
});
