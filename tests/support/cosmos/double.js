// A double of Cosmos DB's API for NoSQL, as far as the metadata engine uses it: documents of one container, queries by key,
// and stored procedures, which run as one transaction. Written from "Azure Cosmos DB: REST API Reference" and "JavaScript query
// and server-side API". It forgets everything, and takes any key.
//
// Procedures have snapshot isolation: one fails if another has written the same document since it began, and what it has only
// read is not checked. Source: "Transactions and optimistic concurrency control".
//
//   node double.js PORT [CONSISTENCY]
//
//   GET /hold      the next procedure waits before it commits
//   GET /held      whether it is waiting
//   GET /release   it goes on
//   GET /throttle/N/MS   the next N requests for documents get 429, and so does each that comes less than MS after one of them
//   GET /hasty           whether one has come too early
//   GET /throw/N/STATUS  in the next N procedures, the last write fails with this status
//   GET /decline/N       in the next N procedures, the last write is not accepted ("Bounded execution")
"use strict";
const http = require("http");
const vm = require("vm");

const port = Number(process.argv[2]);
const consistency = process.argv[3] || "Strong";
const PAGE_MAX = 20; // rows: the service ends a page after 4 MB, or when it has worked for some seconds
const OWNER_NOT_FOUND = 1003; // a substatus
const databases = new Map(); // name -> containers: name -> {properties, partitions: key -> (id -> document), procedures}
const RETRY_WITH = 449;
let numbers = 0;
const REQUEST_MAX_BYTES = 2 << 20;
let holdsNext = false, release = null;
let throttle = {left: 0, pauseMs: 0, until: 0, isHasty: false};
let fault = {left: 0}; // without a status, the write is not accepted

class Failure extends Error {
  constructor(status, message, substatus = 0, headers = {}) {
    super(message);
    this.headers = substatus ? {"x-ms-substatus": String(substatus), ...headers} : headers;
    this.status = status;
  }
}

const found = (map, name, substatus) => {
  if (!map.has(name)) throw new Failure(404, `there is no ${name}`, substatus);
  return map.get(name);
};

const resource = (fields) => ({...fields, _rid: `r${++numbers}`, _etag: `"${numbers}"`, _ts: Math.floor(Date.now() / 1000)});

function account(host) {
  const here = [{name: "here", databaseAccountEndpoint: `http://${host}/`}];
  return {id: "double", _self: "", writableLocations: here, readableLocations: here, enableMultipleWriteLocations: false,
    userConsistencyPolicy: {defaultConsistencyLevel: consistency}};
}

// Runs a stored procedure on a partition. Its changes are applied if nothing was thrown, and nobody else has changed those documents.
async function run(container, partition, procedure, values) {
  if (!container.partitions.has(partition)) container.partitions.set(partition, new Map());
  const documents = container.partitions.get(partition);
  const changes = new Map(); // id -> document, or undefined for a deleted one
  const read = (id) => (changes.has(id) ? changes : documents).get(id);
  let body;
  const failed = (number) => Object.assign(new Error(`status ${number}`), {number});
  const idOf = (link) => decodeURIComponent(link.split("/").pop());
  const put = (document, mustBeNew, then) => {
    if (document.s !== partition) return then(failed(400));
    if (mustBeNew && read(document.id)) return then(failed(409));
    changes.set(document.id, resource(document));
    then(null, document);
  };
  const collection = {
    getAltLink: () => "dbs/any/colls/any",
    getSelfLink: () => "dbs/any/colls/any/",
    readDocument: (link, _, then) => {
      const document = read(idOf(link));
      return then(document ? null : failed(404), document), true;
    },
    createDocument: (_, document, __, then) => {
      if (fault.left-- <= 0) put(document, true, then);
      else if (fault.status) then(failed(fault.status));
      else return false;
      return true;
    },
    upsertDocument: (_, document, __, then) => (put(document, false, then), true),
    deleteDocument: (link, _, then) => {
      const document = read(idOf(link));
      if (document) changes.set(idOf(link), undefined);
      return then(document ? null : failed(404)), true;
    },
  };
  const context = {getCollection: () => collection, getResponse: () => ({setBody: (value) => (body = value)})};
  try {
    procedure(() => context)(...values);
  } catch (error) {
    throw new Failure(400, `Encountered exception while executing function. ${error.message}`, error.number);
  }
  // Nothing else has run so far, so the procedure has read a snapshot. Others may commit before it does.
  const before = [...changes.keys()].map((id) => [id, documents.get(id)]), isHeld = holdsNext;
  holdsNext = false;
  await new Promise((go) => (isHeld ? (release = go) : setTimeout(go, 1)));
  if (before.some(([id, document]) => documents.get(id) !== document)) throw new Failure(400, "a write conflict", RETRY_WITH);
  for (const [id, document] of changes) document ? documents.set(id, document) : documents.delete(id);
  return body;
}

// SELECT TOP n … FROM c WHERE c.k >= @start AND c.k < @end ORDER BY c.k
function query(container, partition, {query: text, parameters}) {
  const [, limit] = /^SELECT TOP (\d+) c\.k, c\.v, c\.t FROM c WHERE c\.k >= @start AND c\.k < @end ORDER BY c\.k$/.exec(text) || [];
  if (!limit) throw new Failure(400, `not understood: ${text}`);
  const {"@start": start, "@end": end} = Object.fromEntries(parameters.map((each) => [each.name, each.value]));
  const rows = [...(container.partitions.get(partition) || new Map()).values()].filter((each) => each.k >= start && each.k < end);
  rows.sort((one, other) => (one.k < other.k ? -1 : 1));
  return rows.slice(0, Number(limit)).map(({k, v, t}) => ({k, v, t}));
}

function control(command, count, value) {
  if (command === "hold") holdsNext = true;
  if (command === "release") release = void release?.();
  if (command === "throttle") throttle = {left: Number(count), pauseMs: Number(value), until: 0, isHasty: false};
  if (command === "throw" || command === "decline") fault = {left: Number(count), status: Number(value)};
  return command === "hasty" ? throttle.isHasty : Boolean(release);
}

function admit() {
  const now = performance.now(), isEarly = now < throttle.until;
  throttle.isHasty ||= isEarly;
  if (!isEarly && throttle.left-- <= 0) return;
  throttle.until = now + throttle.pauseMs;
  throw new Failure(429, "Request rate is large", 3200, {"x-ms-retry-after-ms": String(throttle.pauseMs)});
}

async function answer(method, path, headers, body) {
  const [dbs, database, colls, container, kind, name] = path.split("/").filter(Boolean).map(decodeURIComponent);
  if (!dbs) return [200, account(headers.host)];
  if (dbs !== "dbs") return [200, control(dbs, database, colls)];
  if (!database) {
    if (databases.has(body.id)) throw new Failure(409, "it exists");
    databases.set(body.id, new Map());
    return [201, resource({id: body.id})];
  }
  const containers = found(databases, database, colls && OWNER_NOT_FOUND);
  if (!colls) return [200, resource({id: database})];
  if (!container) {
    if (containers.has(body.id)) throw new Failure(409, "it exists");
    const properties = resource({...body, _self: `dbs/${database}/colls/${body.id}/`});
    containers.set(body.id, {properties, partitions: new Map(), procedures: new Map()});
    return [201, properties];
  }
  const held = found(containers, container, kind && OWNER_NOT_FOUND);
  if (!kind) return [200, held.properties];
  if (kind === "pkranges") return [200, {PartitionKeyRanges: [{id: "0", minInclusive: "", maxExclusive: "FF"}], _count: 1}];
  if (kind === "sprocs" && !name) {
    if (held.procedures.has(body.id)) throw new Failure(409, "it exists");
    held.procedures.set(body.id, vm.runInNewContext(`(getContext) => (${body.body})`));
    return [201, resource(body)];
  }
  admit();
  const [partition] = JSON.parse(headers["x-ms-documentdb-partitionkey"]);
  if (kind === "sprocs") return [200, await run(held, partition, found(held.procedures, name), body)];
  if (method === "GET") return [200, found(held.partitions.get(partition) || new Map(), name)];
  const rows = query(held, partition, body);
  const start = Number(headers["x-ms-continuation"] || 0);
  const end = start + Math.min(PAGE_MAX, Number(headers["x-ms-max-item-count"]));
  const page = rows.slice(start, end);
  return [200, {_rid: "r", Documents: page, _count: page.length}, end < rows.length ? {"x-ms-continuation": String(end)} : {}];
}

http.createServer((request, response) => {
  const pieces = [];
  request.on("data", (piece) => pieces.push(piece));
  request.on("end", async () => {
    let status, said, more;
    try {
      const text = Buffer.concat(pieces).toString();
      if (text.length > REQUEST_MAX_BYTES) throw new Failure(413, "Request size is too large");
      [status, said, more] = await answer(request.method, request.url.split("?")[0], request.headers, text ? JSON.parse(text) : null);
    } catch (error) {
      [status, said] = [error.status || 500, {code: String(error.status || 500), message: error.message}];
      more = error.headers;
    }
    response.writeHead(status, {"Content-Type": "application/json", "x-ms-request-charge": "1", "x-ms-session-token": "0:1", ...more});
    response.end(JSON.stringify(said));
  });
}).listen(port, "127.0.0.1");
