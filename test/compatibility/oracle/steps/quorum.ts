// Steps for DescribeQuorum and UnregisterBroker.
import type { StructValue } from '@moldau/protocol/test-support';
import type { Step } from '../step.ts';
import { list, topic } from './requests.ts';

const METADATA = '__cluster_metadata';

const describeQuorum = (
  name: string,
  topics: (run: string) => readonly (readonly [topicName: string, partitions: readonly number[]])[],
  version?: number,
): Step => ({
  name: `quorum: ${name}`,
  api: 'DescribeQuorum',
  version,
  fields: (m) => ({
    topics: topics(topic(m)).map(([topicName, partitions]) => ({
      topicName,
      partitions: partitions.map((partitionIndex) => ({ partitionIndex })),
    })),
  }),
  compared: withoutPositions,
});

export const quorum: Step[] = [
  describeQuorum('the metadata', () => [[METADATA, [0]]]),
  describeQuorum('the metadata, first version', () => [[METADATA, [0]]], 0),
  describeQuorum('the metadata, second version', () => [[METADATA, [0]]], 1),
  describeQuorum('nothing', () => []),
  describeQuorum('no partition', () => [[METADATA, []]]),
  describeQuorum('another partition', () => [[METADATA, [1]]]),
  describeQuorum('an additional partition', () => [[METADATA, [0, 1]]]),
  describeQuorum('a topic', (name) => [[name, [0]]]),
  describeQuorum('an additional topic', (name) => [
    [METADATA, [0]],
    [name, [0]],
  ]),
  describeQuorum('a topic, first version', (name) => [[name, [0]]], 0),
  { name: 'unregister: unknown', api: 'UnregisterBroker', fields: () => ({ brokerId: 99 }) },
  { name: 'unregister: negative', api: 'UnregisterBroker', fields: () => ({ brokerId: -1 }) },
];

/** Makes offsets relative to the high watermark, because the servers' logs differ in length. */
function withoutPositions(response: StructValue): unknown {
  if (response['topics'] === undefined) return response;
  const relative = ({ highWatermark, leaderEpoch, currentVoters, observers, ...rest }: StructValue) => {
    const relativeToHighWatermark = (replica: StructValue) => ({
      ...replica,
      logEndOffset: (replica['logEndOffset'] as number) - (highWatermark as number),
    });
    return {
      ...rest,
      hasLeader: (leaderEpoch as number) > 0,
      currentVoters: list(currentVoters).map(relativeToHighWatermark),
      observers: list(observers).map(relativeToHighWatermark),
    };
  };
  return {
    ...response,
    topics: list(response['topics']).map((entry) => ({
      ...entry,
      partitions: list(entry['partitions']).map(relative),
    })),
  };
}
