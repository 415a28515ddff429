// Sends HTTP requests to a destination, and reports failures with the destination's name and config key.

import { ConnectorFailure, RetriableError } from '../connector.ts';
import { messageOf } from '../sink/patience.ts';
import type { Transport } from './http-transport.ts';

export interface HttpTarget {
  /** The name in error messages, such as `The search engine`. */
  readonly called: string;
  /** The config that holds the endpoint's address. */
  readonly setting: string;
  /** Timeout for receiving a complete response, in ms. */
  readonly timeout: number;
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
  target: HttpTarget,
  url: string,
  init: RequestInit = {},
  signal?: AbortSignal,
): Promise<Response> {
  const late = AbortSignal.timeout(target.timeout);
  try {
    return await (target.transport ?? fetch)(url, {
      ...init,
      headers: { ...target.headers, ...(init.headers as Record<string, string> | undefined) },
      signal: signal === undefined ? late : AbortSignal.any([late, signal]),
    });
  } catch (error) {
    if (error instanceof ConnectorFailure) throw error;
    throw unreachable(target, url, late.aborted, error);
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
  target: HttpTarget,
  url: string,
  init: RequestInit,
  signal?: AbortSignal,
  maxBytes = 2 ** 28,
): Promise<HttpResponse> {
  const response = await request(target, url, init, signal);
  const chunks: Uint8Array[] = [];
  let size = 0;
  try {
    for await (const chunk of response.body ?? []) {
      chunks.push(chunk);
      if ((size += chunk.length) >= maxBytes) break;
    }
  } catch (error) {
    throw unreachable(target, url, (error as Error).name === 'TimeoutError', error);
  }
  return { status: response.status, text: Buffer.concat(chunks, Math.min(size, maxBytes)).toString() };
}

/** The reasons for rejecting the keystore, truststore and proxy configs of Java connectors. */
export const TLS_UNSUPPORTED =
  'Java key stores and client certificates cannot be used. To trust a private CA, set NODE_EXTRA_CA_CERTS to its PEM file';
export const PROXY_UNSUPPORTED = 'set NODE_USE_ENV_PROXY=1 and HTTPS_PROXY for the worker instead';

/** Creates the error for an endpoint that does not respond. */
export function unreachable(target: HttpTarget, url: string, late: boolean, cause: unknown): Error {
  const { origin } = new URL(url);
  const why = late ? `no response within ${target.timeout} ms` : systemReason(cause);
  return new RetriableError(`${target.called} at ${origin} ("${target.setting}") cannot be reached: ${why}`, {
    cause,
  });
}

/** Throws a ConnectorFailure for status 401 or 403, because retrying cannot fix rejected credentials. */
export function refuseLogin(target: HttpTarget, response: Response, settings: string): void {
  if (response.status !== 401 && response.status !== 403) return;
  throw new ConnectorFailure(
    `${target.called} denied access (status ${response.status}). Check ${settings}, and the user's ` + 'permissions.',
  );
}

export function basicLogin(user: string | undefined, password: string | undefined): Record<string, string> {
  if (user === undefined) return {};
  return { authorization: `Basic ${Buffer.from(`${user}:${password ?? ''}`).toString('base64')}` };
}

/** fetch() reports only "fetch failed". The actual reason is in the error's cause. */
function systemReason(error: unknown): string {
  return messageOf(error instanceof Error && error.cause instanceof Error ? error.cause : error);
}
