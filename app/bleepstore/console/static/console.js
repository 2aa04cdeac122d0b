// What all pages share: requests and their errors, dialogs, and notices. Text from elsewhere only ever enters textContent.

const NOTICE_MS = 5000;
const ERROR_NOTICE_MS = 15000;
const dates = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "short" });
const exactDates = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "long" });

export const find = (selector) => document.querySelector(selector);
export const csrfToken = () => find("#csrf")?.value ?? "";

/** Calls `handle(element, event)` for events within any element that matches, including those of later pages. */
export function on(type, selector, handle) {
  const listener = (event) => {
    const element = event.target.closest?.(selector);
    if (element) handle(element, event);
  };
  document.addEventListener(type, listener, true);
}

/** Loads a page, or the current one again, without interrupting uploads. */
export function visit(url) {
  const path = url ?? location.pathname + location.search;
  return htmx.ajax("GET", path, { target: "body", headers: { "HX-Boosted": "true" }, push: url ?? undefined });
}

export function notify(message, isError = false) {
  const notice = Object.assign(document.createElement("p"), { textContent: message, className: isError ? "bad" : "" });
  find("#notices").replaceChildren(notice);
  setTimeout(() => notice.remove(), isError ? ERROR_NOTICE_MS : NOTICE_MS);
}

const problemNear = (element) => element.closest("form")?.querySelector(".problem");

function report(element, message) {
  const problem = problemNear(element);
  if (problem) problem.textContent = message;
  else notify(message, true);
}

function localiseDates() {
  for (const time of document.querySelectorAll("time:not([data-local])")) {
    time.textContent = ("exact" in time.dataset ? exactDates : dates).format(new Date(time.dateTime));
    time.dataset.local = "";
  }
  for (const field of document.querySelectorAll(".time-field:not([data-local])")) {
    const [shown, sent] = field.querySelectorAll("input");
    const date = new Date(sent.value);
    if (sent.value) shown.defaultValue = new Date(date - date.getTimezoneOffset() * 60000).toISOString().slice(0, 19);
    field.querySelector("[data-zone]").textContent = dates.resolvedOptions().timeZone;
    field.dataset.local = "";
  }
}

on("input", ".time-field", (field) => {
  const [shown, sent] = field.querySelectorAll("input");
  sent.value = new Date(shown.value).toJSON() ?? "";
});

// Requests

let pageRequest = null;

on("htmx:configRequest", "*", (element, { detail }) => {
  detail.headers["X-CSRF-Token"] = csrfToken();
  problemNear(element)?.replaceChildren();
});
on("htmx:beforeSend", "*", (_, { detail }) => {
  if (detail.target === document.body) pageRequest = detail.xhr;
});
on("htmx:beforeSwap", "*", (element, { detail }) => {
  if (element !== document.body || !detail.serverResponse.includes('id="overlay"')) return;
  // Show our own error pages too, but never a page that a later request has overtaken.
  Object.assign(detail, { shouldSwap: detail.xhr === pageRequest, isError: false });
});
on("htmx:responseError", "*", (element, { detail: { xhr } }) => report(element, messageOf(xhr)));
on("htmx:sendError", "*", (element) =>
  report(element, "The server cannot be reached. Check the connection and try again."),
);
on("htmx:afterSettle", "*", () => {
  localiseDates();
  if (document.activeElement === document.body) find("#main")?.focus({ preventScroll: true });
});
on("done", "*", async (element, { detail }) => {
  if (element.matches("[hx-trigger^=every]")) element.remove(); // another poll would load the page a second time
  const unsaved = [...document.querySelectorAll("[data-edited]")].filter((form) => !form.contains(element));
  await visit(detail.location);
  const titles = detail.location ? "" : unsaved.map(putBack).join(", ");
  notify(titles ? `${detail.message} Not saved: ${titles}.` : detail.message, detail.isWarning || titles !== "");
});

on("input", "section.card > form[hx-post]", (form) => (form.dataset.edited = ""));

/** Types an earlier page's values into its form again, unless the stored ones have changed. Returns the form's title. */
function putBack(earlier) {
  const form = find(`form[hx-post="${CSS.escape(earlier.getAttribute("hx-post"))}"]`); // the URL has the fingerprint
  if (form) {
    for (const [name, value] of new FormData(earlier)) form.elements[name].value = value;
    form.dataset.edited = "";
  }
  return earlier.parentElement.querySelector("h2").textContent;
}

/** The console's errors are plain text. Anything else comes from a proxy. */
export function messageOf(xhr) {
  const isOurs = xhr.getResponseHeader("Content-Type")?.startsWith("text/plain");
  if (!isOurs && xhr.status === 413) return "A proxy in front of the console allows only smaller requests (413).";
  return isOurs ? xhr.responseText : `The request failed with the status ${xhr.status} ${xhr.statusText}.`;
}

// Dialogs

const firstFields = new WeakMap();

/** Opens a dialog as its page had it. However it was closed, nothing that was typed or answered then remains. */
function openAfresh(dialog) {
  const fields = dialog.querySelector(".fields");
  if (firstFields.has(dialog)) {
    fields.replaceChildren(...firstFields.get(dialog).cloneNode(true).childNodes);
    htmx.process(fields);
  } else firstFields.set(dialog, fields.cloneNode(true));
  dialog.querySelector("form").reset(); // a browser may have restored values from before a reload
  for (const answer of dialog.querySelectorAll(".result, .problem")) answer.replaceChildren();
  dialog.showModal();
}

on("click", "[data-opens]", (button) => openAfresh(document.getElementById(button.dataset.opens)));
on("click", "[data-closes]", (button) => button.closest("dialog").close());
on("input", "dialog .fields", (fields) => fields.nextElementSibling.replaceChildren());
on(
  "htmx:afterSettle",
  "#loaded-dialog",
  (place, event) => event.target === place && place.firstElementChild.showModal(),
);
on("htmx:afterSettle", "dialog .result", (result) => {
  const dialog = result.closest("dialog");
  if (result.querySelector("[data-changes-page]")) dialog.dataset.changedPage = "";
  (result.querySelector("[data-copies]") ?? dialog.querySelector("[data-closes]")).focus();
});

on("close", "dialog[data-changed-page]", () => visit());

on("htmx:confirm", "*", (element, event) => {
  const { question, verb, issueRequest } = event.detail;
  const isRepeated = verb === "post" && element.matches(".htmx-request");
  if (question || isRepeated) event.preventDefault();
  if (!question || isRepeated) return;
  const dialog = find("#confirmation");
  const agree = dialog.querySelector("[value=yes]");
  const isDestructive = agree.classList.toggle("danger", element.matches(".danger"));
  agree.textContent = isDestructive ? element.textContent : "Continue";
  find("#question").textContent = question;
  dialog.returnValue = "";
  dialog.onclose = () => dialog.returnValue === "yes" && issueRequest(true);
  dialog.showModal();
});

// Another dialect has other columns, so the preview replaces any query's result.
on("change", ".viewer .dialect", (choices) => {
  const form = choices.closest("form");
  const fields = new FormData(form);
  fields.delete("sql");
  find(".viewer iframe").src = `${form.action}?${new URLSearchParams(fields)}`;
});

on("click", "[data-copies]", (button) => {
  const label = button.querySelector("span");
  getSelection().selectAllChildren(button.closest("figure").querySelector("pre"));
  // navigator.clipboard does not exist on a page without TLS.
  if (document.execCommand("copy")) label.textContent = "Copied";
  setTimeout(() => (label.textContent = "Copy"), NOTICE_MS);
});

localiseDates();
