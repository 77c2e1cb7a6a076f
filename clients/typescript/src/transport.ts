import { type Address, parseAddress } from "./address.js";
import { type Fields, malformed, parseObject } from "./codec.js";
import type { Deadline } from "./deadline.js";
import { fromConnection, fromResponse, QuorateError } from "./error.js";
import type { Post, Reply, Send } from "./node.js";
import type { ClientOptions } from "./options.js";

/** Makes single HTTP requests to the gateway, with the token. */
export class Transport {
  readonly #address: Address;
  readonly #token: ClientOptions["token"];
  readonly #tls: ClientOptions["tls"];
  #node: Promise<Send> | undefined;

  constructor(address: string, options: ClientOptions) {
    this.#address = parseAddress(address, options);
    this.#token = options.token;
    this.#tls = options.tls;
  }

  /** Returns the body of a successful response. `isLong` says that the response may take minutes. */
  async post(path: string, post: Post, deadline: Deadline, isLong: boolean): Promise<Reply["body"]> {
    const headers = { ...post.headers, ...(await this.#authorization(deadline)) };
    const send = await this.#sender(isLong);
    const sent = send(this.#address.origin + path, { ...post, headers }, deadline.signal);
    const reply = await sent.catch((error: unknown) => Promise.reject(fromConnection(error)));
    if (reply.status !== 200) throw fromResponse(reply.status, reply.retryAfter, await readObject(reply.body));
    return reply.body;
  }

  // `fetch` may send cleartext to a proxy that the environment names, and has no standard way to set certificates or a
  // socket. It also gives up after five minutes, and need not deliver a response while it is still sending. Node's own
  // module is loaded only for these cases.
  async #sender(isLong: boolean): Promise<Send> {
    const { origin, socketPath } = this.#address;
    const isCleartext = origin.startsWith("http:");
    if (!isCleartext && !isLong && !this.#tls) return sendWithFetch;
    if (isCleartext && !socketPath && "Bun" in globalThis) return sendDirectlyInBun;
    this.#node ??= import("./node.js").then(({ nodeSender }) => nodeSender(this.#address, this.#tls));
    return this.#node;
  }

  async #authorization(deadline: Deadline): Promise<Record<string, string>> {
    if (this.#token === undefined) return {};
    let token: unknown = this.#token;
    try {
      if (typeof token === "function") token = await deadline.race(token(deadline.signal));
    } catch (cause) {
      throw new QuorateError("unauthenticated", "the token function has failed", { cause });
    }
    // The complaint of `fetch` about a header quotes its value.
    if (typeof token !== "string" || !/^[!-~]+$/.test(token.trim())) {
      throw new QuorateError("unauthenticated", "a token is one word of printable ASCII");
    }
    return { authorization: `Bearer ${token.trim()}` };
  }
}

/** Reads a body to its end, and returns its JSON object if it is one. */
export async function readObject(body: Reply["body"]): Promise<Fields | undefined> {
  const decoder = new TextDecoder();
  let text = "";
  try {
    for await (const piece of body) {
      text += decoder.decode(piece, { stream: true });
      if (text.length > MAX_RESPONSE) break;
    }
  } catch (error) {
    throw fromConnection(error);
  }
  if (text.length > MAX_RESPONSE) throw malformed();
  return parseObject(text);
}

/**
 * Bun's `node:http` obeys `HTTP_PROXY` too, and no option turns that off. With the gateway as its own proxy, Bun
 * connects to the gateway, which accepts the whole URL as a request's target (RFC 9112, 3.2.2).
 */
function sendDirectlyInBun(url: string, post: Post, signal: AbortSignal): Promise<Reply> {
  return sendWithFetch(url, post, signal, { proxy: new URL(url).origin, timeout: false });
}

async function sendWithFetch(url: string, { headers, body }: Post, signal: AbortSignal, more = {}): Promise<Reply> {
  // A redirect would send the plaintext wherever it points.
  const request: RequestInit = { method: "POST", headers, body: body as BodyInit, redirect: "manual", signal };
  const response = await fetch(url, { ...request, ...more });
  const retryAfter = response.headers.get("retry-after") ?? undefined;
  return { status: response.status, retryAfter, body: response.body ?? [] };
}

/** Characters of a response. A page of ciphertexts can be larger than its request of at most 4 MiB. */
const MAX_RESPONSE = 64 * 1024 * 1024;
