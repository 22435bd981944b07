// The comments that are new since the last visit, or have come while the page is open: a thread opens at the first, and n goes on.
"use strict";

const newComments = () => [...document.querySelectorAll(".thread li:is(.new, .fresh)")];

function goToComment(item) {
  for (let above = item.closest("details"); above; above = above.parentElement.closest("details")) above.open = true;
  item.querySelector(":scope > .by > a[href^='/c/']")?.focus({ preventScroll: true });
  item.scrollIntoView();
}

// Behind the last one of this page come those of the next, or the first again.
function nextNew() {
  const all = newComments();
  const here = document.activeElement.closest(".thread li[id]") ?? document.querySelector(".thread li:target");
  const next = here ? all.find((comment) => here.compareDocumentPosition(comment) & Node.DOCUMENT_POSITION_FOLLOWING) : all[0];
  const later = document.querySelector("[data-key=new]");
  if (!next && later) later.click();
  else if (all.length) goToComment(next ?? all[0]);
}

// Lists lead there by themselves. An address with a place, a reload and "back" keep theirs.
if (!location.hash && performance.getEntriesByType("navigation")[0]?.type === "navigate") newComments().slice(0, 1).forEach(goToComment);
