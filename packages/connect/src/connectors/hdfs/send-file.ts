// Uploads a file to a DataNode. A DataNode sends `100 Continue` even if the request does not ask for it, and
// fetch() treats that as a protocol error. So this module uses node:http.

import { request as plainRequest } from 'node:http';
import { request as secureRequest } from 'node:https';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { type HttpTarget, unreachable } from '../http-request.ts';

/**
 * Resolves to the complete response.
 *
 * @throws RetriableError if the DataNode does not respond in time
 */
export async function sendFile(target: HttpTarget, url: string, content: Blob): Promise<Response> {
  const late = AbortSignal.timeout(target.timeout);
  const headers = {
    ...target.headers,
    'content-type': 'application/octet-stream',
    'content-length': String(content.size),
  };
  const begin = url.startsWith('https:') ? secureRequest : plainRequest;
  try {
    const request = begin(url, { method: 'PUT', headers, signal: late });
    const answered = new Promise<Readable & { readonly statusCode?: number }>((resolve, reject) => {
      request.once('response', resolve).once('error', reject);
    });
    const [answer] = await Promise.all([answered, pipeline(content.stream(), request)]);
    return new Response(await text(answer), { status: answer.statusCode ?? 500 });
  } catch (error) {
    throw unreachable(target, url, late.aborted, error);
  }
}
