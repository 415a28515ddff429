// Intended differences from Kafka's responses under the same ACLs. An entry that no longer differs fails the
// test.

export interface IntendedDifference {
  /** Prefix of the request's name. */
  readonly request: string;
  /** Suffix of the field's path, or an element that differs entirely. */
  readonly field: string;
  readonly reason: string;
}

export const INTENDED: readonly IntendedDifference[] = [
  {
    request: 'CreateTopics',
    field: '.configs.configSource',
    reason: 'Kafka writes min.insync.replicas into every new cluster itself (KIP-966).',
  },
  {
    request: 'FindCoordinator 3',
    field: 'errorMessage',
    reason: 'Kafka says "NONE" with an answer that has no error.',
  },
  {
    request: 'DescribeQuorum',
    field: '.listeners.name',
    reason: 'Kafka names the listener of its controller; ours has none beside that of the broker.',
  },
  ...['.listeners.host', '.listeners.port'].map((field) => ({
    request: 'DescribeQuorum',
    field,
    reason: `${field}: belongs to the listener.`,
  })),
];
