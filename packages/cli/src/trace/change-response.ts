// Rewrites responses so that the client keeps using the proxy:
//
// - Broker addresses are replaced with the proxy's, in Metadata, FindCoordinator and DescribeCluster
//   responses and in the endpoints of Produce, Fetch and share responses.
// - ApiVersions is capped at the versions that our codecs support, so that every message can be decoded.

import { APIS, ApiKey } from '@moldau/protocol';

const APIS_WITH_ADDRESSES: ReadonlySet<number> = new Set([
  ApiKey.Metadata,
  ApiKey.FindCoordinator,
  ApiKey.DescribeCluster,
  ApiKey.Produce,
  ApiKey.Fetch,
  ApiKey.ShareFetch,
  ApiKey.ShareAcknowledge,
]);

export interface Endpoint {
  readonly host: string;
  readonly port: number;
}

/**
 * Rewrites the message in place and returns true if it changed. `toProxyAddress` maps a broker to its proxy
 * listener.
 */
export async function rewriteResponse(
  apiKey: number,
  message: Record<string, unknown>,
  toProxyAddress: (broker: Endpoint) => Promise<Endpoint>,
): Promise<boolean> {
  if (apiKey === ApiKey.ApiVersions) return limitVersions(message);
  if (!APIS_WITH_ADDRESSES.has(apiKey)) return false;
  let changed = false;
  for (const endpoint of findEndpoints(message)) {
    Object.assign(endpoint, await toProxyAddress({ host: endpoint.host, port: endpoint.port }));
    changed = true;
  }
  return changed;
}

function* findEndpoints(value: unknown): Generator<{ host: string; port: number }> {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return;
  if (Array.isArray(value)) {
    for (const each of value) yield* findEndpoints(each);
    return;
  }
  const { host, port } = value as { host?: unknown; port?: unknown };
  // FindCoordinator returns an empty address if there is no coordinator.
  if (typeof host === 'string' && typeof port === 'number' && host !== '' && port > 0) {
    yield value as { host: string; port: number };
  }
  for (const each of Object.values(value)) yield* findEndpoints(each);
}

function limitVersions(message: Record<string, unknown>): boolean {
  const apis = message.apiKeys as { apiKey: number; minVersion: number; maxVersion: number }[];
  for (const api of apis) {
    const known = APIS[api.apiKey];
    if (known !== undefined)
      api.maxVersion = Math.max(api.minVersion, Math.min(api.maxVersion, known.highestVersion));
  }
  return true;
}
