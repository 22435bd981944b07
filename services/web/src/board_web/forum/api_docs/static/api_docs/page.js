// Starts Swagger UI on /api, gets a token for it, and shows the event of a new post.
//
// The token is kept in sessionStorage as { token, name, expiresAt, user, ids }, where `user` is who was logged in, if anybody.
// IdFields is from id_fields.js, which also describes `ids`.
// API_TOKEN, keptToken, dropToken and logOuts are from token.js, which is part of every page's script.

const TIMEOUT_MS = 20_000;
const CREATED = 201;
const UNAUTHORIZED = 401;
const STRICT = "handling=strict";

const form = document.getElementById("token-form");
let swagger;
let expiryTimer;
let idFields;
let createdIds = {};
let creator; // The name of the account whose token has created them.

async function start() {
  const response = await fetch(document.getElementById("openapi").href, { signal: AbortSignal.timeout(TIMEOUT_MS) });
  if (!response.ok) throw new Error(`The OpenAPI document has the status ${response.status}.`);
  const spec = await response.json();
  // The content security policy allows only this origin, which differs from the board's public URL behind a tunnel.
  spec.servers = [{ url: location.origin }];
  const descriptions = JSON.parse(document.getElementById("tag-descriptions").textContent);
  for (const tag of spec.tags) tag.description = descriptions[tag.name] ?? tag.description;
  // This page always sends the header Prefer, so it needs no field.
  for (const operation of Object.values(spec.paths).flatMap(Object.values)) {
    operation.parameters &&= operation.parameters.filter((parameter) => parameter.name !== "Prefer");
  }
  showMissing(spec["x-missing-services"]);

  swagger = SwaggerUIBundle({
    spec,
    dom_id: "#swagger-ui",
    plugins: [boardPlugin],
    validatorUrl: null, // The default is a service on the internet.
    docExpansion: "none",
    defaultModelsExpandDepth: -1,
    tryItOutEnabled: true,
    requestInterceptor(request) {
      request.headers.Prefer = STRICT;
      // Without the session's cookie, a request gets the same response here as from any other client.
      request.credentials = "omit";
      // Swagger UI shows a response only when it has ended, which a stream never does.
      if (request.headers.accept === "text/event-stream") request.headers.accept = "application/json";
      return request;
    },
    responseInterceptor(result) {
      if (result.status === CREATED) noteCreated(result);
      if (result.status === UNAUTHORIZED && result.body?.code?.startsWith("token_")) forgetToken("expired");
      return result;
    },
  });
  idFields = new IdFields(swagger, spec);
  for (const tag of ["Posts", "Comments"]) swagger.layoutActions.show(["operations-tag", tag], true);
  document.getElementById("api-steps").hidden = false;
  if (keptToken()) useToken(keptToken());
}

function showMissing(services) {
  if (!services) return;
  const notice = document.getElementById("api-missing");
  notice.querySelector("b").textContent = services.join(", ");
  notice.hidden = false;
}

// The ids are kept with the token, so that they survive a reload and never reach the tab's next user.
function useIds(ids) {
  createdIds = ids;
  idFields.fillIn(ids);
  const kept = keptToken();
  if (kept) sessionStorage.setItem(API_TOKEN, JSON.stringify({ ...kept, ids }));
}

function noteCreated({ url, body }) {
  const { pathname } = new URL(url);
  if (body?.id !== undefined) useIds({ ...createdIds, [pathname]: String(body.id) });
}

// Removes the parts of Swagger UI that this page has itself, and adds the panel of a new post to its response.
function boardPlugin({ React }) {
  function Layout({ getComponent }) {
    const names = ["SvgAssets", "errors", "AuthorizeBtnContainer", "operations"];
    const parts = names.map((name) => React.createElement(getComponent(name, true)));
    return React.createElement("div", { className: "swagger-ui" }, ...parts);
  }

  // A screen reader needs a name for the editor, and a keyboard needs the focus to scroll a long response.
  const withLabel = (TextArea) => (props) => React.createElement(TextArea, { ...props, "aria-label": "Request body" });
  const focusable = (Code) => (props) => {
    return React.createElement("div", { className: "scrolls", tabIndex: 0 }, React.createElement(Code, props));
  };

  function NewPost({ id }) {
    const box = React.useRef();
    React.useEffect(() => box.current.replaceChildren(newPostPanel(id)), [id]);
    return React.createElement("div", { ref: box });
  }

  const withNewPost = (Response) => (props) => {
    const response = React.createElement(Response, props);
    if (props.path !== "/v1/articles" || props.response.get("status") !== CREATED) return response;
    const { id } = JSON.parse(props.response.get("text"));
    return React.createElement("div", null, React.createElement(NewPost, { id }), response);
  };

  // Swagger UI's dialog "Authorize" has a button "Logout".
  const alsoDroppingToken = (logout) => (schemes) => {
    dropToken();
    clearTimeout(expiryTimer);
    showOutcome("forgotten");
    return logout(schemes);
  };

  // The button "Reset" would otherwise bring back the id of somebody else's post.
  const withOwnIds = (original) => (_state, ...pathMethod) => idFields.defaultBody(pathMethod) ?? original(...pathMethod);

  return {
    statePlugins: {
      auth: { wrapActions: { logout: alsoDroppingToken } },
      oas3: { wrapSelectors: { selectDefaultRequestBodyValue: withOwnIds } },
    },
    components: { BaseLayout: Layout, CopyToClipboardBtn: () => null },
    wrapComponents: { liveResponse: withNewPost, TextArea: withLabel, SyntaxHighlighter: focusable },
  };
}

function newPostPanel(id) {
  const panel = document.importNode(document.getElementById("new-post").content, true);
  for (const link of panel.querySelectorAll("a")) link.pathname = link.pathname.replace("/1", `/${id}`);
  const trace = panel.querySelector("[data-way]");
  if (trace) {
    trace.dataset.way = trace.dataset.way.replace("/1", `/${id}`);
    followEvent(trace); // From way.js, which is part of every page's script.
  }
  return panel;
}

async function getToken() {
  const response = await fetch(form.action, {
    method: "POST",
    headers: { "Content-Type": "application/json", Prefer: STRICT },
    body: JSON.stringify(Object.fromEntries(new FormData(form))),
    credentials: "omit",
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
  const body = await response.json();
  const { password, code } = form.elements;
  code.value = "";
  if (response.ok) {
    password.value = "";
    // The lifetime is measured on the server's clock, because this computer's may be wrong.
    const lifetimeMs = Date.parse(body.expires_at) - (Date.parse(response.headers.get("Date")) || Date.now());
    const { user } = document.documentElement.dataset;
    const kept = { token: body.token, name: body.name, expiresAt: Date.now() + lifetimeMs, user };
    sessionStorage.setItem(API_TOKEN, JSON.stringify(kept));
    useToken(kept);
    return;
  }
  showOutcome(body.code, body.title);
  if (body.code === "wrong_code") {
    code.parentElement.hidden = false;
    code.focus();
  }
}

function useToken({ token, name, expiresAt, ids = {} }) {
  const isOtherAccount = creator !== undefined && creator !== name;
  creator = name;
  useIds(isOtherAccount ? {} : { ...createdIds, ...ids });
  swagger.preauthorizeApiKey("token", token);
  swagger.layoutActions.show(["operations", "Posts", "articles_create"], true);
  form.elements.name.value = name;
  showOutcome("granted");
  clearTimeout(expiryTimer);
  expiryTimer = setTimeout(forgetToken, Math.max(0, expiresAt - Date.now()), "expired");
}

function forgetToken(outcome) {
  if (!swagger?.authSelectors.authorized().size) return;
  swagger.authActions.logout(["token"]);
  showOutcome(outcome);
}

document.getElementById("forget-token").addEventListener("click", () => forgetToken("forgotten"));
logOuts.addEventListener("message", () => {
  forgetToken("forgotten");
  if (idFields) useIds({});
});
// After a log-out, "back" can restore this page with the token still in its memory.
addEventListener("pageshow", () => keptToken() || forgetToken("forgotten"));

function showOutcome(outcome, reason = "") {
  const messages = [...document.getElementById("token-outcome").children];
  const other = messages.find((message) => message.dataset.outcome === "other");
  other.querySelector("span").textContent = reason;
  const shown = messages.find((message) => message.dataset.outcome === outcome) ?? other;
  for (const message of messages) message.hidden = message !== shown;
  document.getElementById("forget-token").hidden = !keptToken();
}

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  // forms.js would disable the button for a fixed time, because it expects the browser to leave the page.
  event.stopPropagation();
  const button = form.querySelector("button");
  button.disabled = true;
  await getToken().catch((error) => showOutcome("other", error.message));
  button.disabled = false;
});

// Swagger UI's dark theme is switched on by a class, and the board's by a preference or else by the system.
const systemIsDark = matchMedia("(prefers-color-scheme: dark)");
function applyTheme() {
  const chosen = document.documentElement.dataset.theme;
  const isDark = chosen ? chosen === "dark" : systemIsDark.matches;
  document.documentElement.classList.toggle("dark-mode", isDark);
}
systemIsDark.addEventListener("change", applyTheme);
applyTheme();

start().catch((error) => {
  document.getElementById("api-failed").hidden = false;
  console.error(error);
});
