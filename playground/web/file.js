// Locates the worker's code and files in the single-file playground, which embeds them as text. `site.js` is the alternative.
"use strict";

const engineAddress = () => URL.createObjectURL(new Blob([$("engine").textContent], { type: "text/javascript" }));
const partsOfPage = () => Object.fromEntries([...document.querySelectorAll("[data-part]")].map((part) => [part.dataset.part, part.textContent]));
