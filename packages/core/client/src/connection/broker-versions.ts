// API version negotiation, based on one broker's ApiVersions response.

import { APIS } from '@moldau/protocol';
import type { ApiVersionsResponse } from '@moldau/protocol/messages/api-versions';
import { clientError, type KafkaError } from '../errors/kafka-error.ts';

/**
 * The first Kafka release that supports each API. Error hints quote these releases. APIs present in Kafka 2.1
 * are omitted.
 */
const API_RELEASES: Readonly<Record<string, string>> = {
  ElectLeaders: '2.2',
  IncrementalAlterConfigs: '2.3',
  AlterPartitionReassignments: '2.4',
  ListPartitionReassignments: '2.4',
  OffsetDelete: '2.4',
  DescribeClientQuotas: '2.6',
  AlterClientQuotas: '2.6',
  DescribeUserScramCredentials: '2.7',
  AlterUserScramCredentials: '2.7',
  UpdateFeatures: '2.7',
  DescribeCluster: '2.8',
  DescribeProducers: '2.8',
  DescribeQuorum: '3.3 (KRaft)',
  DescribeTransactions: '3.0',
  ListTransactions: '3.0',
  UnregisterBroker: '3.3 (KRaft)',
  DescribeTopicPartitions: '3.8',
  ConsumerGroupHeartbeat: '4.0',
  ConsumerGroupDescribe: '3.7',
  ListConfigResources: '3.7',
  AddRaftVoter: '3.9',
  RemoveRaftVoter: '3.9',
  StreamsGroupDescribe: '4.1',
  ShareGroupDescribe: '4.1',
  ShareGroupHeartbeat: '4.1',
  ShareFetch: '4.1',
  ShareAcknowledge: '4.1',
  DescribeShareGroupOffsets: '4.1',
  AlterShareGroupOffsets: '4.1',
  DeleteShareGroupOffsets: '4.1',
  UnregisterController: '4.4',
};

/**
 * The first Kafka release that supports a given API version. Only versions that some client method requires
 * as its minimum are listed.
 */
const API_VERSION_RELEASES: Readonly<Record<string, string>> = {
  'JoinGroup 5': '2.3',
  'LeaveGroup 3': '2.4',
  'TxnOffsetCommit 3': '2.5',
  'DeleteTopics 6': '2.8',
  'ListOffsets 7': '3.0',
  'Metadata 12': '3.1',
  'UpdateFeatures 1': '3.3',
};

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
  /**
   * The epoch of `features`. A higher epoch means newer feature levels. It is -1 if the broker predates
   * KIP-584.
   */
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
    const api = APIS.get(apiKey)?.name ?? `API ${apiKey}`;
    const range = this.#ranges[apiKey];
    const required = min === max ? `version ${min}` : `one of versions ${min} to ${max}`;
    if (range === undefined) {
      const since = firstReleaseWithApi(api);
      return clientError(
        'UNSUPPORTED_BY_BROKER',
        `the broker does not support ${api}, which this call requires`,
        {
          broker,
          hint:
            `Either this API requires ${since === undefined ? 'a newer broker' : `Kafka ${since} or later`}, ` +
            'or the feature is disabled on the broker.',
        },
      );
    }
    const brokerTooOld = range.max < min;
    const since = firstReleaseWithVersion(api, min);
    return clientError(
      'UNSUPPORTED_BY_BROKER',
      `this call requires ${required} of ${api}, but the broker supports ${range.min} to ${range.max}`,
      {
        broker,
        hint: brokerTooOld
          ? 'The broker is too old. This call requires ' +
            `${since === undefined ? 'a newer broker' : `Kafka ${since} or later`}.`
          : 'The broker no longer supports these versions. Upgrade the client.',
      },
    );
  }
}

/** Returns the first Kafka release with this API, such as `3.0`. Returns undefined if it is not listed. */
function firstReleaseWithApi(api: string): string | undefined {
  return API_RELEASES[api];
}

/**
 * Returns the first Kafka release with this API version, such as `2.5`. Returns undefined if it is not
 * listed.
 */
function firstReleaseWithVersion(api: string, version: number): string | undefined {
  return API_VERSION_RELEASES[`${api} ${version}`];
}
