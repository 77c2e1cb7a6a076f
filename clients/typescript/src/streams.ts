import { encode, expect, expectFields, isBytes } from "./codec.js";
import { Deadline } from "./deadline.js";
import { QuorateError } from "./error.js";
import type { StreamRequest } from "./messages.js";
import { CALL_OPTIONS, type CallOptions, type Source } from "./options.js";
import type { Transport } from "./transport.js";

/** Sends a source to one of the gateway's streams, and yields the output. */
export function stream(
  transport: Transport,
  path: string,
  request: StreamRequest,
  source: Source,
  options: CallOptions,
): AsyncGenerator<Uint8Array, void, undefined> {
  // The request is read now, because the caller may change it before the first piece is asked for.
  const head = toHeaders(request, options);
  head.catch(() => {});
  return exchange(transport, path, head, source, options);
}

async function* exchange(
  transport: Transport,
  path: string,
  head: Promise<Record<string, string>>,
  source: Source,
  options: CallOptions,
): AsyncGenerator<Uint8Array, void, undefined> {
  const headers = await head;
  const deadline = new Deadline(options.timeoutMs ?? Infinity, options.signal);
  const pieces = upload(source, deadline);
  try {
    // Reading begins before any I/O. A file stream that fails to open while nobody reads it would end the process.
    const first = await deadline.race(pieces.next());
    yield* download(await transport.post(path, { headers, body: resume(first, pieces) }, deadline, true));
  } catch (error) {
    deadline.signal.throwIfAborted();
    throw error;
  } finally {
    // This stops the upload if the caller has left early, or the gateway has refused.
    deadline.abort();
    deadline.release();
    // The source may be in the middle of a read that never ends, so it closes in the background.
    pieces.return(undefined).catch(() => {});
  }
}

async function toHeaders(request: StreamRequest, options: CallOptions): Promise<Record<string, string>> {
  expectFields(options, CALL_OPTIONS, "options");
  const { key = "", ...others } = encode("StreamRequest", request);
  // HTTP trims a header, and an empty key would let a ciphertext of any key pass.
  expect(typeof key === "string" && /^[!-~]*$/.test(key), "request.key", "the name of a key");
  const headers: Record<string, string> = { "content-type": "application/octet-stream", "quorate-key": key };
  for (const [name, value] of Object.entries(others)) {
    // A header cannot carry UTF-8, so everything beyond ASCII becomes one of JSON's escapes.
    const escaped = (unit: string) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
    headers[`quorate-${name}`] = JSON.stringify(value).replace(/[^ -~]/g, escaped);
  }
  return headers;
}

async function* upload(source: Source, deadline: Deadline): AsyncGenerator<Uint8Array> {
  try {
    for await (const piece of source) {
      expect(isBytes(piece), "each piece of the source", "a Uint8Array");
      // The source may fill its buffer again while this piece still waits in the socket's queue.
      if (piece.length > 0) yield new Uint8Array(piece);
    }
  } catch (error) {
    // The caller gets the source's own error, and the gateway never sees a clean end of the partial data.
    deadline.abort(error);
    throw error;
  }
}

async function* resume<T>(first: IteratorResult<T>, rest: AsyncIterable<T>): AsyncGenerator<T> {
  if (!first.done) yield first.value;
  yield* rest;
}

async function* download(body: Source): AsyncGenerator<Uint8Array> {
  try {
    yield* body;
  } catch (cause) {
    // Once its output has begun, the gateway can report a failure only by ending the connection.
    throw new QuorateError("failed", "the stream has ended early: its input is damaged, or the connection", { cause });
  }
}
