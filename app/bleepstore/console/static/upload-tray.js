// Takes the files that are chosen or dropped, uploads a few at a time, and shows them in the tray.

import { find, notify, on, visit } from "./console.js";
import { Upload } from "./upload.js";

const PARALLEL = 3; // a browser opens six connections, and pages need some
const ROWS_MAX = 30;
const DRAW_MS = 100;

let uploads = [];
let queue = [];
let running = 0;
let drawing = null;
const rows = new Map();

const inState = (...states) => uploads.filter((upload) => states.includes(upload.state));

function add(files, { url, prefix }) {
  const added = files.map(([path, file]) => new Upload(file, url, decodeURIComponent(prefix) + path, drawSoon));
  uploads = uploads.concat(added);
  enqueue(added);
}

function enqueue(chosen, changes = {}) {
  queue = queue.concat(chosen.map((upload) => Object.assign(upload, changes, { state: "waiting", problem: "" })));
  while (running < PARALLEL && queue.length) work();
  draw();
}

async function work() {
  running += 1;
  while (queue.length) {
    const upload = queue.shift();
    if (upload.state === "waiting") await upload.run();
  }
  // Show the new objects, unless the visitor is in the middle of something.
  const isBusy = find("dialog[open], #rows :checked, input:focus, .htmx-request");
  if (running === 1 && find("#drop-zone") && !isBusy && inState("done").length) await visit().catch(() => {});
  running -= 1;
  draw();
}

// The tray

const cancel = (chosen) => chosen.forEach((upload) => upload.cancel());
const replace = (chosen) => enqueue(chosen, { replaces: true });
const ACTIONS = {
  waiting: { Cancel: cancel },
  sending: { Cancel: cancel },
  exists: { Replace: replace, Skip: cancel },
  failed: { Retry: enqueue, Cancel: cancel },
};

function drawSoon() {
  drawing ??= setTimeout(draw, DRAW_MS);
}

function draw() {
  clearTimeout(drawing);
  drawing = null;
  const tray = find("#uploads");
  const [existing, failed, sending, waiting] = ["exists", "failed", "sending", "waiting"].map((state) =>
    inState(state),
  );
  const open = [...sending, ...failed, ...existing, ...waiting];
  tray.hidden = !uploads.length;
  const title = `${running ? "Uploading" : "Uploaded"}: ${inState("done").length} of ${uploads.length}`;
  if (tray.querySelector("h2").textContent !== title) tray.querySelector("h2").textContent = title;
  setButtons(tray.querySelector("header"), {
    ...(existing.length > 1 && { [`Replace ${existing.length}`]: () => replace(existing) }),
    ...(failed.length > 1 && { "Retry all": () => enqueue(failed) }),
    ...(open.length > 1 && { "Cancel all": () => cancel(inState(...Object.keys(ACTIONS))) }),
    ...(!open.length && { Dismiss: () => (uploads = []) }),
  });
  const shown = open.slice(0, ROWS_MAX);
  for (const [upload, row] of rows) {
    if (!shown.includes(upload) && rows.delete(upload)) row.remove();
  }
  for (const upload of shown) drawRow(upload, tray);
}

function drawRow(upload, tray) {
  if (!rows.has(upload)) {
    const row = tray.querySelector("template").content.firstElementChild.cloneNode(true);
    rows.set(upload, tray.querySelector("ul").appendChild(row));
  }
  const row = rows.get(upload);
  const share = upload.sentBytes / (upload.file.size || 1);
  row.querySelector("bdi").textContent = upload.key;
  Object.assign(row.querySelector("progress"), {
    value: share,
    ariaLabel: upload.key,
    hidden: upload.state !== "sending",
  });
  Object.assign(row.querySelector("small"), {
    textContent: upload.state === "waiting" ? "Waiting" : upload.problem || `${Math.floor(100 * share)} %`,
    className: upload.state === "failed" ? "bad" : "",
  });
  setButtons(row, ACTIONS[upload.state], [upload]);
}

/** A button whose label stays is kept, so that it keeps the focus. */
function setButtons(parent, actions, chosen) {
  const place = parent.querySelector(".row");
  for (const button of [...place.children]) if (!(button.textContent in actions)) button.remove();
  for (const [label, act] of Object.entries(actions)) {
    const kept = [...place.children].find((button) => button.textContent === label);
    const button =
      kept ??
      place.appendChild(Object.assign(document.createElement("button"), { textContent: label, className: "quiet" }));
    button.onclick = () => {
      act(chosen);
      draw();
    };
  }
}

// Choosing and dropping

on("click", "[data-picks]", (button) => {
  const destination = { ...find("#drop-zone").dataset };
  const picker = Object.assign(find("#picker"), { value: "", webkitdirectory: button.dataset.picks === "folder" });
  picker.onchange = () =>
    add(
      [...picker.files].map((file) => [file.webkitRelativePath || file.name, file]),
      destination,
    );
  picker.click();
});

/** Returns the paths and files in a dropped file or folder. An empty folder becomes an empty object. */
async function filesIn(entry) {
  const path = entry.fullPath.slice(1);
  if (entry.isFile) return [[path, await new Promise((resolve, reject) => entry.file(resolve, reject))]];
  const reader = entry.createReader();
  const found = [];
  for (let batch; (batch = await new Promise((resolve, reject) => reader.readEntries(resolve, reject))).length;) {
    found.push(...(await Promise.all(batch.map(filesIn))));
  }
  return found.length ? found.flat() : [[`${path}/`, new Blob()]];
}

on("dragover", "html:has(#drop-zone)", (_, event) => {
  if (!event.dataTransfer.types.includes("Files")) return;
  event.preventDefault();
  find("#drop-zone").hidden = false;
});
on("dragleave", "html:has(#drop-zone)", (_, event) => (find("#drop-zone").hidden ||= !event.relatedTarget));
on("drop", "html:has(#drop-zone:not([hidden]))", async (_, event) => {
  event.preventDefault();
  const destination = { ...Object.assign(find("#drop-zone"), { hidden: true }).dataset };
  const entries = [...event.dataTransfer.items].map((item) => item.webkitGetAsEntry()).filter(Boolean);
  try {
    add((await Promise.all(entries.map(filesIn))).flat(), destination);
  } catch (error) {
    notify(`Nothing was uploaded, because a file cannot be read: ${error.message}`, true);
  }
});

addEventListener("beforeunload", (event) => inState(...Object.keys(ACTIONS)).length && event.preventDefault());
