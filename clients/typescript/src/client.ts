import { decode, encode, expectFields, malformed } from "./codec.js";
import { Deadline } from "./deadline.js";
import { QuorateError } from "./error.js";
import { Calls, type Method } from "./gateway.js";
import type { ApprovalOptions, ItemError, StreamRequest } from "./messages.js";
import {
  CALL_OPTIONS,
  type CallOptions,
  CLIENT_OPTIONS,
  type ClientOptions,
  type Result,
  type Source,
} from "./options.js";
import { isRepeatable, retrying } from "./retry.js";
import { stream } from "./streams.js";
import { readObject, Transport } from "./transport.js";

/**
 * Has each call of the gateway as a method. Create one for the whole process. It needs no closing.
 *
 * A failed call throws a {@link QuorateError}, or the reason of its signal if that was aborted.
 */
export class Client extends Calls {
  readonly #transport: Transport;
  readonly #timeoutMs: number;
  readonly #retries: number;

  /**
   * Does not connect, so the gateway may start later.
   *
   * @param address `https://HOST:PORT`, `unix:PATH`, or `http://HOST:PORT` on loopback
   */
  constructor(address: string, options: ClientOptions = {}) {
    super();
    const unknown = Object.keys(options).find((name) => !CLIENT_OPTIONS.some((known) => known === name));
    if (unknown !== undefined) throw new QuorateError("setup", `a client has no option ${JSON.stringify(unknown)}`);
    this.#transport = new Transport(address, options);
    this.#timeoutMs = options.timeoutMs ?? DEFAULT_TIMEOUT_MS;
    this.#retries = options.retries ?? DEFAULT_RETRIES;
    if (!(Number.isFinite(this.#timeoutMs) && this.#timeoutMs > 0 && this.#retries >= 0)) {
      throw new QuorateError("setup", "timeoutMs must be positive, and retries must not be negative");
    }
  }

  /**
   * Encrypts data of any size, and yields the ciphertext in pieces. Discard them if the iteration throws. An error of
   * the source is thrown as it is.
   */
  encryptStream(request: StreamRequest & { key: string }, source: Source, options: CallOptions = {}): Pieces {
    return stream(this.#transport, "/v1/encrypt-stream", request, source, options);
  }

  /**
   * Decrypts data of any size. Each piece is authentic, but the output is complete only if the iteration ends without
   * an error. A request with a `key` refuses a ciphertext of any other key.
   */
  decryptStream(request: StreamRequest, source: Source, options: CallOptions = {}): Pieces {
    return stream(this.#transport, "/v1/decrypt-stream", request, source, options);
  }

  protected override async call<T>(method: Method, request: object, options: CallOptions = {}): Promise<T> {
    expectFields(options, CALL_OPTIONS, "options");
    const fields = encode(method.request, request);
    const post = { headers: { "content-type": "application/json" }, body: JSON.stringify(fields) };
    const waitMs = ((fields.approval as ApprovalOptions | undefined)?.waitSeconds ?? 0) * 1000;
    const retries = isRepeatable(method.request, fields) ? this.#retries : 0;
    const deadline = new Deadline(options.timeoutMs ?? this.#timeoutMs + waitMs, options.signal);
    try {
      return await retrying(retries, deadline, async () => {
        const body = await this.#transport.post(method.path, post, deadline, waitMs > LONG_WAIT_MS);
        return decode(method.response, await readObject(body)) as T;
      });
    } finally {
      deadline.release();
    }
  }

  protected override async page<T>(method: Method, items: readonly object[], options?: CallOptions) {
    const count = items?.length;
    const { results } = await this.call<{ results: Outcome<T>[] }>(method, { items }, options);
    // Callers match the results to their records by position.
    if (results.length !== count) throw malformed();
    return results.map(toResult);
  }
}

type Pieces = AsyncGenerator<Uint8Array, void, undefined>;
type Outcome<T> = { response?: T; error?: ItemError };

function toResult<T>({ response, error }: Outcome<T>): Result<T> {
  if (error) {
    const details = { retryable: error.retryable, retryAfterMs: error.retryAfterSeconds * 1000 || undefined };
    return { ok: false, error: new QuorateError(error.code, error.message, details) };
  }
  if (!response) throw malformed();
  return { ok: true, response };
}

/** The gateway gives the cluster 10 seconds by default, so this leaves room for a retry. */
const DEFAULT_TIMEOUT_MS = 30_000;
const DEFAULT_RETRIES = 3;
/** A wait for approvers beyond this comes close to the five minutes after which Node's `fetch` gives up. */
const LONG_WAIT_MS = 240_000;
