// Where ours answers otherwise than Kafka with the same rules, on purpose. An entry that no longer differs fails the test.

export interface IntendedDifference {
  /** What the request's name begins with. */
  readonly request: string;
  /** What the field's path ends with, or the element that differs as a whole. */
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
