// Opens the pictures of a post or a comment in a dialog, with next and previous. Without this file a click opens the bare picture.
"use strict";

document.addEventListener("click", (event) => {
  const PICTURE = '.prose a[href^="/pictures/"]:has(img)';
  const SWIPE_PIXELS = 60;
  const [link, template] = [event.target.closest(PICTURE), document.getElementById("viewer")];
  if (!link || !template || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
  event.preventDefault();
  const links = [...link.closest(".prose").querySelectorAll(PICTURE)];
  const dialog = document.body.appendChild(template.content.firstElementChild.cloneNode(true));
  const [stage, position, original] = ["div", "output", "a"].map((tag) => dialog.querySelector(tag));
  let at = links.indexOf(link);
  let touch;

  function move(step) {
    at = (at + step + links.length) % links.length;
    const { alt, src, width, height } = links[at].querySelector("img");
    stage.replaceChildren(Object.assign(new Image(), { alt, src, className: height >= 3 * width ? "long" : "" }));
    stage.scrollTop = 0;
    position.value = `${at + 1} / ${links.length}`;
    original.href = links[at].href;
  }

  dialog.querySelectorAll("[data-step]").forEach((button) => (button.disabled = links.length < 2));
  dialog.addEventListener("click", ({ target }) => {
    if (target.dataset.step) move(Number(target.dataset.step));
    else if (target === stage || target.matches("button")) dialog.close();
  });
  dialog.addEventListener("keydown", (press) => {
    // The shortcuts of the page behind the dialog must not fire.
    press.stopPropagation();
    const step = { ArrowLeft: -1, ArrowRight: 1 }[press.key];
    if (step && !press.altKey && !press.metaKey) move(step);
  });
  stage.addEventListener("touchstart", ({ touches }) => (touch = touches.length === 1 && touches[0]), { passive: true });
  stage.addEventListener("touchend", ({ changedTouches: [end] }) => {
    if (!touch || visualViewport.scale > 1) return;
    const across = touch.clientX - end.clientX;
    if (Math.abs(across) > SWIPE_PIXELS + Math.abs(touch.clientY - end.clientY)) move(Math.sign(across));
  });
  dialog.addEventListener("close", () => {
    dialog.remove();
    if (history.state?.viewer) history.back();
    links[at].focus();
  });
  // The viewer has an entry in the history, so that Back closes it. The entry below must know its draft by then (drafts.js).
  saveAll();
  if (!history.state?.viewer) history.pushState({ ...history.state, viewer: true }, "");
  addEventListener("popstate", () => dialog.close(), { once: true });
  move(0);
  dialog.showModal();
  stage.focus();
});
