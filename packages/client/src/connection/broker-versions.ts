// API version negotiation, based on one broker's ApiVersions response.

import { APIS } from '@moldau/protocol';
import type { ApiVersionsResponse } from '@moldau/protocol/generated/api-versions.ts';

import { clientError, type KafkaError } from '../errors/kafka-error.ts';
import { firstReleaseWithApi, firstReleaseWithVersion } from './kafka-versions.ts';

interface VersionRange {
  readonly min: number;
  readonly max: number;
}

/** The version range that the caller supports. */
export interface RequiredVersions {
  readonly apiKey: number;
  readonly min: number;
  readonly max: number;
}

export class BrokerVersions {
  readonly #ranges: (VersionRange | undefined)[] = [];
  /** Finalized feature levels of the cluster, by name. */
  readonly features: ReadonlyMap<string, number>;
  /** A higher epoch means newer feature levels. -1 if the broker predates KIP-584. */
  readonly featuresEpoch: number;

  constructor(response: ApiVersionsResponse) {
    for (const { apiKey, minVersion, maxVersion } of response.apiKeys) {
      if (apiKey >= 0) this.#ranges[apiKey] = { min: minVersion, max: maxVersion };
    }
    this.features = new Map(
      response.finalizedFeatures.map(({ name, maxVersionLevel }) => [name, maxVersionLevel]),
    );
    this.featuresEpoch = response.finalizedFeaturesEpoch;
  }

  /** Returns the highest version that both sides support, or undefined if there is none. */
  highest(apiKey: number, min: number, max: number): number | undefined {
    const range = this.#ranges[apiKey];
    if (range === undefined) return undefined;
    const version = max < range.max ? max : range.max;
    return version >= min && version >= range.min ? version : undefined;
  }

  /** Creates the error for a `highest()` call that returned undefined. */
  unsupportedError({ apiKey, min, max }: RequiredVersions, broker: string): KafkaError {
    const api = APIS[apiKey]?.name ?? `API ${apiKey}`;
    const range = this.#ranges[apiKey];
    const required = min === max ? `version ${min}` : `one of versions ${min} to ${max}`;
    if (range === undefined) {
      const since = firstReleaseWithApi(api);
      return clientError('UNSUPPORTED_BY_BROKER', `the broker does not support ${api}, which this call requires`, {
        broker,
        hint: `It requires ${since === undefined ? 'a newer broker' : `Kafka ${since} or later`}, or the ` + 'feature is disabled on the broker.',
      });
    }
    const older = range.max < min;
    const since = firstReleaseWithVersion(api, min);
    return clientError(
      'UNSUPPORTED_BY_BROKER',
      `this call requires ${required} of ${api}, but the broker supports ${range.min} to ${range.max}`,
      {
        broker,
        hint: older
          ? 'The broker is too old. This call requires ' + `${since === undefined ? 'a newer broker' : `Kafka ${since} or later`}.`
          : 'The broker no longer supports these versions. Upgrade the client.',
      },
    );
  }
}
