// A file that is chosen, pasted or dropped gets a placeholder at the caret, and is sent at once. Its Markdown replaces the
// placeholder, wherever typing has moved that meanwhile. Without this file it is sent with the form, and goes to the end of the text.
"use strict";

// Replaces a part of a field's text, and leaves the focus, the selection and the scroll position as the writer has them.
function replaceAround(field, text, start, end) {
  if (document.activeElement !== field) {
    field.setRangeText(text, start, end, "preserve");
    field.dispatchEvent(new Event("input", { bubbles: true }));
    return;
  }
  const { selectionStart, selectionEnd, selectionDirection, scrollTop } = field;
  const { scrollX, scrollY } = window;
  const moved = (at) => (at <= start ? at : Math.max(at, end) + text.length - (end - start));
  typeInto(field, text, start, end);
  field.setSelectionRange(moved(selectionStart), moved(selectionEnd), selectionDirection);
  field.scrollTop = scrollTop;
  scrollTo(scrollX, scrollY);
}

// The range that goes when an upload leaves no picture: its placeholder, and the line breaks that came with it.
function placeholderRange(text, { placeholder, before }) {
  const start = text.indexOf(placeholder);
  const end = start + placeholder.length + (text[start + placeholder.length] === "\n");
  // The break before it stays if the writer has gone on typing, or two lines would be joined.
  const isUntouched = text[start - 1] === "\n" && text.slice(0, start - 1) + text.slice(end) === before;
  return [start - isUntouched, end];
}

// A description in Markdown, escaped as markup/picture_addresses.py does.
const escapeLabel = (text) => text.replace(/[[\]\\`*~<|@]|(?<![\p{L}\p{N}])_|_(?![\p{L}\p{N}])/gu, "\\$&");
const unescapeLabel = (label) => label.replace(/\\([!-/:-@[-`{-~])/g, "$1");

// The range of the description of the picture at this address, if the text has it.
function labelRange(text, url) {
  const found = [...text.matchAll(/!\[((?:[^[\]\\\n]|\\.)*)\]\(([^()\s]*)\)/g)].find((picture) => picture[2] === url);
  return found && [found.index + 2, found.index + 2 + found[1].length];
}

// On a phone, a tap easily puts the caret inside a picture, a link or a placeholder, which an insertion there would destroy.
function placeAfterLink(text, at) {
  const found = [...text.matchAll(/!?\[(?:[^[\]\\\n]|\\.)*\](\([^()\s]*\))?/g)].findLast(({ index }) => index < at);
  return found ? Math.max(at, found.index + found[0].length) : at;
}

document.querySelectorAll(".attach").forEach((box) => {
  const form = box.closest("form");
  const { content, pictures, files: attachments, picture_alt: alt } = form.elements;
  const [status, problems] = box.querySelectorAll("[aria-live]");
  const thumbnails = box.querySelector(".thumbnails");
  const [RETRIES, RECONNECTS, RETRY_MS] = [10, 1, 5000];
  // All uploads of this page, each { name, isFile, placeholder, before, response }. `before` is the text as it was when the file was chosen.
  const uploads = [];
  // Those that the status line counts. It is emptied when the last of them has its place.
  let batch = [];
  let queue = Promise.resolve();
  let number = 0;
  let isComposing = false;
  // Whether an upload has failed since the writer last tried to send the form.
  let hasFailed = false;
  // The submit event that waits for the pictures; the address of the picture that the description is for.
  let held, described;
  // Without this file a picture is enough, so the page does not say that a text is required.
  content.required = true;

  const wording = (name, isFile) => box.getAttribute(`data-${isFile ? "file-" : ""}${name}`);
  const hasFiles = () => batch.some(({ isFile }) => isFile);

  function add(files) {
    if (!files.length) return;
    if (!batch.length && !hasFailed) problems.replaceChildren();
    // Leaving the field ends a syllable that is being composed; changing the text under it would lose or double it.
    content.blur();
    const [before, at] = [content.value, placeAfterLink(content.value, content.selectionEnd)];
    const added = files.map((file) => {
      const isFile = !file.type.startsWith("image/") && !/\.(jpe?g|png|hei[cf])$/i.test(file.name);
      const upload = { name: file.name, isFile, placeholder: newPlaceholder(isFile), before };
      queue = queue.then(() => send(file, upload));
      return upload;
    });
    uploads.push(...added);
    batch.push(...added);
    const lines = added.map(({ placeholder }) => `${placeholder}\n`).join("");
    typeInto(content, (/[^\n]$/.test(before.slice(0, at)) ? "\n" : "") + lines, at, at);
    showProgress();
  }

  function newPlaceholder(isFile) {
    const placeholder = `[${wording("placeholder", isFile).replace("{number}", ++number)}]`;
    return content.value.includes(placeholder) ? newPlaceholder(isFile) : placeholder;
  }

  async function send(file, upload) {
    const body = new FormData();
    body.append("csrfmiddlewaretoken", form.elements.csrfmiddlewaretoken.value);
    body.append("name", file.name);
    body.append("pictures", file);
    upload.response = await post(body, RETRIES, RECONNECTS);
    if (!upload.response.markdown) complain(upload, upload.response.problem ?? wording("failed", upload.isFile));
    showProgress();
    settle();
  }

  async function post(body, retries, reconnects) {
    const response = await fetch("/pictures", { method: "POST", body }).catch(() => null);
    // The connection may have gone stale while the writer chose the files, so the first of them is the likeliest to get no response.
    if (!response && reconnects) return post(body, retries, reconnects - 1);
    const result = (await response?.json().catch(() => null)) ?? {};
    // A response without a code comes from an overloaded server, or from a proxy that has stopped waiting.
    const isBusy = result.code ? result.code === "busy" : [502, 503, 504].includes(response?.status);
    if (!isBusy || !retries) return result;
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS * (1 + Math.random())));
    return post(body, retries - 1, reconnects);
  }

  // The thumbnails follow the text, so an edited post and a restored draft have them too.
  function showThumbnails() {
    const urls = [...new Set(content.value.match(/(?<=\]\()\/pictures\/\w{24}-\d+x\d+\.(jpg|png|webp)(?=\))/g))];
    if (urls.join() !== [...thumbnails.children].map(({ value }) => value).join()) thumbnails.replaceChildren(...urls.map(thumbnail));
    for (const button of thumbnails.children) button.ariaCurrent = button.value === described;
  }

  function thumbnail(url, at) {
    const ariaLabel = box.dataset.thumbnail.replace("{number}", at + 1);
    const button = Object.assign(document.createElement("button"), { type: "button", value: url, ariaLabel });
    // Only a picture that is wider than picture_sizes.PAGE_WIDTH has a smaller version.
    const src = url.match(/-(\d+)x/)[1] > 1344 ? url.replace(".", ".page.") : url;
    button.append(Object.assign(new Image(), { alt: "", loading: "lazy", src }));
    button.addEventListener("click", () => {
      const range = labelRange(content.value, url);
      [described, alt.value] = [url, range ? unescapeLabel(content.value.slice(...range)) : ""];
      box.classList.add("added");
      alt.focus();
      alt.select();
      showThumbnails();
    });
    return button;
  }

  function showProgress() {
    const current = batch.findIndex(({ response }) => !response) + 1;
    if (current) status.textContent = wording("sending", hasFiles()).replace("{number}", current).replace("{count}", batch.length);
  }

  function complain({ name }, problem) {
    problems.append(Object.assign(document.createElement("p"), { className: "wrong", textContent: `${name}: ${problem}` }));
    hasFailed = true;
  }

  // After a failure the form is not sent at the first attempt, since the writer may have been looking elsewhere.
  function stopOnce() {
    const notice = Object.assign(document.createElement("p"), { className: "strip warning", textContent: box.dataset.stopped });
    problems.querySelector(".strip")?.remove();
    problems.append(notice);
    // This closes a phone's keyboard, which would cover the message.
    content.blur();
    problems.scrollIntoView({ block: "center" });
    hasFailed = false;
  }

  // Puts every finished upload in its place. While an IME composes a syllable, the text is left alone until that has ended.
  function settle() {
    if (isComposing) return;
    uploads.filter(({ response, placeholder }) => response && content.value.includes(placeholder)).forEach(place);
    if (!batch.length || batch.some(({ response }) => !response)) return;
    batch.filter(({ response, isPlaced }) => response.markdown && !isPlaced).forEach((upload) => complain(upload, box.dataset.removed));
    status.textContent = batch.some(({ isPlaced }) => isPlaced) ? wording("added", hasFiles()) : "";
    if (hasFailed && !held) setTimeout(() => problems.scrollIntoView({ block: "nearest" })); // After the thumbnails have moved it.
    const submit = held;
    [batch, held] = [[], null];
    if (submit) form.requestSubmit(submit.submitter);
  }

  function place(upload) {
    const { markdown, url } = upload.response;
    if (!markdown) return replaceAround(content, "", ...placeholderRange(content.value, upload));
    const start = content.value.indexOf(upload.placeholder);
    replaceAround(content, markdown, start, start + upload.placeholder.length);
    upload.isPlaced = true;
    if (!markdown.startsWith("!")) return;
    box.classList.add("added");
    // A description that is being typed stays with its picture.
    if (document.activeElement !== alt || !alt.value) [described, alt.value] = [url, ""];
  }

  // A saved draft outlives the uploads, so it has no placeholders (drafts.js).
  content.draftValue = () =>
    uploads.reduce((text, { placeholder, response }) => text.replace(placeholder, () => response?.markdown ?? ""), content.value);

  for (const [kind, input] of [["picture", pictures], ["file", attachments]]) {
    form.querySelector(`.marks [value=${kind}]`).addEventListener("click", () => input.click());
    input.addEventListener("change", () => {
      add([...input.files]);
      input.value = "";
    });
  }
  // A draft is restored when the page is shown, or by a click.
  for (const kind of ["pageshow", "click", "input"]) addEventListener(kind, () => setTimeout(showThumbnails));
  content.addEventListener("paste", (event) => {
    // Office programs put a picture of the copied text beside it.
    const { files, types } = event.clipboardData;
    if (!files.length || (types.includes("text/plain") && types.includes("text/html"))) return;
    event.preventDefault();
    add([...files]);
  });
  form.addEventListener("dragover", (event) => event.dataTransfer.types.includes("Files") && event.preventDefault());
  form.addEventListener("drop", (event) => {
    if (!event.dataTransfer.files.length) return;
    event.preventDefault();
    add([...event.dataTransfer.files]);
  });
  content.addEventListener("compositionstart", () => (isComposing = true));
  for (const kind of ["compositionend", "blur"]) {
    content.addEventListener(kind, () => {
      isComposing = false;
      // By then Korean input may have begun the next syllable.
      setTimeout(settle);
    });
  }
  // Undo, or cut and paste, can bring back the placeholder of a finished upload. Undo itself must be able to go on.
  content.addEventListener("input", ({ inputType }) => inputType?.startsWith("history") || setTimeout(settle));
  alt.addEventListener("input", () => {
    const range = labelRange(content.value, described);
    if (range) replaceAround(content, escapeLabel(alt.value), ...range);
  });
  alt.addEventListener("keydown", (event) => event.key === "Enter" && !event.isComposing && event.preventDefault());
  // A draft cannot keep a file that is still on its way.
  addEventListener("beforeunload", (event) => batch.length && event.preventDefault());
  form.addEventListener("submit", (event) => {
    if (!batch.length && !hasFailed) return settle();
    event.preventDefault();
    event.stopImmediatePropagation();
    if (!batch.length) return stopOnce();
    held = event;
    status.scrollIntoView({ block: "nearest" });
    // On a phone a word may still be composed, and the last placeholder would wait for it.
    if (isComposing) content.blur();
  }, { capture: true });
});
