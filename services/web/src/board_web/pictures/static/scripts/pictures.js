// A picture that is chosen, pasted or dropped is sent at once, and its Markdown goes where the caret is. Without this file it is
// sent with the form, and goes to the end of the text.
"use strict";

document.querySelectorAll(".attach").forEach((box) => {
  const form = box.closest("form");
  const { content, pictures, picture_alt: alt } = form.elements;
  const [status, problems] = box.querySelectorAll("[aria-live]");
  let queue = Promise.resolve();
  let waiting = 0;
  // The submit event that waits for the pictures; the address of the last one; the end of a syllable that is being typed.
  let held, last, composed;
  // Without this file a picture is enough, so the page does not say it.
  const require = () => (content.required = !waiting);
  require();

  async function send(file) {
    const body = new FormData();
    body.append("csrfmiddlewaretoken", form.elements.csrfmiddlewaretoken.value);
    body.append("pictures", file);
    const answer = await fetch("/pictures", { method: "POST", body }).then((one) => one.json()).catch(() => ({}));
    if (answer.markdown) {
      await composed;
      const at = content.selectionEnd;
      const text = `${/[^\n]$/.test(content.value.slice(0, at)) ? "\n" : ""}${answer.markdown}\n`;
      // Who has gone on to another field keeps the focus.
      if (document.activeElement === content) typeInto(content, text, at, at);
      else change(text, at, at, "end");
      last = answer.url;
      alt.value = "";
      box.classList.add("added");
    } else {
      const textContent = `${file.name}: ${answer.problem ?? box.dataset.failed}`;
      problems.append(Object.assign(document.createElement("p"), { className: "wrong", textContent }));
    }
    if (--waiting) return;
    require();
    status.textContent = answer.markdown ? box.dataset.added : "";
    if (held && !problems.hasChildNodes()) form.requestSubmit(held.submitter);
    held = null;
  }

  function change(...range) {
    content.setRangeText(...range);
    content.dispatchEvent(new Event("input", { bubbles: true }));
  }

  function add(files) {
    if (!waiting) problems.replaceChildren();
    for (const file of files) {
      waiting++;
      status.textContent = box.dataset.sending;
      queue = queue.then(() => send(file));
    }
    require();
  }

  form.querySelector("[value=picture]").addEventListener("click", () => pictures.click());
  pictures.addEventListener("change", () => {
    add([...pictures.files]);
    pictures.value = "";
  });
  content.addEventListener("paste", (event) => {
    // Office programs put a picture of the copied text beside it.
    const { files, types } = event.clipboardData;
    if (!files.length || (types.includes("text/plain") && types.includes("text/html"))) return;
    event.preventDefault();
    add(files);
  });
  form.addEventListener("dragover", (event) => event.dataTransfer.types.includes("Files") && event.preventDefault());
  form.addEventListener("drop", (event) => {
    if (!event.dataTransfer.files.length) return;
    event.preventDefault();
    add(event.dataTransfer.files);
  });
  content.addEventListener("compositionstart", () => {
    composed = new Promise((end) => content.addEventListener("compositionend", () => setTimeout(end), { once: true }));
  });
  // The description is that of the last picture.
  alt.addEventListener("input", () => {
    const end = content.value.indexOf(`](${last})`);
    const start = content.value.lastIndexOf("![", end);
    if (end > 0 && start >= 0) change(alt.value.replace(/[[\]`\\<>|]/g, " "), start + 2, end);
  });
  alt.addEventListener("keydown", (event) => event.key === "Enter" && !event.isComposing && event.preventDefault());
  form.addEventListener("submit", (event) => {
    if (!waiting) return;
    event.preventDefault();
    event.stopImmediatePropagation();
    held = event;
  }, { capture: true });
});
