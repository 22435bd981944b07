// What others do shows on an open page: numbers change, comments appear, new posts are announced, and a broker that is down turns
// dotted. One stream tells all of it (board_web/shared/live). A page that nobody sees has none, and asks for what it missed when it is seen again.
//
// The stream has no texts. A template puts `data-article="ID"` on whatever shows a text of that post or of its comments. After an edit
// of such a text, the page fetches itself, and replaces each part with `data-refresh="NAME"` by the part that has this name now.
"use strict";

// A busy thread is not fetched more often.
const REFETCH_MS = 5000;
// Popular posts, search and notifications have their own consumers, which may apply an event some seconds later than the stream.
const LAG_MS = 7000;
// The fetches of many pages are spread over this time.
const SPREAD_MS = 2000;
// The statuses of a page that is hidden, private or deleted.
const GONE = [403, 404, 410];
// As in _row.html.
const HOT = 10;
const CHANGED = [{ backgroundColor: "var(--mark)" }, {}];
const still = matchMedia("(prefers-reduced-motion: reduce)");

let stream = null;
const attention = whileSeen(listen, rest);
// When this page was last known to show all there is. "Back" may bring an old one.
let current = performance.getEntriesByType("navigation")[0]?.type === "back_forward" ? 0 : performance.timeOrigin;

// A browser has six connections to a server, for all of its windows. So the page that has the lock keeps its stream and tells the
// others, which use theirs only to get what they have missed. Browsers have locks over HTTPS, and for their own machine.
// A stream has its member's notifications, so only the pages of one member share it.
const member = document.documentElement.dataset.user;
const SHARED = member ? `live ${member}` : "live";
const others = new BroadcastChannel(SHARED);
let watching = null;
let hasLock = false;
// A members-only site has no stream for a guest.
let hasStream = !("noStream" in document.documentElement.dataset);

function listen() {
  if (watching || document.hidden || !hasStream) return;
  watching = new AbortController();
  const { signal } = watching;
  connect();
  const keep = () => {
    if (signal.aborted) return null;
    hasLock = true;
    connect();
    return new Promise((release) => signal.addEventListener("abort", release));
  };
  // It is granted when the page that has it goes. Aborted before that, the request is refused.
  navigator.locks?.request(SHARED, { signal }, keep).catch(() => {});
}

function connect() {
  if (stream) return;
  stream = new EventSource(`/live?age=${Math.max(0, Math.round(Date.now() - current))}`);
  stream.addEventListener("message", ({ data }) => {
    applyUpdate(data);
    if (hasLock) others.postMessage(data);
    else if (navigator.locks) disconnect();
  });
  stream.addEventListener("error", ({ target }) => {
    // The stream was refused, as for a guest after the site was closed to guests.
    if (target.readyState === EventSource.CLOSED) refetchSoon();
    attention.failed();
  });
}

function disconnect() {
  stream?.close();
  stream = null;
}

others.addEventListener("message", ({ data }) => watching && applyUpdate(data));

function applyUpdate(data) {
  current = Date.now();
  const { brokers, articles, ...own } = JSON.parse(data);
  // Somebody else may have logged in since this page was made.
  if (member && own.member === member) showBadge(own.unseen);
  showBrokers(brokers);
  // All open pages get such a message at once.
  if (!articles) return setTimeout(refetchSoon, Math.random() * SPREAD_MS);
  attention.worked();
  Object.entries(articles).forEach(([id, facts]) => take(id, facts));
  // Any post's counts may change a ranking's points and order, which the stream does not have.
  if (Object.keys(articles).length && document.querySelector("[data-ranking]")) refetchTwice();
}

function rest() {
  watching?.abort();
  watching = null;
  hasLock = false;
  disconnect();
}

// As in _account_menu.html.
function showBadge(unseen) {
  const badge = document.querySelector("[data-unseen]");
  const text = unseen > 99 ? "99+" : String(unseen || "");
  if (badge && badge.textContent !== text) badge.textContent = text;
}

function showBrokers(brokers) {
  const line = document.querySelector(".brokers");
  // A public board has none.
  if (!line) return;
  const all = Object.values(brokers);
  line.replaceChildren(...all.map((isUp) => Object.assign(document.createElement("i"), { className: isUp ? "" : "off" })));
  line.title = all.length ? line.dataset.says.replace("…", `${all.filter(Boolean).length}/${all.length}`) : "";
  line.role = "img";
  line.ariaLabel = line.title;
}

// The posts that this page has shown. One that was hidden comes back when it is restored.
const shownIds = new Set([...document.querySelectorAll("[data-article]")].map((place) => place.dataset.article));

// What is new about an article, wherever it stands on this page.
function take(id, facts) {
  const places = document.querySelectorAll(`[data-article="${id}"]`);
  for (const place of places) {
    place.querySelectorAll("[data-count]").forEach((number) => showNumber(number, facts));
    // Views are counted before read-view knows the article; its own updates name the board.
    if (facts.board_id && !facts.is_on_its_way) showArrival(place);
  }
  if (places.length) shownIds.add(id);
  if (facts.is_edited && shownIds.has(id)) refetchTwice();
  if (!document.querySelector(`.posts [data-article="${id}"]`)) announce(id, facts);
  if (Number(document.querySelector(`#comments[data-of="${id}"]`)?.dataset.version) < facts.comment_version) refetchSoon();
}

// The event of an own post has come. What the page says about late posts goes with the last mark.
function showArrival(place) {
  place.querySelectorAll(".way").forEach((mark) => mark.remove());
  if (!document.querySelector(".way")) document.querySelector(".late")?.remove();
}

function showNumber(number, facts) {
  const value = facts[number.dataset.count];
  // An own like is shown before its event comes.
  if (value === undefined || Number(number.dataset.version) > facts.like_version) return;
  const text = value.toLocaleString("en");
  if (number.textContent === text) return;
  number.textContent = text;
  if (!still.matches) number.animate(CHANGED, 1200);
  if (!number.closest(".posts")) return;
  number.parentElement.classList.toggle("none", !value);
  if (number.dataset.count === "like_count") number.parentElement.classList.toggle("hot", value >= HOT);
}

// Posts that are newer than those of this list are counted above it; nothing moves until somebody asks for them.
const strip = document.querySelector(".news");
const newest = [...document.querySelectorAll(".posts [data-article]")].map((row) => BigInt(row.dataset.article));
const unseen = new Set();
const blockedWriters = new Set(strip?.dataset.blocked?.split(" "));

function announce(id, facts) {
  if (!strip || !facts.board_id || !["", facts.board_id].includes(strip.dataset.board)) return;
  if (facts.board_id === strip.dataset.withoutBoard) return;
  if (newest.some((shownId) => shownId >= BigInt(id)) || blockedWriters.has(facts.writer_id)) return;
  if (facts.is_listed === false) unseen.delete(id);
  else unseen.add(id);
  strip.hidden = !unseen.size;
  strip.textContent = strip.dataset.says.replace("…", unseen.size);
}

// The page as it is now, when the stream cannot tell: it was away for too long, or there are other texts.
let refetchedAt = -REFETCH_MS;
let refetchTimer = 0;
let lagTimer = 0;
let isStale = false;

function refetchTwice() {
  refetchSoon();
  clearTimeout(lagTimer);
  lagTimer = setTimeout(refetchSoon, LAG_MS);
}

function refetchSoon() {
  isStale = true;
  if (refetchTimer || !document.querySelector("[data-article], [data-refresh], .news")) return;
  refetchTimer = setTimeout(async () => {
    // A fetch counts as reading the comments. With this age, the next stream has the page fetched when somebody sees it.
    if (document.hidden) {
      [current, refetchTimer] = [0, 0];
      return;
    }
    refetchedAt = performance.now();
    isStale = false;
    const pictures = [...document.querySelectorAll(".prose img")];
    await refetch();
    refetchTimer = 0;
    if (pictures.some((picture) => !picture.isConnected)) document.querySelector("dialog.viewer")?.close();
    // There were more updates while it was on its way.
    if (isStale) refetchSoon();
  }, Math.max(0, refetchedAt + REFETCH_MS - performance.now()));
}

// While the board is in trouble the stream begins anew, which leads here again.
async function refetch() {
  // The network may be away, or the web process.
  const response = await fetch(location.href).catch(() => null);
  const text = await response?.text().catch(() => "");
  const page = text && new DOMParser().parseFromString(text, "text/html");
  if (page && "noStream" in page.documentElement.dataset) {
    hasStream = false;
    rest();
  }
  if (page && (GONE.includes(response.status) || new URL(response.url).pathname === "/login")) return sayGone(page);
  if (page && response.ok && !page.querySelector("[data-outage]")) return takePage(page);
  current = 0;
  attention.failed();
}

// The texts go, and what is being written stays. The parts keep their places, because a hidden post may be shown again.
function sayGone(page) {
  takeTitle(page);
  for (const part of document.querySelectorAll("[data-refresh]")) {
    part.replaceChildren();
    part.hidden = true;
  }
  document.querySelectorAll(".thread li[id]").forEach(removeComment);
  const thread = document.getElementById("comments");
  if (thread) thread.hidden = !composer?.elements.content.value;
  const notice = Object.assign(document.createElement("p"), { className: "strip gone", role: "status" });
  notice.textContent = page.querySelector("h1").textContent;
  document.getElementById("main").prepend(notice);
}

function takeTitle(page) {
  document.title = page.title;
  // These repeat the post for other sites' previews, which fetch the page themselves.
  document.querySelectorAll('meta[name="description"], meta[property^="og:"]').forEach((tag) => tag.remove());
  document.querySelector(".strip.gone")?.remove();
}

function takePage(page) {
  takeTitle(page);
  for (const part of document.querySelectorAll("[data-refresh]")) {
    takePart(part, page.querySelector(`[data-refresh="${part.dataset.refresh}"]`));
  }
  takeThread(page);
  for (const place of page.querySelectorAll("[data-article]:has([data-count])")) {
    const numbers = [...place.querySelectorAll("[data-count]")];
    const facts = Object.fromEntries(numbers.map((counter) => [counter.dataset.count, Number(counter.textContent.replaceAll(",", ""))]));
    facts.like_version = Number(place.querySelector("[data-version]")?.dataset.version);
    take(place.dataset.article, { ...facts, board_id: strip?.dataset.board || "any", is_on_its_way: Boolean(place.querySelector(".way, .late")) });
  }
}

function takePart(here, there) {
  if (!there) return here.replaceWith(placeholderOf(here));
  // A post with the same version stays as it is, so that its reader keeps a selection, or a choice in its poll.
  const isSame = here.dataset.text ? here.dataset.text === there.dataset.text : here.isEqualNode(there);
  if (isSame && !here.hidden) return;
  const copy = document.importNode(there, true);
  const focusedAddress = here.contains(document.activeElement) && document.activeElement.href;
  keepChoices(here, copy);
  here.replaceWith(copy);
  [...copy.querySelectorAll("a")].find((link) => link.href === focusedAddress)?.focus({ preventScroll: true });
}

// An empty element keeps the place of a part that may come back.
function placeholderOf(part) {
  const placeholder = Object.assign(document.createElement("template"), { hidden: true });
  placeholder.dataset.refresh = part.dataset.refresh;
  return placeholder;
}

// The options that the reader has ticked in a poll stay so, as do the explanations of points that they have unfolded.
function keepChoices(here, copy) {
  const textOf = (option) => option.closest("label")?.textContent;
  const ticked = [...here.querySelectorAll("input:checked")].filter((option) => !option.defaultChecked).map(textOf);
  for (const option of copy.querySelectorAll("label > input")) {
    if (ticked.includes(textOf(option))) option.checked = true;
  }
  for (const unfolded of here.querySelectorAll("details.points[open]")) {
    const id = unfolded.closest("[data-article]").dataset.article;
    copy.querySelector(`[data-article="${id}"] details.points`)?.setAttribute("open", "");
  }
}

function takeThread(page) {
  const here = document.getElementById("comments");
  const there = page.getElementById("comments");
  if (here) here.hidden = false;
  // The comment service may be down just now.
  if (here?.dataset.version && !there?.dataset.version) isStale = true;
  if (!here?.dataset.version || !there?.dataset.version) return;
  here.dataset.version = there.dataset.version;
  here.querySelector("h2").replaceWith(document.importNode(there.querySelector("h2"), true));
  // Lists that people write in comments have items as well, and these have no id.
  for (const item of there.querySelectorAll(".thread li[id]")) {
    const known = document.getElementById(item.id);
    if (!known) insert(item);
    else change(known, item);
  }
  for (const item of here.querySelectorAll(".thread li[id]")) {
    if (!page.getElementById(item.id)) removeComment(item);
  }
  // A new comment can move the last one to the next page: it begins there now, or there was none before.
  here.querySelector(":scope > p > [rel=next]")?.parentElement.remove();
  const next = there.querySelector(":scope > p > [rel=next]")?.parentElement;
  if (next) here.querySelector(".thread").after(document.importNode(next, true));
}

// Nobody loses the reply that is being written below a comment, so that comment loses only its text and its buttons.
function removeComment(item) {
  if (item.querySelector("#composer")) bodyOf(item).forEach((part) => part.remove());
  else item.remove();
}

const bodyOf = (comment) => [...comment.querySelectorAll(":scope > details > :is(.prose, .by)")];

function insert(item) {
  const copy = document.importNode(item, true);
  copy.classList.add("fresh");
  const parent = item.parentElement.closest("li");
  if (item.previousElementSibling) document.getElementById(item.previousElementSibling.id).after(copy);
  else if (!parent) document.querySelector(".thread").prepend(copy);
  else {
    const replies = document.getElementById(parent.id).querySelector(":scope > details");
    if (!replies.querySelector(":scope > ol")) replies.append(document.createElement("ol"));
    replies.querySelector(":scope > ol").prepend(copy);
  }
}

// A comment that was edited, deleted, hidden or shown again. Its replies stay, and so does one that is being written.
function change(known, item) {
  // A quotation that the reader has unfolded is no change.
  const htmlOf = (part) => part.innerHTML.replaceAll('<details class="quotation" open="">', '<details class="quotation">');
  const textOf = (comment) => [...comment.querySelectorAll(":scope > .by > i, :scope > details > .prose")].map(htmlOf).join();
  if (textOf(known) === textOf(item)) return;
  known.querySelector(":scope > .by").replaceWith(document.importNode(item.querySelector(":scope > .by"), true));
  bodyOf(known).forEach((part) => part.remove());
  known.querySelector(":scope > details > summary").after(...bodyOf(item).map((part) => document.importNode(part, true)));
}
