// Uploads one file: in one request if it is small, and otherwise in parts. After a failure it resumes with the part that failed.

import { csrfToken, messageOf } from "./console.js";

const PART_BYTES = 16 << 20;
const PARTS_MAX = 10000;
const RETRY_DELAYS_S = [1, 2, 4, 8, 15, 30];
const STALL_MAX_MS = 120000;
const TRANSIENT = [0, 408, 429, 500, 502, 503, 504];
const PARTS_DROPPED = [404, 507];
const TEXT_SAMPLE_BYTES = 1 << 20;

/** Returns a file's content type. Without a charset, a browser would show UTF-8 text as Windows-1252. */
async function typeOf(file) {
  if (!file.type.startsWith("text/")) return file.type;
  const text = new TextDecoder().decode(await file.slice(0, TEXT_SAMPLE_BYTES).arrayBuffer(), { stream: true });
  return /\P{ASCII}/u.test(text) && !text.includes("\ufffd") ? `${file.type}; charset=utf-8` : file.type;
}

export class Upload {
  /** waiting, sending, exists, failed, cancelled or done */
  state = "waiting";
  problem = "";
  sentBytes = 0;
  replaces = false;
  #type = "";
  #id = null;
  #etags = [];
  #stop = new AbortController();

  constructor(file, url, key, onChange) {
    Object.assign(this, { file, url, key, onChange });
  }

  async run() {
    this.#set("sending");
    try {
      this.#type = await typeOf(this.file);
      if (this.file.size <= PART_BYTES) await this.#retrying("PUT", {}, this.file);
      else await this.#sendParts();
      this.#set("done");
    } catch (error) {
      if (this.#stop.signal.aborted) return this.#discardParts();
      if (PARTS_DROPPED.includes(error.status)) [this.#id, this.#etags] = [null, []];
      this.#set(error.status === 412 ? "exists" : "failed", error.message);
    }
  }

  cancel() {
    this.#stop.abort();
    if (this.state !== "sending") this.#discardParts();
    this.#set("cancelled");
  }

  async #sendParts() {
    const partBytes = Math.max(PART_BYTES, Math.ceil(this.file.size / PARTS_MAX));
    this.#id ??= (await this.#retrying("POST", { size: this.file.size })).upload;
    for (let start = this.#etags.length * partBytes; start < this.file.size; start += partBytes) {
      const query = { upload: this.#id, part: this.#etags.length + 1 };
      this.#etags.push((await this.#retrying("PUT", query, this.file.slice(start, start + partBytes), start)).etag);
    }
    await this.#retrying("POST", { upload: this.#id }, new URLSearchParams(this.#etags.map((etag) => ["etag", etag])));
  }

  #discardParts() {
    // If this fails, storage.upload_expiry_days removes them.
    if (this.#id) this.#request("DELETE", { upload: this.#id }).catch(() => {});
  }

  async #retrying(...request) {
    for (const delay of [...RETRY_DELAYS_S, null]) {
      this.#stop.signal.throwIfAborted();
      try {
        return await this.#request(...request);
      } catch (error) {
        if (delay === null || !TRANSIENT.includes(error.status) || this.#stop.signal.aborted) throw error;
        await this.file.slice(0, 1).arrayBuffer(); // throws if the file has changed, which looks like a lost connection
        this.#set(this.state, `${error.message} Trying again.`);
        await new Promise((resolve) => setTimeout(resolve, delay * 1000));
      }
    }
  }

  // fetch() cannot report the progress of an upload.
  #request(method, query, body, start = 0) {
    const xhr = new XMLHttpRequest();
    xhr.open(
      method,
      `${this.url}&${new URLSearchParams({ key: this.key, type: this.#type, replace: this.replaces, ...query })}`,
    );
    xhr.setRequestHeader("X-CSRF-Token", csrfToken());
    const abort = () => xhr.abort();
    let stall = setTimeout(abort, STALL_MAX_MS);
    if (method === "PUT") {
      this.#stop.signal.onabort = abort;
      xhr.upload.onprogress = ({ loaded }) => {
        clearTimeout(stall);
        stall = setTimeout(abort, STALL_MAX_MS);
        this.sentBytes = start + loaded;
        this.#set(this.state);
      };
    }
    xhr.send(body);
    return new Promise((resolve) => (xhr.onloadend = resolve)).then(() => {
      clearTimeout(stall);
      if (xhr.status === 200) return JSON.parse(xhr.responseText);
      throw Object.assign(new Error(xhr.status ? messageOf(xhr) : "The connection was lost."), { status: xhr.status });
    });
  }

  #set(state, problem = "") {
    Object.assign(this, { state, problem });
    this.onChange();
  }
}
