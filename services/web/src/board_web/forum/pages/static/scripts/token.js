// Removes the token that /api keeps in a tab (api_docs/page.js) when its owner logs out, in whichever tab and on whichever page.
"use strict";

const API_TOKEN = "api-token";
const logOuts = new BroadcastChannel("log-outs");
const keptToken = () => JSON.parse(sessionStorage.getItem(API_TOKEN));
const dropToken = () => sessionStorage.removeItem(API_TOKEN);

logOuts.addEventListener("message", dropToken);
// The forms that end a session have `data-drafts`. drafts.js has run before, and may have cancelled.
addEventListener("submit", (event) => {
  if (!event.target.dataset.drafts || event.defaultPrevented) return;
  dropToken();
  logOuts.postMessage("");
});
// The session may also have ended or changed while this tab showed another site.
if (keptToken()?.user !== document.documentElement.dataset.user) dropToken();
