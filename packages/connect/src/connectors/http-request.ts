// Sends HTTP requests to a destination, and reports failures with the destination's name and config key.

import { ConnectorFailure, RetriableError } from '../connector.ts';
import { errorMessage } from '../sink/patience.ts';
import type { Transport } from './http-transport.ts';

export interface HttpEndpoint {
  /** The name in error messages, such as `The search engine`. */
  readonly displayName: string;
  /** The config that holds the endpoint's address. */
  readonly configKey: string;
  /** Timeout for receiving a complete response, in ms. */
  readonly timeoutMs: number;
  readonly headers: Readonly<Record<string, string>>;
  /** Default: the global fetch(). */
  readonly transport?: Transport | undefined;
}

/**
 * Sends a request, and resolves when the response headers have arrived.
 *
 * @throws RetriableError if the endpoint does not respond in time
 */
export async function request(
  endpoint: HttpEndpoint,
  url: string,
  init: RequestInit = {},
  signal?: AbortSignal,
): Promise<Response> {
  const timeoutSignal = AbortSignal.timeout(endpoint.timeoutMs);
  try {
    return await (endpoint.transport ?? fetch)(url, {
      ...init,
      headers: { ...endpoint.headers, ...(init.headers as Record<string, string> | undefined) },
      signal: signal === undefined ? timeoutSignal : AbortSignal.any([timeoutSignal, signal]),
    });
  } catch (error) {
    if (error instanceof ConnectorFailure) throw error;
    throw unreachableError(endpoint, url, timeoutSignal.aborted, error);
  }
}

export interface HttpResponse {
  readonly status: number;
  readonly text: string;
}

/**
 * Sends a request and reads the response body, so that a connection that breaks in the body is retried too.
 *
 * @param maxBytes the body is truncated to this size. Default: 256 MiB.
 * @throws RetriableError if there is no complete response in time
 */
export async function exchange(
  endpoint: HttpEndpoint,
  url: string,
  init: RequestInit,
  signal?: AbortSignal,
  maxBytes = 2 ** 28,
): Promise<HttpResponse> {
  const response = await request(endpoint, url, init, signal);
  const chunks: Uint8Array[] = [];
  let size = 0;
  try {
    for await (const chunk of response.body ?? []) {
      chunks.push(chunk);
      if ((size += chunk.length) >= maxBytes) break;
    }
  } catch (error) {
    throw unreachableError(endpoint, url, (error as Error).name === 'TimeoutError', error);
  }
  return { status: response.status, text: Buffer.concat(chunks, Math.min(size, maxBytes)).toString() };
}

/** The reasons for rejecting the keystore, truststore and proxy configs of Java connectors. */
export const TLS_UNSUPPORTED =
  'Java key stores and client certificates cannot be used. To trust a private CA, set NODE_EXTRA_CA_CERTS to its PEM file';
export const PROXY_UNSUPPORTED = 'set NODE_USE_ENV_PROXY=1 and HTTPS_PROXY for the worker instead';

/** Creates the error for an endpoint that does not respond. */
export function unreachableError(endpoint: HttpEndpoint, url: string, timedOut: boolean, cause: unknown): Error {
  const { origin } = new URL(url);
  const reason = timedOut ? `no response within ${endpoint.timeoutMs} ms` : systemReason(cause);
  return new RetriableError(`${endpoint.displayName} at ${origin} ("${endpoint.configKey}") cannot be reached: ${reason}`, {
    cause,
  });
}

/** Throws a ConnectorFailure for status 401 or 403, because retrying cannot fix rejected credentials. */
export function throwIfUnauthorized(endpoint: HttpEndpoint, response: Response, configKeys: string): void {
  if (response.status !== 401 && response.status !== 403) return;
  throw new ConnectorFailure(
    `${endpoint.displayName} denied access (status ${response.status}). Check ${configKeys}, and the user's ` + 'permissions.',
  );
}

export function basicAuthHeader(user: string | undefined, password: string | undefined): Record<string, string> {
  if (user === undefined) return {};
  return { authorization: `Basic ${Buffer.from(`${user}:${password ?? ''}`).toString('base64')}` };
}

/** fetch() reports only "fetch failed". The actual reason is in the error's cause. */
function systemReason(error: unknown): string {
  return errorMessage(error instanceof Error && error.cause instanceof Error ? error.cause : error);
}
