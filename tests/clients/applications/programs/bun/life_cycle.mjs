// Uses Bun's built-in S3 client. It takes its keys and its region from the environment.
import assert from "node:assert/strict";

const s3 = new Bun.S3Client({ endpoint: process.env.AWS_ENDPOINT_URL, bucket: process.env.BUCKET });
const names = ["a", "d/é +&=(1)*'!.txt", "d/100%", "d/a:b@c,d"];
const large = Buffer.from(Uint32Array.from({ length: 3_000_000 }, (_, index) => index).buffer);

async function assertContent(source, expected) {
  assert.ok(Buffer.from(await source.arrayBuffer()).equals(Buffer.from(expected)), "the content differs");
}

async function listKeys() {
  const keys = [];
  let page = {};
  do {
    page = await s3.list({ maxKeys: 2, continuationToken: page.nextContinuationToken });
    keys.push(...page.contents.map((object) => object.key));
  } while (page.isTruncated);
  return keys;
}

for (const name of names) {
  await s3.write(name, name, { type: "text/plain" });
  await assertContent(s3.file(name), name);
  await assertContent(await fetch(s3.presign(name)), name);
}
await s3.write("empty", "");
await assertContent(s3.file("empty"), "");

const writer = s3.file("large").writer({ partSize: 5 << 20 });
writer.write(large);
await writer.end();
await assertContent(s3.file("large"), large);
await assertContent(s3.file("large").slice(7, 6_000_000), large.subarray(7, 6_000_000));
await s3.write("copy", s3.file("large"));
assert.equal((await s3.stat("copy")).size, large.length);

const keys = await listKeys();
assert.deepEqual(keys, [...names, "empty", "large", "copy"].sort());
for (const key of keys) {
  await s3.delete(key);
}
assert.equal(await s3.exists("a"), false);

// Bun puts `type` into the URL as response-content-type, even for an upload.
const url = s3.presign("presigned", { method: "PUT", type: "application/json", acl: "private" });
const response = await fetch(url, { method: "PUT", body: "{}" });
assert.equal(response.status, 200, await response.text());
await assertContent(s3.file("presigned"), "{}");
