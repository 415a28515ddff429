// Uploads a file to a DataNode. A DataNode sends `100 Continue` even if the request does not ask for it, and
// fetch() treats that as a protocol error. So this module uses node:http.

import { request as plainRequest } from 'node:http';
import { request as secureRequest } from 'node:https';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { type HttpEndpoint, unreachableError } from '../http-request.ts';

/**
 * Resolves to the complete response.
 *
 * @throws RetriableError if the DataNode does not respond in time
 */
export async function sendFile(endpoint: HttpEndpoint, url: string, content: Blob): Promise<Response> {
  const timeoutSignal = AbortSignal.timeout(endpoint.timeoutMs);
  const headers = {
    ...endpoint.headers,
    'content-type': 'application/octet-stream',
    'content-length': String(content.size),
  };
  const startRequest = url.startsWith('https:') ? secureRequest : plainRequest;
  try {
    const request = startRequest(url, { method: 'PUT', headers, signal: timeoutSignal });
    const responsePromise = new Promise<Readable & { readonly statusCode?: number }>((resolve, reject) => {
      request.once('response', resolve).once('error', reject);
    });
    const [response] = await Promise.all([responsePromise, pipeline(content.stream(), request)]);
    return new Response(await text(response), { status: response.statusCode ?? 500 });
  } catch (error) {
    throw unreachableError(endpoint, url, timeoutSignal.aborted, error);
  }
}
