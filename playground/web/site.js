// Locates the worker's code and files when the playground is served as a site. `file.js` is the alternative.
"use strict";

const engineAddress = () => "engine.js";
const partsOfPage = () => new URL("parts/", document.baseURI).href;
