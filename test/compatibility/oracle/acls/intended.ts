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
    reason: 'Kafka sets min.insync.replicas on every new cluster (KIP-966).',
  },
  {
    request: 'FindCoordinator 3',
    field: 'errorMessage',
    reason: 'Kafka sends the message "NONE" in a successful response.',
  },
  {
    request: 'DescribeQuorum',
    field: '.listeners.name',
    reason: 'Kafka reports its controller listener. Moldau has none and reports the broker listener.',
  },
  ...['.listeners.host', '.listeners.port'].map((field) => ({
    request: 'DescribeQuorum',
    field,
    reason: `${field} belongs to that listener.`,
  })),
];
