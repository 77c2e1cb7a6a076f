// These tests script a server's failures. Those with a real gateway are in tests/gateways.

import assert from "node:assert/strict";
import { getEventListeners, once } from "node:events";
import http, { createServer } from "node:http";
import { test } from "node:test";
import { inspect } from "node:util";
import { runInNewContext } from "node:vm";
import { Client } from "@quorate/client";

const bytes = Uint8Array.of(1);

/** Starts a server that calls `answer(response, request, attempt)`. `attempts()` counts the requests since its last call. */
async function scripted(t, answer, options) {
  let count = 0;
  const server = createServer((request, response) => answer(response, request, ++count));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const attempts = () => {
    const seen = count;
    count = 0;
    return seen;
  };
  return { client: new Client(`http://127.0.0.1:${server.address().port}`, options), attempts };
}

const reply = (body) => (response) => response.end(JSON.stringify(body));
const succeed = reply({ names: [] });
const hang = () => {};
const refuse = (code, retryable, headers) => (response) =>
  response.writeHead(503, headers).end(JSON.stringify({ code, retryable, message: "refused" }));
const failsQuietly = (code) => (error) => error.code === code && !inspect(error, { depth: 9 }).includes("s3cret");

test("cleartext stays on this machine", () => {
  for (const address of [
    "http://127.0.0.1:1",
    "http://localhost:1/",
    "http://[::1]:1",
    "unix:a",
    "https://a.invalid",
  ]) {
    new Client(address);
  }
  for (const address of ["http://gateway.invalid:1", "http://127.0.0.1.invalid", "http://0.0.0.0:1"]) {
    assert.throws(() => new Client(address), { code: "setup" });
    assert.throws(() => new Client(address, { insecureCleartext: "false" }), { code: "setup" });
    new Client(address, { insecureCleartext: true });
  }
});

test("cleartext avoids the runtime's proxy", async (t) => {
  // Runtimes apply HTTP_PROXY in `fetch` and in the global agent.
  const proxied = [t.mock.method(globalThis, "fetch"), t.mock.method(http.globalAgent, "addRequest")];
  const { client } = await scripted(t, succeed);
  await client.listKeys();
  await client.encryptStream({ key: "a" }, [bytes]).next();
  assert(proxied.every(({ mock }) => mock.callCount() === 0));
});

test("in Bun, the gateway replaces the proxy", async (t) => {
  globalThis.Bun = {};
  t.after(() => delete globalThis.Bun);
  const { mock } = t.mock.method(globalThis, "fetch", async () => Response.json({ names: [] }));
  const client = new Client("http://127.0.0.1:1");
  await client.listKeys();
  await client.encryptStream({ key: "a" }, [bytes]).next();
  const proxies = mock.calls.map((call) => call.arguments[1].proxy);
  assert.deepEqual(proxies, ["http://127.0.0.1:1", "http://127.0.0.1:1"]);
});

test("unclear settings are refused", () => {
  const withSecrets = ["https://a:s3cret@localhost", "https://localhost/s3cret", "https://localhost?s3cret"];
  for (const address of [undefined, "localhost:1", "unix:", "ftp://localhost", "https://", ...withSecrets]) {
    assert.throws(() => new Client(address), failsQuietly("setup"));
  }
  for (const options of [{ tls: {} }, { timeoutMs: 0 }, { timeoutMs: "5" }, { retries: NaN }, { context: {} }]) {
    assert.throws(() => new Client("http://localhost:1", options), { code: "setup" });
  }
});

test("values that JSON would change are refused", async (t) => {
  const { client, attempts } = await scripted(t, succeed);
  const contexts = [{ row: undefined }, { row: 2 ** 53 }, { row: 1n }, new Map([["row", "s3cret"]]), null];
  for (const change of [
    ...[undefined, null, "s3cret", new ArrayBuffer(1), new Uint16Array(1)].map((input) => ({ input })),
    ...[NaN, -1, 1.5, 2 ** 32, 1n, "1"].map((version) => ({ version })),
    ...contexts.map((context) => ({ context })),
    { contxt: {} },
  ]) {
    await assert.rejects(client.derive({ key: "a", input: bytes, ...change }), failsQuietly("invalid_input"));
  }
  await assert.rejects(client.decryptEach([{ ciphertext: bytes }, {}]), /items\[1\]\.ciphertext/);
  await assert.rejects(client.decryptStream({ key: " " }, [bytes]).next(), { code: "invalid_input" });
  assert.equal(attempts(), 0);
});

test("no pair of a context is dropped", async (t) => {
  const { client, attempts } = await scripted(t, reply({ ciphertext: "", version: 1 }));
  const [request, pair] = [{ key: "a", plaintext: bytes }, { row: "7" }];
  class Row {
    get row() {
      return "7";
    }
  }
  for (const context of [
    Object.create(pair),
    Object.create(Object.assign(Object.create(null), pair)),
    Object.defineProperty({}, "row", { value: "7" }),
    { [Symbol("row")]: "7" },
    new Row(),
  ]) {
    await assert.rejects(client.encrypt({ ...request, context }), { code: "invalid_input" });
    await assert.rejects(client.encryptStream({ key: "a", context }, [bytes]).next(), { code: "invalid_input" });
  }
  for (const options of [{ context: pair }, pair, new Map([["row", "7"]])]) {
    await assert.rejects(client.encrypt(request, options), { code: "invalid_input" });
    await assert.rejects(client.encryptEach([request], options), { code: "invalid_input" });
    await assert.rejects(client.encryptStream({ key: "a" }, [bytes], options).next(), { code: "invalid_input" });
  }
  assert.equal(attempts(), 0);
  for (const context of [Object.assign(Object.create(null), pair), runInNewContext("({ row: '7' })")]) {
    await client.encrypt({ ...request, context });
  }
});

test("only repeatable calls are retried", async (t) => {
  const { client, attempts } = await scripted(t, refuse("no_quorum", true), { retries: 1 });
  const sign = (approval) => client.sign({ key: "a", message: bytes, approval });
  for (const [call, count] of [
    [() => sign(undefined), 2],
    [() => sign({}), 2],
    [() => sign({ id: "a" }), 1],
    [() => client.createKey({ key: "a", purpose: "wrap" }), 1],
    [() => client.rotateKey({ key: "a" }), 1],
    [() => client.rotateKey({ key: "a", fromVersion: 1 }), 2],
    [() => client.encryptStream({ key: "a" }, [bytes]).next(), 1],
  ]) {
    await assert.rejects(call, { code: "no_quorum", retryable: true });
    assert.equal(attempts(), count, `${call}`);
  }
});

test("the flag decides, and not the status", async (t) => {
  const { client, attempts } = await scripted(t, refuse("clock", false));
  await assert.rejects(client.listKeys(), { code: "clock", retryable: false });
  assert.equal(attempts(), 1);
});

test("a pause beyond the deadline ends the call", async (t) => {
  const { client, attempts } = await scripted(t, refuse("rate_limited", true, { "retry-after": "3600" }));
  await assert.rejects(client.listKeys(), { code: "rate_limited", retryable: true, retryAfterMs: 3_600_000 });
  assert.equal(attempts(), 1);
});

test("lost connections and a proxy's failures are retried", async (t) => {
  const answers = [
    (response) => response.socket.resetAndDestroy(),
    (response) => response.writeHead(200).write("{", () => response.destroy()),
    (response) => response.writeHead(502).end("<html>"),
    succeed,
  ];
  const { client } = await scripted(t, (response, _, attempt) => answers[attempt - 1](response));
  assert.deepEqual(await client.listKeys(), { names: [] });
});

test("redirects are not followed, nor proxies quoted", async (t) => {
  const redirect = (response, request) => response.writeHead(307, { location: "/" }).end(request.headers.authorization);
  const { client, attempts } = await scripted(t, redirect, { token: "s3cret" });
  await assert.rejects(client.listKeys(), failsQuietly("failed"));
  await assert.rejects(client.encryptStream({ key: "a" }, [bytes]).next(), failsQuietly("failed"));
  assert.equal(attempts(), 2);
});

test("the deadline covers headers, body and token", async (t) => {
  for (const [answer, token] of [[hang], [(response) => response.write("{")], [succeed, () => new Promise(hang)]]) {
    const { client } = await scripted(t, answer, { token, timeoutMs: 50 });
    await assert.rejects(client.listKeys(), { code: "timeout", retryable: true });
  }
  const { client } = await scripted(t, hang);
  await assert.rejects(client.encryptStream({ key: "a" }, [bytes], { timeoutMs: 50 }).next(), { code: "timeout" });
});

test("the deadline covers the wait for approvers", async (t) => {
  const late = (response) => setTimeout(reply({ signature: "", version: 1 }), 50, response);
  const { client } = await scripted(t, late, { timeoutMs: 1 });
  assert.equal((await client.sign({ key: "a", message: bytes, approval: { waitSeconds: 3600 } })).version, 1);
});

test("a signal ends calls, and keeps no listener", async (t) => {
  const controller = new AbortController();
  const { signal } = controller;
  const answers = [succeed, () => controller.abort(new RangeError())];
  const { client, attempts } = await scripted(t, (response, _, attempt) => answers[attempt - 1](response));
  await client.listKeys({}, { signal });
  assert.deepEqual(getEventListeners(signal, "abort"), []);
  await assert.rejects(client.listKeys({}, { signal }), RangeError);
  await assert.rejects(client.listKeys({}, { signal }), RangeError);
  assert.equal(attempts(), 2);
});

test("each attempt has a fresh token", async (t) => {
  let issued = 0;
  const answer = (response, { headers }) =>
    (headers.authorization === "Bearer token-2" ? succeed : refuse("overloaded", true))(response);
  const { client, attempts } = await scripted(t, answer, { token: async () => `token-${++issued}\n` });
  await client.listKeys();
  assert.equal(attempts(), 2);
});

test("a bad token is neither sent nor shown", async (t) => {
  const { client, attempts } = await scripted(t, succeed, { token: "s3cret\ns3cret" });
  await assert.rejects(client.listKeys(), failsQuietly("unauthenticated"));
  assert.doesNotMatch(inspect(client, { depth: 9, showHidden: true }), /s3cret/);
  assert.equal(attempts(), 0);
});

test("an incomplete answer is no result", async (t) => {
  for (const body of [{ key: "a", version: 1, results: [] }, { plaintext: "s3cret!", results: [{}] }, "s3cret"]) {
    const { client } = await scripted(t, reply(body));
    await assert.rejects(client.decrypt({ ciphertext: bytes }), failsQuietly("incompatible"));
    await assert.rejects(client.decryptEach([{ ciphertext: bytes }]), failsQuietly("incompatible"));
  }
});
