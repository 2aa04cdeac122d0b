// The editor of names and values, and the JSON beside a policy's presets.

import { find, on } from "./console.js";

on("input", ".pair:last-child", (pair) => {
  const empty = pair.cloneNode(true);
  for (const input of empty.querySelectorAll("input")) input.value = "";
  pair.after(empty);
});

on("click", "[data-removes-pair]", ({ parentElement: pair }) => {
  pair.nextElementSibling.firstElementChild.focus();
  pair.remove();
});

const isCustom = () => find("#preset-field").value === "custom";

/** JSON that lags behind the fields may grant more than they say, so it must not become the visitor's own. */
function dropOutdated() {
  const editor = find("#document-field");
  if ("outdated" in editor.dataset) editor.value = "";
  delete editor.dataset.outdated;
}

on("beforeinput", "form:has(#presets) textarea", dropOutdated);
on("input", "form:has(#presets)", (_, { target }) => {
  if (target.matches("textarea")) find("#preset-field").value = "custom";
  if (isCustom()) {
    htmx.trigger("#presets", "htmx:abort");
    dropOutdated();
  } else if (target.closest("#presets")) find("#document-field").dataset.outdated = "";
  for (const input of document.querySelectorAll("#presets input")) input.disabled = isCustom(); // only the JSON counts
});
// Cancel it this early, because preparing a request clears the form's message.
on("htmx:confirm", "#presets", (_, event) => isCustom() && event.preventDefault());
on("htmx:afterRequest", "#presets", (_, { detail }) => {
  if (isCustom()) return;
  const editor = find("#document-field");
  const isSelected = editor.matches(":focus") && editor.selectionEnd - editor.selectionStart === editor.textLength;
  dropOutdated();
  editor.value = detail.successful ? detail.xhr.responseText : "";
  if (isSelected) editor.select(); // the visitor is about to replace the JSON, not to add to it
});
