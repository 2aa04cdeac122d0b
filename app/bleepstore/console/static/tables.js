// Selects and sorts the rows of a folder or a search.

import { find, on } from "./console.js";

const collator = new Intl.Collator(undefined, { numeric: true });
const ticks = () => [...document.querySelectorAll("#rows [name=item]")];

function countSelected() {
  const count = ticks().filter((tick) => tick.checked).length;
  const isAll = count > 0 && count === ticks().length;
  Object.assign(find("[data-selects-all]"), { checked: isAll, indeterminate: count > 0 && !isAll });
  find("#selection output").value = `${count} selected`;
}

function sort() {
  const heading = find("#selection [aria-sort]:has([data-sorts])"); // otherwise the server has sorted the rows
  if (!heading) return;
  const field = heading.firstElementChild.dataset.sorts;
  const sign = heading.ariaSort === "ascending" ? 1 : -1;
  const compare = field === "name" ? collator.compare : (a, b) => a - b;
  find("#rows").append(...[...find("#rows").rows].sort((a, b) => sign * compare(a.dataset[field], b.dataset[field])));
}

on("change", "#selection", (_, { target }) => {
  if (target.matches("[data-selects-all]")) for (const tick of ticks()) tick.checked = target.checked;
  countSelected();
});

// Enter goes to the actions, which follow all rows. Otherwise it would submit the form and download a ZIP file.
on("keydown", "#selection [type=checkbox]", (_, event) => {
  if (event.key !== "Enter") return;
  event.preventDefault();
  find("#selection .selected button").focus();
});

on("click", "[data-sorts]", ({ parentElement: heading }) => {
  const order = heading.ariaSort === "ascending" ? "descending" : "ascending";
  find("#selection [aria-sort]")?.removeAttribute("aria-sort");
  heading.ariaSort = order;
  sort();
});

on("htmx:afterSettle", "#rows", () => {
  sort();
  countSelected();
});
