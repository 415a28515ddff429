// Sends one request to a registry. It uses node:http, because fetch() cannot trust a private CA.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import http, { type IncomingMessage } from 'node:http';
import https from 'node:https';
import { text } from 'node:stream/consumers';

export interface RestOptions {
  readonly method?: string;
  /** Sent as JSON. The default method is then POST. */
  readonly body?: unknown;
  /** `user:password` */
  readonly auth?: string;
  readonly ca?: string | undefined;
  readonly signal?: AbortSignal | undefined;
}

export async function restCall(
  url: string,
  options: RestOptions = {},
): Promise<{ status: number; text: string }> {
  const { body, method = body === undefined ? 'GET' : 'POST', ...rest } = options;
  const headers = { 'content-type': 'application/json' };
  const request = (url.startsWith('https') ? https : http).request(url, { ...rest, method, headers });
  const [response] = (await once(request.end(JSON.stringify(body)), 'response')) as [IncomingMessage];
  // A later reset of the connection is reported through `text`.
  request.on('error', () => {});
  return { status: response.statusCode!, text: await text(response) };
}

/** Returns the body of a response that must have the status 200. */
export async function restJson<T>(url: string, options: RestOptions = {}): Promise<T> {
  const response = await restCall(url, options);
  assert.equal(response.status, 200, `${url}: ${response.text}`);
  return JSON.parse(response.text) as T;
}

/** Returns a registration of an Avro schema. Any two of these schemas are compatible. */
export const schemaWithField = (name: string): { schema: string } => ({
  schema: JSON.stringify({ type: 'record', name: 'R', fields: [{ name, type: 'int', default: 0 }] }),
});
