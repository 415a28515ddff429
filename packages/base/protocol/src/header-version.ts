// Selects the header version for a request or response. Flexible API versions use flexible headers. The
// exception is the ApiVersions response, which always uses header v0, because the client parses it before it
// knows which versions the broker supports (KIP-511).
import { ApiKey, APIS } from './generated/apis.ts';

/** Returns the request header version, 1 or 2. Returns 1 for an unknown API key. */
export function requestHeaderVersion(apiKey: number, apiVersion: number): number {
  return isFlexible(apiKey, apiVersion) ? 2 : 1;
}

/** Returns the response header version, 0 or 1. Returns 0 for an unknown API key. */
export function responseHeaderVersion(apiKey: number, apiVersion: number): number {
  return apiKey !== ApiKey.ApiVersions && isFlexible(apiKey, apiVersion) ? 1 : 0;
}

function isFlexible(apiKey: number, apiVersion: number): boolean {
  const api = APIS.get(apiKey);
  return api !== undefined && apiVersion >= api.flexibleFrom;
}
