// Uses clients/typescript as an application would. test_client_packages.py starts the gateways, and names them and the keys in
// variables.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes, verify } from "node:crypto";
import { createReadStream, readFileSync } from "node:fs";
import { env } from "node:process";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, QuorateError } from "@quorate/client";

// A loaded machine can exceed the default timeout.
const connect = (address, options) => new Client(address, { timeoutMs: 90_000, ...options });
const client = connect(env.HTTP);
const hello = new TextEncoder().encode("hello");
const context = { row: "Zürich 🔑" };

test("TLS and token are both required", async () => {
  const [ca, pem] = [readFileSync(env.CA), readFileSync(env.CERT, "utf8")];
  const list = (tls, token = env.TOKEN) => connect(env.HTTPS, { tls, token, retries: 0 }).listKeys();
  assert((await list({ ca, cert: pem, key: pem })).names.includes(env.WRAP));
  await assert.rejects(list({ ca, cert: pem, key: pem }, "wrong"), { code: "unauthenticated" });
  await assert.rejects(list({ ca }), { code: "unavailable" });
  for (const tls of [undefined, { cert: pem, key: pem }]) {
    await assert.rejects(list(tls), { code: "unavailable", message: /certificate/ });
  }
  await assert.rejects(list({ ca, cert: env.CERT, key: env.CERT }), { code: "setup" });
});

test("calls outlast their connections", async () => {
  const end = Date.now() + 3500;
  const aging = connect(env.AGING, { retries: 0 });
  const calls = [
    () => aging.encrypt({ key: env.DECRYPT, plaintext: hello }),
    () => buffer(aging.encryptStream({ key: env.DECRYPT }, [hello])),
  ];
  const callers = calls.map(async (call) => {
    while (Date.now() < end) {
      await call();
      await sleep(10);
    }
  });
  await Promise.all(callers);
});

test("bytes survive in any view and size", async () => {
  const large = randomBytes(2 ** 21 + 9).subarray(9);
  for (const data of [new Uint8Array(), Buffer.from("pooled"), large]) {
    const { ciphertext } = await client.encrypt({ key: env.WRAP, plaintext: data, context });
    const { plaintext } = await client.decrypt({ key: env.WRAP, ciphertext, context });
    assert.equal(Buffer.compare(plaintext, data), 0);
    assert.equal(plaintext.buffer.byteLength, data.length);
  }
  await assert.rejects(client.decrypt({ ciphertext: new Uint8Array(2 ** 22) }), { code: "invalid_input" });
});

test("items of a page fail alone", async () => {
  const local = connect(env.SOCKET);
  const [own, foreign, missing] = await local.encryptEach([
    { key: env.WRAP, plaintext: hello, context },
    { key: env.DECRYPT, plaintext: hello },
    { key: "missing", plaintext: hello },
  ]);
  assert(missing.error instanceof QuorateError);
  assert.equal(missing.error.code, "unknown_key");
  const opened = await local.decryptEach([
    { key: env.WRAP, ciphertext: own.response.ciphertext, context },
    { key: env.WRAP, ciphertext: foreign.response.ciphertext },
    { ciphertext: own.response.ciphertext },
  ]);
  const seen = opened.map((result) => (result.ok ? result.response.plaintext : result.error.code));
  assert.deepEqual(seen, [hello, "invalid_ciphertext", "invalid_ciphertext"]);
  const [moved] = await local.reencryptEach([{ ciphertext: foreign.response.ciphertext }]);
  const [made] = await local.generateDataKeyEach([{ key: env.WRAP }]);
  const [derived] = await local.deriveEach([{ key: env.DERIVE, input: hello, version: 1 }]);
  assert.deepEqual(
    [moved.response.version, made.response.plaintext.length, derived.response.secret.length],
    [1, 32, 64],
  );
});

test("a stream is complete or fails", async () => {
  const request = { key: env.WRAP, context };
  const data = randomBytes(10 * 2 ** 20);
  const sealed = await buffer(client.encryptStream(request, [data]));
  assert(data.equals(await buffer(client.decryptStream(request, [sealed]))));
  const empty = await buffer(client.encryptStream(request, []));
  assert.deepEqual((await client.decrypt({ ciphertext: empty, context })).plaintext, new Uint8Array());
  await assert.rejects(buffer(client.decryptStream(request, [sealed.subarray(0, 2 ** 20)])), { retryable: false });
  await assert.rejects(buffer(client.decryptStream({}, [sealed])), { code: "invalid_ciphertext" });
  function* failing() {
    yield data;
    throw new RangeError();
  }
  await assert.rejects(buffer(client.encryptStream(request, failing())), RangeError);
});

test("a stream's source may reuse its buffer", async () => {
  const data = randomBytes(2 ** 20);
  function* reusing() {
    const piece = Buffer.alloc(4096);
    for (let at = 0; at < data.length; at += piece.length) yield piece.subarray(0, data.copy(piece, 0, at));
  }
  const changing = { ...context };
  const pieces = client.encryptStream({ key: env.WRAP, context: changing }, reusing());
  changing.row = "the next";
  const { plaintext } = await client.decrypt({ ciphertext: await buffer(pieces), context });
  assert(data.equals(plaintext));
});

test("a failed item of a batch has no plaintext", async () => {
  const { ciphertext } = await client.encrypt({ key: env.WRAP, plaintext: new Uint8Array() });
  const [empty, failed] = (await client.decryptBatch({ ciphertexts: [ciphertext, hello] })).results;
  assert.deepEqual([empty.plaintext, failed.plaintext], [new Uint8Array(), undefined]);
  assert.equal(failed.code, "invalid_ciphertext");
});

test("a failed stream closes its source", async () => {
  const slow = connect(env.HTTP, { token: () => sleep(50, "unneeded") });
  await assert.rejects(buffer(slow.encryptStream({ key: env.WRAP }, createReadStream("missing"))), { code: "ENOENT" });
  for (const [sender, key, code] of [
    [client, "missing", "unknown_key"],
    [connect(env.HTTP, { token: "" }), env.WRAP, "unauthenticated"],
  ]) {
    const endless = createReadStream("/dev/zero");
    const closed = new Promise((resolve) => endless.on("close", resolve));
    await assert.rejects(buffer(sender.encryptStream({ key }, endless)), { code });
    await closed;
  }
});

test("a refusal is not lost to the upload that it ends", async () => {
  const refuse = async () => {
    for (let attempt = 0; attempt < 5; attempt++) {
      const opened = client.decryptStream({}, createReadStream("/dev/zero"));
      await assert.rejects(buffer(opened), { code: "invalid_ciphertext" });
    }
  };
  await Promise.all([refuse(), refuse(), refuse(), refuse()]);
});

test("Node verifies the signatures of each scheme", async () => {
  for (const [key, hash, format] of [
    [env.SIGN, null],
    [env.P256, "sha256", "der"],
    [env.SECP256K1, "sha256", "der"],
    [env.RSA, "sha256"],
  ]) {
    const { signature } = await client.signMessage({ key, message: hello, format });
    assert(verify(hash, hello, (await client.getSigningKey({ key })).key.pem, signature), key);
  }
  const { signatures } = await client.signBatch({ key: env.SIGN, messages: [hello, new Uint8Array()] });
  const check = (signature) => client.verify({ key: env.SIGN, message: hello, signature });
  assert.deepEqual(await check(signatures[0]), { version: 1 });
  await assert.rejects(check(signatures[1]), { code: "invalid_signature" });
});

test("an approval is asked for and spent", async () => {
  const sign = (approval) => client.sign({ key: env.GUARDED, message: hello, approval });
  const { state, id } = await sign({ reason: "node" }).catch((error) => error.approval);
  assert.equal(state, "pending");
  execFileSync("quorate", ["--home", env.OPERATOR, "order", "approve", id, "--yes"], { stdio: "pipe" });
  assert.equal((await sign({ id, waitSeconds: 900 })).signature.length, 64);
  assert.equal((await client.getApproval({ id })).state, "spent");
});

test("a used-up limit names its pause", async () => {
  const impatient = connect(env.HTTP, { retries: 0 });
  const useUp = async () => {
    for (let call = 0; call < 10; call++) await impatient.derive({ key: env.LIMITED, input: hello, version: 1 });
  };
  await assert.rejects(useUp, (error) => error.code === "rate_limited" && error.retryable && error.retryAfterMs > 0);
});

test("keys are created, listed and rotated", async () => {
  const key = `${env.PREFIX}node`;
  await client.createKey({ key, purpose: "wrap", tags: { team: "web" } });
  assert.deepEqual(await client.rotateKey({ key, fromVersion: 1 }), { version: 2 });
  const listed = (await client.listManagedKeys()).keys.find(({ name }) => name === key);
  assert.equal(listed.tags.team, "web");
  await assert.rejects(client.createKey({ key, purpose: "wrap" }), { code: "key_exists" });
});
