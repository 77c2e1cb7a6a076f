// Requests through Node's own HTTP client, for what `fetch` cannot do. It follows no redirects.

import * as http from "node:http";
import * as https from "node:https";
import type { Socket } from "node:net";
import { pipeline } from "node:stream/promises";
import { createSecureContext, type SecureContext, type SecureContextOptions } from "node:tls";
import type { Address } from "./address.js";
import { QuorateError } from "./error.js";
import type { Source, TlsOptions } from "./options.js";

export type Send = (url: string, post: Post, signal: AbortSignal) => Promise<Reply>;

export interface Post {
  headers: Record<string, string>;
  body: string | AsyncIterable<Uint8Array>;
}

export interface Reply {
  status: number;
  retryAfter: string | undefined;
  /** Throws if the connection ends before the body does. */
  body: Source;
}

export function nodeSender({ origin, socketPath }: Address, tls: TlsOptions = {}): Send {
  const isSecure = origin.startsWith("https:");
  // Unlike the global agents, these use no proxy.
  const pool = { keepAlive: true, timeout: IDLE_MS };
  const agent = isSecure
    ? new https.Agent({ ...pool, secureContext: secureContext(tls), rejectUnauthorized: true })
    : new http.Agent(pool);
  return (url, { headers, body }, signal) =>
    new Promise((resolve, reject) => {
      const request = (isSecure ? https : http).request(url, { method: "POST", headers, agent, socketPath, signal });
      request.on("error", reject);
      request.on("socket", (socket) => request.reusedSocket || keepReading(socket));
      request.on("response", (response) => {
        resolve({ status: response.statusCode ?? 0, retryAfter: response.headers["retry-after"], body: response });
      });
      if (typeof body === "string") request.end(body);
      else pipeline(body, request).catch(reject);
    });
}

/**
 * Node closes a socket whose write fails, and so discards a refusal that the gateway has sent before it closed.
 * Here such a write never ends instead, and reading finds the refusal, or else the end of the connection.
 */
function keepReading(socket: Socket): void {
  const unlessFailed = (done: () => void) => (error?: Error | null) => error || done();
  const [write, writev] = [socket._write.bind(socket), socket._writev?.bind(socket)];
  socket._write = (chunk, encoding, done) => write(chunk, encoding, unlessFailed(done));
  if (writev) socket._writev = (chunks, done) => writev(chunks, unlessFailed(done));
}

function secureContext({ ca, cert, key }: TlsOptions): SecureContext {
  if ((cert === undefined) !== (key === undefined)) throw new QuorateError("setup", "tls needs both cert and key");
  try {
    // Node takes any Uint8Array, although its types name only Buffer.
    return createSecureContext({ ca, cert, key } as SecureContextOptions);
  } catch (cause) {
    throw new QuorateError("setup", "tls must have the contents of PEM files, and key must match cert", { cause });
  }
}

/** An idle connection is closed after this time, as by `fetch`, so that no firewall forgets it first. */
const IDLE_MS = 4000;
