// Rejects REST requests that a hostile web page makes through the browser of someone who can reach the worker.
//
//     cross-site request forgery   a POST that needs no CORS preflight, because it does not declare a JSON body
//     DNS rebinding                the page's own host name resolves to the worker, so the browser allows everything
//
// Invariants: the Host header is checked on every listener. A client that sends no Origin header is not a browser,
// and needs only a valid Host.

import type { IncomingHttpHeaders } from 'node:http';
import { isIP } from 'node:net';

/** Returns the lower-case host of `host:port`, without IPv6 brackets or a trailing dot. */
function hostName(address: string): string {
  if (isIP(address) !== 0) return address;
  return address
    .replace(/:\d+$/, '')
    .replace(/^\[(.*)\]$|\.$/, '$1')
    .toLowerCase();
}

/**
 * Returns the reason to reject the request, or undefined to accept it.
 * @param allowedHosts the worker's names. IP addresses and `localhost` are always accepted, because they cannot
 *   be rebound.
 */
export function checkBrowserRequest(
  method: string,
  headers: IncomingHttpHeaders,
  allowedHosts: readonly string[],
): string | undefined {
  const name = hostName(headers.host ?? '');
  const isAllowed =
    name === '' ||
    isIP(name) !== 0 ||
    /(?:^|\.)localhost$/.test(name) ||
    allowedHosts.some((allowed) => hostName(allowed) === name);
  if (!isAllowed)
    return `The Host header "${name}" is not a name of this worker. If it should be, start the worker with --allow-host ${name}.`;
  const { origin } = headers;
  const isCrossSite =
    method === 'POST' &&
    origin !== undefined &&
    headers['sec-fetch-site'] !== 'same-origin' &&
    URL.parse(origin)?.host !== headers.host &&
    !/^application\/json\b/.test(headers['content-type'] ?? '');
  return isCrossSite ? `A request from ${origin} must have content-type: application/json.` : undefined;
}
