// Skips tests that need an API version that the brokers lack. Support is detected with ApiVersions, never
// from the Kafka release number.
import type { TestContext } from 'node:test';
import { openCluster } from '@moldau/client/cluster';
import { APIS } from '@moldau/protocol';
import {
  apiVersionsRequest,
  apiVersionsResponse,
  newApiVersionsRequest,
} from '@moldau/protocol/messages/api-versions';

/** The minimum version that a test needs, by API name. */
export type RequiredApis = Readonly<Record<string, number>>;

const API = { request: apiVersionsRequest, response: apiVersionsResponse };

/**
 * Skips the test and returns true if an API is missing: `if (await skipUnlessSupported(t, brokers, {
 * ListTransactions: 0 })) return;`
 */
export async function skipUnlessSupported(
  t: TestContext,
  brokers: readonly string[],
  required: RequiredApis,
): Promise<boolean> {
  const highest = await highestVersions(brokers);
  const missing = Object.entries(required)
    .filter(([api, version]) => (highest.get(api) ?? -1) < version)
    .map(([api, version]) => {
      const supported = highest.get(api);
      return supported === undefined
        ? `do not support ${api}`
        : `support ${api} up to v${supported}, not v${version}`;
    });
  if (missing.length > 0) t.skip(`these brokers ${missing.join(' and ')}`);
  return missing.length > 0;
}

/** Returns the highest version that a broker supports, by API name. */
export async function highestVersions(brokers: readonly string[]): Promise<ReadonlyMap<string, number>> {
  await using cluster = openCluster({ brokers: [...brokers] });
  const { message } = await cluster.request('any', API, newApiVersionsRequest(), { maxVersion: 2 });
  return new Map(
    message.apiKeys.map(({ apiKey, maxVersion }) => [APIS.get(apiKey)?.name ?? String(apiKey), maxVersion]),
  );
}
