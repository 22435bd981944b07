// The button beside a link that staff hand out. Without this file it is hidden, and the link is selected by hand.
"use strict";

document.querySelectorAll("button[data-copied]").forEach((button) => {
  const field = button.previousElementSibling;
  field.addEventListener("focus", () => field.select());
  button.addEventListener("click", async () => {
    field.select();
    // The clipboard API exists only on HTTPS and on localhost.
    const isCopied = await navigator.clipboard?.writeText(field.value).then(() => true, () => false);
    if (!isCopied && !document.execCommand("copy")) return;
    button.classList.replace("icon-copy", "icon-check");
    button.textContent = button.dataset.copied;
  });
});
