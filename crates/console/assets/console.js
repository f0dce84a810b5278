// Live updates, upload progress, and forms that survive a lost node. Every page also works without this script.

const REFRESH_MS = 2000;
// How long a pointer that rests on a row keeps rows from being added, removed or reordered. On a button, that has no limit.
const POINTER_HOLD_MS = 10000;

const find = (selector, root = document) => root.querySelector(selector);
const parse = (html) => new DOMParser().parseFromString(html, "text/html");
let pointerMovedAt = -Infinity;
let updatedAt = new Date();
let formMessage = "";
let lastButton;

function show(message) {
  const text = formMessage || message;
  if (find("#toast").textContent !== text) find("#toast").textContent = text;
}

function showForForm(message, isError = false) {
  find("#toast").classList.toggle("bad", isError);
  formMessage = message;
  show("");
}

// A link or button is never turned into one that does something else.
function identity(node) {
  return node.nodeName + (node.dataset?.key ?? (node.id || node.getAttribute?.("href") || (node.nodeName === "BUTTON" ? node.value : "")));
}

// Makes `old` equal to `fresh`, keeping its nodes. The focused element is never detached, which would blur it.
function morph(old, fresh) {
  if (old.isEqualNode(fresh) || old.dataset?.static !== undefined) return;
  if (old.nodeType !== Node.ELEMENT_NODE) {
    old.nodeValue = fresh.nodeValue;
    return;
  }
  for (const name of old.getAttributeNames()) if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  const unused = new Map();
  for (const child of old.childNodes) unused.set(identity(child), [...(unused.get(identity(child)) ?? []), child]);
  const children = [...fresh.childNodes].map((child) => {
    const kept = unused.get(identity(child))?.shift();
    if (kept) morph(kept, child);
    return kept ?? child;
  });
  for (const child of [...unused.values()].flat()) child.remove();
  let next = old.firstChild;
  for (const child of children) {
    if (child === next || child.contains(document.activeElement)) next = child.nextSibling;
    else old.insertBefore(child, next);
  }
}

// Returns false if the update has to wait, because it would move or remove what the user is about to use.
function update(old, fresh) {
  const hovered = matchMedia("(hover: hover)").matches || performance.now() - pointerMovedAt < POINTER_HOLD_MS;
  const button = hovered && pointerMovedAt > 0 && find(":is(button, .button):hover", old);
  const target = button || (performance.now() - pointerMovedAt < POINTER_HOLD_MS && find(":is(tr, li):hover", old));
  const outline = (root) => [...root.querySelectorAll("[data-key], button, .button")].map(identity).join("\n");
  const isRemoved = (node) => ![...fresh.querySelectorAll(node.nodeName)].some((other) => identity(other) === identity(node));
  const selected = [...old.querySelectorAll("tr:has(:checked)")];
  if ((target && outline(old) !== outline(fresh)) || selected.some(isRemoved)) return false;
  const top = target && target.getBoundingClientRect().top;
  morph(old, fresh);
  if (target) scrollBy(0, target.getBoundingClientRect().top - top);
  return true;
}

// Polling holds no connection open. Browsers allow six per host, which event streams would use up with six tabs.
async function refresh() {
  const options = { headers: { "Tidegate-Request": "refresh" }, signal: AbortSignal.timeout(8000) };
  if (find("#impact progress")) {
    const body = new URLSearchParams(["csrf", "ticket"].map((name) => [name, find("#action").elements[name].value]));
    const old = find("#impact");
    const fresh = find("#impact", parse(await (await fetch("/impact", { ...options, method: "POST", body })).text()));
    if (fresh) morph(old, fresh);
    show("");
  } else if (find("#live :checked")) {
    const response = await fetch(location.href, options);
    if (response.status === 401) return location.reload();
    if (response.status >= 500) throw new Error(response.statusText);
    const isUpdated = update(find("#content"), find("#content", parse(await response.text())));
    if (isUpdated) updatedAt = new Date();
    show(isUpdated ? "" : "There are changes. They appear when you move the pointer away and no affected row is selected.");
  }
}

async function poll() {
  const began = performance.now();
  if (!document.hidden) {
    await refresh().catch(() => show(`Cannot reach the server. This is the state of ${updatedAt.toLocaleTimeString()}. Retrying.`));
  }
  // A busy node is polled less often.
  setTimeout(poll, Math.max(find("progress") ? 1000 : REFRESH_MS, Math.min(10 * (performance.now() - began), 10000)));
}

// Puts the focus on the result of a form, and selects the line of a manifest that an error names.
function focusResult() {
  const target = find("[aria-invalid]") ?? find("[role=alert]") ?? find("#preview") ?? find("#main");
  const line = target.nodeName === "TEXTAREA" && /^Line (\d+)/.exec(find(".error").textContent)?.[1];
  if (line) {
    const lines = target.value.split("\n").slice(0, line);
    const end = lines.join("\n").length;
    target.setSelectionRange(end - lines.at(-1).length, end);
  }
  target.focus();
}

function finish(form, request, resend) {
  showForForm("");
  if (request.status === 204) return location.assign(request.getResponseHeader("Location"));
  form.removeAttribute("aria-busy");
  const page = parse(request.responseText);
  if (find("#content", page) && !find("#error", page)) {
    find("#content").replaceWith(find("#content", page));
    return focusResult();
  }
  // The form stays as it is. Its request id makes a retry safe.
  const token = find("meta[name=csrf]", page)?.content;
  if (token) form.elements.csrf.value = token;
  if (resend && (request.status === 0 || request.status === 502)) return resend();
  const isText = request.getResponseHeader("Content-Type")?.startsWith("text/plain");
  const lost = request.status === 413 ? "A proxy refused the upload as too large." : "The server did not respond. It is safe to try again.";
  showForForm(find("#error", page)?.textContent ?? (isText ? request.responseText : lost), true);
}

function send(form, data, retries) {
  const request = new XMLHttpRequest();
  const hasFiles = [...data.values()].some((value) => value.size > 0);
  request.open("POST", form.getAttribute("action"));
  request.setRequestHeader("Tidegate-Request", "submit");
  if (hasFiles) {
    request.upload.onprogress = ({ loaded, total }) =>
      showForForm(loaded < total ? `Uploading: ${Math.floor((100 * loaded) / total)}%` : "Storing the files on the nodes…");
  }
  request.onloadend = () => finish(form, request, retries > 0 && !hasFiles && (() => send(form, data, retries - 1)));
  form.setAttribute("aria-busy", "true");
  showForForm("Working…");
  request.send(form.enctype === "multipart/form-data" ? data : new URLSearchParams(data));
}

addEventListener("submit", (event) => {
  const form = event.target;
  if (form.method !== "post") return;
  event.preventDefault();
  // A double click counts once, but a pause never waits for that of another release.
  if (!form.hasAttribute("aria-busy") || event.submitter !== lastButton) send(form, new FormData(form, event.submitter), 2);
  lastButton = event.submitter;
});

// An edited option makes the preview obsolete.
addEventListener("input", ({ target }) => {
  if (!target.closest("#action") || target.name === "reason" || !find("#preview")) return;
  find("#preview").hidden = true;
  find("#action [name=ticket]").value = "";
  find("#impact")?.remove();
  find(".command")?.remove();
  Object.assign(find("#action button"), { textContent: "Preview", className: "primary" });
});

addEventListener("pageshow", () => find("[aria-busy]")?.removeAttribute("aria-busy"));
addEventListener("pointermove", () => (pointerMovedAt = performance.now()));
addEventListener("pointerdown", () => find("[aria-busy]") || showForForm(""));
// The server formats and reads times in this zone. The first page of a browser is loaded again, unless cookies are blocked.
const zone = `tidegate-zone=${encodeURIComponent(Intl.DateTimeFormat().resolvedOptions().timeZone)}`;
if (!document.cookie.split("; ").includes(zone)) {
  document.cookie = `${zone}; Path=/; SameSite=Lax; Max-Age=31536000`;
  if (find("#zone") && document.cookie.includes(zone) && !zone.endsWith(`=${find("#zone").textContent}`)) location.reload();
}
find("#live")?.removeAttribute("hidden");
setTimeout(poll, 1000);
