// Suggests members while an @name is typed. Arrows choose, Enter or Tab completes, and Escape closes the list.
"use strict";

document.querySelectorAll(".editor textarea").forEach((field) => {
  const members = document.getElementById("members");
  const list = Object.assign(document.createElement("div"), { id: `${field.id}_names`, className: "suggestions" });
  list.setAttribute("role", "listbox");
  list.setAttribute("aria-label", members.textContent);
  let timer, asked, chosen;
  const typed = () => field.value.slice(0, field.selectionEnd).match(/(?:^|[^\w@\\])[@＠]((?:\p{L}[^@＠\n]{0,19})?)$/u)?.[1];

  function close() {
    clearTimeout(timer);
    asked = undefined;
    list.remove();
    field.removeAttribute("aria-activedescendant");
    field.removeAttribute("aria-controls");
  }

  function choose(option) {
    chosen = option;
    for (const child of list.children) child.setAttribute("aria-selected", child === option);
    field.setAttribute("aria-controls", list.id);
    field.setAttribute("aria-activedescendant", option.id);
  }

  async function suggest(query) {
    const address = `${members.href}/names?${new URLSearchParams({ q: query })}`;
    const { names } = await fetch(address).then((response) => response.json()).catch(() => ({}));
    if (query !== asked) return;
    if (!names?.length) return close();
    list.replaceChildren(...names.map((name, at) => Object.assign(document.createElement("div"), { id: list.id + at, role: "option", textContent: name })));
    field.before(list);
    choose(list.firstChild);
  }

  function complete(option) {
    // Leaving the field commits the syllable that is being composed.
    field.blur();
    typeInto(field, `${option.textContent} `, field.selectionEnd - (typed()?.length ?? 0));
  }

  field.addEventListener("input", () => {
    const query = typed();
    if (query === undefined || query.endsWith(" ")) return close();
    if (query === asked) return;
    clearTimeout(timer);
    timer = setTimeout(suggest, 120, (asked = query));
  });
  field.addEventListener("keydown", (event) => {
    // An input method takes the key first, and then sends it again. Safari tells that by code 229 alone.
    if (!list.isConnected || event.isComposing || event.keyCode === 229 || event.ctrlKey || event.metaKey || event.shiftKey) return;
    if (typed() !== asked) return close();
    if (event.key === "ArrowDown") choose(chosen.nextSibling ?? list.firstChild);
    else if (event.key === "ArrowUp") choose(chosen.previousSibling ?? list.lastChild);
    else if (event.key === "Enter" || event.key === "Tab") complete(chosen);
    else if (event.key === "Escape") close();
    else return;
    event.preventDefault();
    event.stopPropagation();
  });
  field.addEventListener("blur", close);
  field.addEventListener("click", close);
  list.addEventListener("mousedown", (event) => event.preventDefault());
  list.addEventListener("click", ({ target }) => target !== list && complete(target));
});
