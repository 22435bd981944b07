// Keeps unsent texts in the browser (ADR 0116). Every form works without this file.
//
// A draft is { texts, audience, savedAt }: the fields by name, and who could read the text when it was typed. localStorage has the
// drafts of all tabs, to offer them later. sessionStorage has this tab's own copies, and history.state says which belongs to a page.
"use strict";

const SAVE_MS = 2000;
const DRAFTS_PER_FORM = 20;
const SENT = "sent-draft";
// Several people may use one browser.
const DRAFTS = `draft:${document.documentElement.dataset.user}:`;
// From the widest to the narrowest, as in board_rules.reading.policy.
const AUDIENCES = ["everybody", "members", "staff"];
const isWider = (audience, than) => AUDIENCES.indexOf(audience) < AUDIENCES.indexOf(than);

const draftKeys = (storage, prefix) => Object.keys(storage).filter((key) => key.startsWith(prefix));
const dropDraft = (key) => [localStorage, sessionStorage].forEach((storage) => storage.removeItem(key));
// The former account may have logged out in another tab, which cannot reach the copies of this one.
if (document.documentElement.dataset.user) {
  for (const key of draftKeys(sessionStorage, "draft:")) if (!key.startsWith(DRAFTS)) sessionStorage.removeItem(key);
}

// A draft is dropped when its form was sent and redirected to this page. An error may have the text in a form of its own, as when
// the session had expired: the draft is dropped when that one is sent.
const sentDraft = sessionStorage.getItem(SENT);
const arrival = performance.getEntriesByType("navigation")[0] ?? {};
const unsent = document.querySelector("[data-unsent]");
if (sentDraft && arrival.redirectCount && arrival.type !== "back_forward" && !unsent) dropDraft(sentDraft);
sessionStorage.removeItem(SENT);
if (sentDraft) unsent?.addEventListener("submit", () => sessionStorage.setItem(SENT, sentDraft));

// The functions that save what was typed since the last save.
const unsaved = new Set();
const saveAll = () => unsaved.forEach((save) => save());
addEventListener("pagehide", saveAll);
document.addEventListener("visibilitychange", saveAll);
setInterval(saveAll, SAVE_MS);

// Logging out or deleting the account leaves no text behind for the next person, and asks first when there is one.
addEventListener("submit", (event) => {
  if (!event.target.dataset.drafts) return;
  saveAll();
  const keys = draftKeys(localStorage, DRAFTS);
  if (keys.length && !confirm(event.target.dataset.drafts)) event.preventDefault();
  else [...keys, ...draftKeys(sessionStorage, DRAFTS)].forEach(dropDraft);
});

function keepDraft(offer) {
  const form = offer.closest("form");
  const board = form.elements.board;
  const audiences = new Map(Object.entries(JSON.parse(board?.dataset.audiences ?? "{}")));
  const notice = form.querySelector(".draft-notice");
  // The forms for a new post share their drafts, because its board can still be changed.
  const prefix = DRAFTS + new URL(form.action).pathname.replace(/^\/b\/.*/, "/new");
  const fields = [...form.elements].filter((field) => field.matches("textarea, select, input:not([type=hidden], .attach *)"));
  const newKey = () => `${prefix} ${crypto.getRandomValues(new Uint32Array(2)).join("-")}`;
  const texts = () => Object.fromEntries(fields.map((field) => [field.name, field.draftValue?.() ?? field.value]));
  const isSame = (draft, other) => JSON.stringify(draft?.texts) === JSON.stringify(other?.texts);
  const initial = (field) => field.defaultValue ?? field.querySelector("[selected]")?.value ?? "";
  const isTyped = (field) => field !== board && field.value !== (form === unsent ? "" : initial(field));
  const audience = () => (board ? audiences.get(board.value) : form.dataset.audience);
  let key = newKey();
  let offered, restoredAudience, isTouched, isBoardChosen;

  function read(storage, name) {
    try {
      const draft = JSON.parse(storage.getItem(name));
      if (!Array.isArray(draft)) return draft?.texts && { ...draft, key: name };
      // Release 0.12 stored the values alone, in the order of the fields.
      return { texts: Object.fromEntries(fields.map((field, at) => [field.name, draft[at]])), savedAt: 0, key: name };
    } catch {
      return undefined;
    }
  }

  const allDrafts = () =>
    draftKeys(localStorage, prefix)
      .map((name) => read(localStorage, name))
      .filter(Boolean)
      .sort((first, second) => first.savedAt - second.savedAt);
  const rememberKey = () => history.replaceState({ ...history.state, draft: key }, "");
  // A duplicated tab begins with the same key. Whichever of the two finds the other's text there moves to a new one.
  const isTakenOver = () => localStorage.getItem(key) && !isSame(read(localStorage, key), read(sessionStorage, key));

  function save() {
    unsaved.delete(save);
    if (isTakenOver()) {
      sessionStorage.removeItem(key);
      key = newKey();
    }
    if (!fields.some(isTyped)) return dropDraft(key);
    if (history.state?.draft !== key) rememberKey();
    const draft = JSON.stringify({ texts: texts(), audience: restoredAudience ?? audience(), savedAt: Date.now() });
    for (const storage of [sessionStorage, localStorage]) storage.setItem(key, draft);
    allDrafts().slice(0, -DRAFTS_PER_FORM).forEach((oldest) => dropDraft(oldest.key));
  }

  // Chooses the draft's board or the present one, whichever has fewer readers, and none if both have more than the draft had.
  function chooseBoard(draft, written, isOwn) {
    const candidates = isOwn ? [draft.texts.board] : isBoardChosen ? [board.value, draft.texts.board] : [draft.texts.board, board.value];
    const limits = isOwn ? [written] : [written, audience() ?? AUDIENCES.at(-1)];
    const chosen = candidates.find((slug) => audiences.has(slug) && !limits.some((limit) => isWider(audiences.get(slug), limit)));
    if (!chosen && board.options[0].value) board.prepend(new Option(board.dataset.none, ""));
    [board.value, board.required] = [chosen ?? "", true];
  }

  function restore(draft, isOwn) {
    const before = board?.value;
    const written = draft.audience ?? (board ? (audiences.get(draft.texts.board) ?? AUDIENCES.at(-1)) : audience());
    for (const field of fields) if (field !== board) field.value = draft.texts[field.name] ?? field.value;
    if (draft.texts.options) form.querySelector("details.poll").open = true;
    if (board) chooseBoard(draft, written, isOwn);
    // The draft keeps its audience until the writer chooses a board, so that the notice comes again after a reload.
    restoredAudience = isWider(audience(), written) ? written : undefined;
    const reason = restoredAudience ? (board ? "choose" : "wider") : !isOwn && board?.value !== before && "moved";
    notice.textContent = reason ? notice.dataset[reason].replace("{board}", () => board.selectedOptions[0].text) : "";
    form.dispatchEvent(new Event("restored"));
  }

  // Drafts are offered while nothing is typed, so that none replaces a text. Those of the chosen board come first.
  function offerAfter(previous) {
    const isHere = (draft) => draft.texts.board === board?.value;
    const drafts = allDrafts().filter((draft) => draft.key !== key && !isSame(draft, { texts: texts() }));
    drafts.sort((first, second) => isHere(second) - isHere(first));
    offered = drafts[drafts.findIndex((draft) => draft.key === previous?.key) + 1] ?? drafts[0];
    const { title, content, board: slug } = offered?.texts ?? {};
    const place = [...(board?.options ?? [])].find((option) => slug && option.value === slug)?.text;
    offer.querySelector("bdi").textContent = [place, (title || content)?.slice(0, 100)].filter(Boolean).join(" · ");
    offer.querySelector("[value=next]").hidden = drafts.length < 2;
    showOffer();
  }
  const showOffer = () => offer.classList.toggle("over", !offered || fields.some(isTyped));

  // By `pageshow` the browser has filled in what it remembers: only some fields, and perhaps those of another account.
  addEventListener("pageshow", (event) => {
    const ownKey = history.state?.draft ?? (form === unsent ? sentDraft : null);
    const own = ownKey?.startsWith(prefix) && read(sessionStorage, ownKey);
    if (own) key = ownKey;
    const isReturn = event.persisted || (["reload", "back_forward"].includes(arrival.type) && !isTouched);
    if (isReturn && own) restore(own, true);
    else if (isReturn) fields.filter((field) => field !== board).forEach((field) => (field.value = initial(field)));
    if (own && (!isReturn || isTakenOver())) save();
    offerAfter();
    offer.hidden = !offered || form === unsent;
  });
  addEventListener("hashchange", () => sessionStorage.getItem(key) && rememberKey());
  addEventListener("storage", (event) => event.key === key && isTakenOver() && save());
  offer.addEventListener("click", ({ target: { value: action } }) => {
    if (action === "take") {
      // Another tab may have typed on since the offer was made.
      const draft = read(localStorage, offered.key) ?? offered;
      restore(draft, false);
      dropDraft(key);
      if (draft.savedAt) sessionStorage.setItem((key = draft.key), JSON.stringify(draft));
      else dropDraft(draft.key);
      save();
    }
    if (action === "drop") dropDraft(offered.key);
    if (action) offerAfter(offered);
  });
  form.addEventListener("beforeinput", () => (isTouched = true));
  form.addEventListener("input", ({ target }) => {
    if (target === board && audience() !== undefined && document.readyState === "complete") {
      [isBoardChosen, restoredAudience, notice.textContent] = [true, undefined, ""];
      offerAfter();
    }
    unsaved.add(save);
    showOffer();
  });
  form.addEventListener("submit", () => {
    save();
    sessionStorage.setItem(SENT, key);
  });
}
document.querySelectorAll(".draft").forEach(keepDraft);
