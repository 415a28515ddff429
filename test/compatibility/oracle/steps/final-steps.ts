// The final steps: leader election, cluster information and topic deletion.
import type { Step } from '../step.ts';
import { compacted, deleteTopics, list, step, topic, UNKNOWN_TOPIC_ID } from './requests.ts';

const elect = (name: string, electionType: number, partitions: number[], topicName?: string): Step =>
  step(`elect: ${name}`, 'ElectLeaders', (m) => ({
    electionType,
    timeoutMs: 1000,
    topicPartitions: [{ topic: topicName ?? topic(m), partitions }],
  }));

export const finalSteps: Step[] = [
  elect('preferred', 0, [0, 44]),
  elect('unclean', 1, [0]),
  elect('unknown election type', 7, [0]),
  elect('unknown topic', 0, [0], 'no-such'),
  elect('unclean, unknown partition', 1, [44]),
  elect('negative partition', 0, [-1]),
  { ...elect('first version', 0, [0, 44]), version: 0 },
  {
    name: 'elect: all',
    api: 'ElectLeaders',
    fields: () => ({ electionType: 0, timeoutMs: 1000, topicPartitions: null }),
    // The servers have different topics, so compare only the shape of the results.
    compared: ({ errorCode, replicaElectionResults }) => ({
      errorCode,
      results: [
        ...new Set(
          list(replicaElectionResults ?? []).map((result) => list(result['partitionResult']).length),
        ),
      ],
    }),
  },
  {
    name: 'elect: none',
    api: 'ElectLeaders',
    fields: () => ({ electionType: 0, timeoutMs: 1000, topicPartitions: [] }),
  },
  {
    name: 'reassignments',
    api: 'ListPartitionReassignments',
    fields: () => ({ timeoutMs: 1000, topics: null }),
  },
  { name: 'cluster', api: 'DescribeCluster', fields: () => ({ includeClusterAuthorizedOperations: true }) },
  { name: 'cluster: controllers', api: 'DescribeCluster', fields: () => ({ endpointType: 2 }) },
  {
    name: 'log dirs: unknown topic',
    api: 'DescribeLogDirs',
    fields: () => ({ topics: [{ topic: 'no-such', partitions: [0] }] }),
  },
  {
    name: 'versions: no software name',
    api: 'ApiVersions',
    fields: () => ({ clientSoftwareName: '', clientSoftwareVersion: '' }),
  },
  deleteTopics('delete topics: unknown', () => [{ name: 'no-such' }]),
  deleteTopics('delete topics: unknown id', () => [{ name: null, topicId: UNKNOWN_TOPIC_ID }]),
  deleteTopics('delete topics', (m) => [
    ...['', '-twice', '-x', '.a', '_a'].map((suffix) => ({ name: topic(m) + suffix })),
    { name: compacted(m) },
  ]),
  deleteTopics('delete topics: again', (m) => [{ name: null, topicId: m.topicId }]),
];
