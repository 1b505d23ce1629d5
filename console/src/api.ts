/**
 * HTTP requests to the node that served this page. URLs are relative, because a proxy may add a
 * path prefix.
 */

import { signal } from "@preact/signals";

const TIMEOUT_MS = 20_000;
/** Delay before retrying a read that was rejected with 429. */
const RETRY_MS = 1000;

/** The node responded with an error status. */
export class HttpError extends Error {
  readonly status: number;
  readonly title: string;
  readonly requestId: string | undefined;
  /** The full response body. Some errors have additional fields. */
  readonly body: Record<string, unknown>;

  constructor(status: number, body: Record<string, unknown>) {
    super(String(body.detail ?? body.error ?? `HTTP status ${status}`));
    this.status = status;
    this.title = String(body.title ?? `Status ${status}`);
    this.requestId = body.requestId as string | undefined;
    this.body = body;
  }

  /**
   * The problem type without its URN prefix, or "" if the error is not from kvorum (for example,
   * from a proxy).
   */
  get kind(): string {
    const [, kind = ""] = String(this.body.type).split("urn:kvorum:problem:");
    return kind;
  }

  /**
   * Whether the write may have been applied despite the error. Only an error from kvorum itself
   * proves that it was not: a proxy also returns 503 when its upstream connection breaks.
   */
  get isUncertain(): boolean {
    return [500, 502, 504].includes(this.status) || ([408, 429, 503].includes(this.status) && !this.kind);
  }

  /** Whether the node found no leader, or lost it before the write was committed. */
  get isLeaderless(): boolean {
    return ["no-leader", "outcome-unknown"].includes(this.kind);
  }

  /**
   * Whether a watch cannot start at the requested revision, because it is compacted or in the
   * future.
   */
  get isRevisionUnavailable(): boolean {
    return this.status === 410 || this.kind === "future-revision";
  }
}

/** No response arrived, so the outcome of a write is unknown. */
export class NetworkError extends Error {}

/** Return whether the write may have been applied despite the error. */
export function isUnknown(error: unknown): boolean {
  return error instanceof NetworkError || (error instanceof HttpError && error.isUncertain);
}

/** Return whether the request should be retried with the same idempotency key. */
export function isRetryable(error: unknown): boolean {
  return isUnknown(error) || (error instanceof HttpError && [429, 503].includes(error.status));
}

export interface Options {
  query?: Record<string, string | number | boolean | null | undefined>;
  /** Sent unchanged. The content type is JSON unless `type` is set. */
  body?: string;
  type?: string;
  headers?: Record<string, string>;
  signal?: AbortSignal | undefined;
  timeoutMs?: number;
  /** Receives the headers of a successful response. */
  onHeaders?: (headers: Headers) => void;
}

export function url(path: string, query: Options["query"] = {}): URL {
  const address = new URL(path, new URL("../", document.baseURI));
  for (const [name, value] of Object.entries(query)) {
    if (value != null && value !== false) address.searchParams.set(name, String(value));
  }
  return address;
}

export async function open(method: string, path: string, options: Options = {}): Promise<Response> {
  const headers = { ...options.headers };
  if (options.body !== undefined) headers["Content-Type"] = options.type ?? "application/json";
  try {
    return await fetch(url(path, options.query), {
      method,
      headers,
      cache: "no-store",
      ...(options.body === undefined ? {} : { body: options.body }),
      ...(options.signal ? { signal: options.signal } : {}),
    });
  } catch (error) {
    if (options.signal?.aborted) throw error;
    throw new NetworkError("the node is not responding");
  }
}

/** The most recent error response to any request. A 401 or 403 affects the whole page. */
export const lastError = signal<HttpError | null>(null);

function bodyOf(text: string): Record<string, unknown> {
  try {
    return JSON.parse(text) as Record<string, unknown>;
  } catch {
    return { detail: text.trimStart().startsWith("<") ? "a web page, probably from a proxy" : text.slice(0, 500) };
  }
}

export async function recordError(response: Response): Promise<HttpError> {
  return (lastError.value = new HttpError(response.status, bodyOf(await response.text())));
}

/**
 * Return the body of a successful response, or throw {@link HttpError} or {@link NetworkError}.
 * Reads rejected with 429 are retried, so that a paginated read does not fail halfway.
 */
export async function text(method: string, path: string, options: Options = {}): Promise<string> {
  const timeout = AbortSignal.timeout(options.timeoutMs ?? TIMEOUT_MS);
  const signal = options.signal ? AbortSignal.any([options.signal, timeout]) : timeout;
  try {
    for (;;) {
      const response = await open(method, path, { ...options, signal });
      if (response.ok) {
        options.onHeaders?.(response.headers);
        return await response.text();
      }
      const rejected = await recordError(response);
      if (method !== "GET" || rejected.status !== 429) throw rejected;
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
      if (signal.aborted) throw rejected;
    }
  } catch (error) {
    if (error instanceof HttpError || options.signal?.aborted) throw error;
    throw new NetworkError("the node is not responding");
  }
}

/**
 * Parse the response as JSON. Do not use this for stored values: JavaScript rounds large numbers.
 */
export async function json<T>(method: string, path: string, options: Options = {}): Promise<T> {
  return JSON.parse(await text(method, path, options)) as T;
}

/** Return the header that gives a write its message in the history. */
export function messageHeader(message: string): Record<string, string> {
  return message.trim() ? { "X-Kvorum-Message": encodeURIComponent(message.trim()) } : {};
}

/**
 * Return a new idempotency key. A write with this key is applied at most once, even if it is
 * retried.
 */
export function newId(): string {
  const random = crypto.getRandomValues(new Uint8Array(16));
  return `console-${[...random].map((byte) => byte.toString(16).padStart(2, "0")).join("")}`;
}
