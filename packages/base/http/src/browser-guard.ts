// Rejects requests that a hostile web page makes through the browser of a user who can reach the listener.
// The checks stop two attacks:
//
// - DNS rebinding: the page's own host name resolves to the listener, so the browser treats requests as
//   same-origin.
// - Cross-site request forgery: a POST that needs no CORS preflight, because it does not declare a JSON body.
//
// Invariant: a request without the headers that browsers send is never rejected as cross-site.
import type { IncomingHttpHeaders } from 'node:http';
import { isIP } from 'node:net';

/**
 * Returns the name in the Host header if it is not allowed, or undefined if it is.
 *
 * @param allowedHosts the listener's host names. IP addresses and `localhost` are always allowed, because DNS
 *   rebinding cannot affect them.
 */
export function findForeignHost(
  { host = '' }: IncomingHttpHeaders,
  allowedHosts: readonly string[],
): string | undefined {
  const name = hostName(host);
  const isAllowed =
    name === '' ||
    isIP(name) !== 0 ||
    /(?:^|\.)localhost$/.test(name) ||
    allowedHosts.some((allowed) => hostName(allowed) === name);
  return isAllowed ? undefined : name;
}

/**
 * Returns true if a web page may have made the request. Over plain HTTP, a page's same-origin GET has no
 * Origin or Sec-Fetch header. The page can change Accept-Language, and in some browsers User-Agent, but it
 * cannot remove either. Node's fetch() also sends Accept-Language, but adds Sec-Fetch-Mode, which a page
 * cannot set.
 */
export function isFromBrowser(headers: IncomingHttpHeaders): boolean {
  return (
    headers.origin !== undefined ||
    headers['sec-fetch-site'] !== undefined ||
    headers['user-agent']?.startsWith('Mozilla/') === true ||
    (headers['accept-language'] !== undefined && headers['sec-fetch-mode'] === undefined)
  );
}

/**
 * Returns true for a cross-site POST that needs no preflight. Browsers send an Origin header with every
 * cross-site POST.
 */
export function isCrossSitePost(method: string | undefined, headers: IncomingHttpHeaders): boolean {
  const { origin } = headers;
  return (
    method === 'POST' &&
    origin !== undefined &&
    headers['sec-fetch-site'] !== 'same-origin' &&
    URL.parse(origin)?.host !== headers.host &&
    !/^application\/json\b/.test(headers['content-type'] ?? '')
  );
}

/** Returns the lower-case host of `host:port`, without IPv6 brackets or a trailing dot. */
function hostName(address: string): string {
  if (isIP(address) !== 0) return address;
  return address
    .replace(/:\d+$/, '')
    .replace(/^\[(.*)\]$|\.$/, '$1')
    .toLowerCase();
}
