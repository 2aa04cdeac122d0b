// Closing the dialog of a deletion, a copy or a move stops its work. This reports how far the work has come.

import { notify, on, visit } from "./console.js";

async function finish(dialog) {
  dialog.remove();
  if (!dialog.dataset.started) return;
  const summary = dialog.querySelector("[data-if-stopped]")?.dataset.ifStopped;
  const problem = dialog.querySelector(".problem").textContent;
  await visit();
  if (summary) notify(`Stopped before the end. ${problem || "You closed the dialog."} ${summary}`, true);
}

on("submit", "#bulk", (dialog) => (dialog.dataset.started = "true"));

// An ended session would lead straight to the login page, and the count would be lost.
on("htmx:beforeOnLoad", "#bulk:has([data-if-stopped])", (dialog, event) => {
  if (event.detail.xhr.status !== 401) return;
  event.preventDefault();
  dialog.querySelector(".busy")?.remove();
  dialog.querySelector(".problem").textContent = `Stopped before the end. ${event.detail.xhr.responseText}`;
});

// The server completes a step that has begun, so the dialog waits for that step's count. No further step follows.
on("close", "#bulk", (dialog) => dialog.querySelector(".htmx-request") || finish(dialog));
on("htmx:beforeRequest", "#bulk:not([open])", (_, event) => event.preventDefault());
on("htmx:afterRequest", "#bulk:not([open])", (dialog, { detail }) => detail.xhr.status === 204 || finish(dialog));
