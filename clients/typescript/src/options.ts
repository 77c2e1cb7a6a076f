import type { QuorateError } from "./error.js";

/** The settings of a client. */
export interface ClientOptions {
  /**
   * A token of the gateway's `--token-file`, or a function that is asked for it before each attempt. White space
   * around it is ignored.
   */
  token?: string | ((signal: AbortSignal) => string | Promise<string>) | undefined;
  /** The settings of an `https` address. Without them, the client trusts the runtime's authorities. */
  tls?: TlsOptions | undefined;
  /**
   * Allows an `http` address beyond loopback. Tokens and plaintexts then leave the process unencrypted, which is safe
   * only if something else protects them, such as a service mesh.
   */
  insecureCleartext?: boolean | undefined;
  /**
   * The limit of a call with all its retries: 30,000 by default. A call that waits for approvers gets that wait in
   * addition, and streams are limited only by their own options.
   */
  timeoutMs?: number | undefined;
  /**
   * How often a call is repeated after a retryable failure: 3 by default, and 0 for never. Streams, calls with an
   * approval, `createKey`, and `rotateKey` without `fromVersion` are never repeated.
   */
  retries?: number | undefined;
}

export const CLIENT_OPTIONS: readonly (keyof ClientOptions)[] = [
  "token",
  "tls",
  "insecureCleartext",
  "timeoutMs",
  "retries",
];

/** Certificates and a key, each as the content of a PEM file. */
export interface TlsOptions {
  /** The authorities that may certify the gateway, in place of the runtime's. */
  ca?: string | Uint8Array | undefined;
  /** The client's certificate chain, for a gateway with `--tls-client-ca` or `--tls-client-cert`. */
  cert?: string | Uint8Array | undefined;
  /** The private key of `cert`. */
  key?: string | Uint8Array | undefined;
}

/** The settings of one call. */
export interface CallOptions {
  /** Replaces the client's limit, including the wait for approvers. */
  timeoutMs?: number | undefined;
  /** Ends the call, which then throws the signal's reason. */
  signal?: AbortSignal | undefined;
}

export const CALL_OPTIONS: readonly (keyof CallOptions)[] = ["timeoutMs", "signal"];

/** The outcome of one item of a page. A page succeeds even if every item fails, and the client does not retry items. */
export type Result<T> = { ok: true; response: T } | { ok: false; error: QuorateError };

/** The input of a stream, such as a file's read stream or an array of pieces. It may reuse one buffer. */
export type Source = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
