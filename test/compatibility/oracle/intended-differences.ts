// Intended differences between Moldau's responses and Kafka's. The comparison fails on a difference that is
// not listed, and reports entries that no longer differ.

export interface IntendedDifference {
  /** Prefix of the step's name. An empty string matches all steps. */
  readonly step: string;
  /** Prefix of the field's path, or its suffix if it starts with a dot. */
  readonly path: string;
  readonly reason: string;
}

export const INTENDED: readonly IntendedDifference[] = [
  ...['memberEpoch', 'assignment'].map((path) => ({
    step: 'share heartbeat: ',
    path,
    reason: 'Moldau sends the assignment in the first heartbeat response. Kafka sends it in the second.',
  })),
  {
    step: 'share offsets: ',
    path: 'groups.topics.partitions.startOffset',
    reason: 'Kafka advances the start offset at its next snapshot. The lag is the same.',
  },
  {
    step: 'consumer heartbeat: subscribe to',
    path: 'heartbeatIntervalMs',
    reason:
      'A member that still has to revoke or receive partitions is asked to heartbeat ten times as often.',
  },
  {
    step: 'consumer heartbeat: invalid expression',
    path: 'errorMessage',
    reason: 'Kafka appends the message of its regular expression library. Moldau does not.',
  },
  {
    step: '',
    path: 'min.insync.replicas.configSource',
    reason:
      'Kafka 4.3 sets this config on every new cluster for eligible leader replicas (KIP-966). They ' +
      'do not apply to Moldau, so the config stays a default.',
  },
  {
    step: 'versions: features',
    path: 'metadata.version.minVersion',
    reason:
      'Kafka can write the metadata of older versions. Moldau has one metadata format, at the level of 4.3.',
  },
  {
    step: 'quorum: the metadata',
    path: 'nodes.listeners',
    reason: 'Kafka reports its controller listener. Moldau has none and reports the broker listener.',
  },
  {
    step: 'quorum: the metadata',
    path: '.replicaDirectoryId',
    reason: 'Moldau has no KRaft log directory, so its voter has the zero id that Kafka 4.3 reports.',
  },
  {
    step: 'topic partitions',
    path: 'topics.topicAuthorizedOperations',
    reason:
      'Kafka reports the authorized operations of a topic that does not exist. Moldau leaves the ' +
      'field at its default.',
  },
  {
    step: 'transactions: a third producer, during a transaction',
    path: '',
    reason:
      'Kafka returns CONCURRENT_TRANSACTIONS until the open transaction is aborted. Moldau waits up ' +
      'to 50 ms for the abort and then succeeds.',
  },
  {
    step: 'transactions: a third producer',
    path: 'producerEpoch',
    reason: 'One epoch higher, because the previous request succeeded on Moldau and failed on Kafka.',
  },
  {
    step: 'transactions: describe at the end',
    path: '.producerEpoch',
    reason: 'One epoch higher, for the same reason.',
  },
  ...['acls: create with ANY', 'acls: create with MATCH'].map((step) => ({
    step,
    path: 'results.errorCode',
    reason:
      'With an authorizer, Kafka throws while converting the ACL and returns UNKNOWN_SERVER_ERROR. ' +
      'INVALID_REQUEST correctly blames the request.',
  })),
  {
    step: 'alter configs: unknown operation',
    path: 'responses.errorCode',
    reason:
      'Kafka throws while decoding the operation and returns UNKNOWN_SERVER_ERROR. INVALID_REQUEST ' +
      'correctly blames the request.',
  },
  {
    step: 'produce: null',
    path: '',
    reason: 'Kafka never responds, which is a bug. Moldau returns INVALID_RECORD.',
  },
  {
    step: 'produce: LogAppendTime set by the client',
    path: 'responses.partitionResponses',
    reason:
      'Kafka accepts the batch and clears the flag. Only the broker may set the flag, so Moldau ' +
      "reports the producer's bug.",
  },
  {
    step: 'produce: sequence 0 again',
    path: '.logAppendTimeMs',
    reason:
      'For a duplicate batch, Kafka returns the original timestamp as a log append time, even with ' +
      'CreateTime. Moldau repeats its original response.',
  },
  {
    step: 'produce: ',
    path: '.logStartOffset',
    reason:
      'Kafka returns the log start offset with some errors, where no client reads it. Moldau returns ' +
      'it only on success.',
  },
  {
    step: 'fetch: unknown',
    path: '.abortedTransactions',
    reason: "With an error, an empty list and null are equivalent. Kafka's choice depends on the error.",
  },
  {
    step: 'batches: ',
    path: '.logStartOffset',
    reason: 'Same as for other rejected Produce requests.',
  },
  {
    step: 'transactions in partitions: produce: ',
    path: '.logStartOffset',
    reason: 'Same as for other rejected Produce requests.',
  },
  {
    step: 'transactions in partitions: produce: the second again',
    path: '.logAppendTimeMs',
    reason: 'Same as for other duplicate batches.',
  },
  {
    step: 'batches: idempotent, again',
    path: '.logAppendTimeMs',
    reason: 'Same as for other duplicate batches.',
  },
  {
    step: 'batches: corrupt',
    path: '.errorCode',
    reason:
      'Kafka throws while reading the batch and returns UNKNOWN_SERVER_ERROR. INVALID_RECORD ' +
      'correctly blames the batch.',
  },
  {
    step: 'batches: garbage',
    path: '.errorCode',
    reason: 'Same as for other corrupt batches.',
  },
  {
    step: 'batches: a max timestamp of 2^60',
    path: '.baseOffset',
    reason: 'Kafka has stored the two preceding batches, whose timestamps Moldau rejects.',
  },
  ...['a base timestamp of 2^60', 'a base timestamp of -2^60', 'fetch malformed'].map((step) => ({
    step: `batches: ${step}`,
    path: 'responses',
    reason:
      'Moldau supports timestamps up to 2^53 ms (285,000 years) and rejects the whole batch beyond ' +
      'that. Kafka rejects each record in the future and stores any past timestamp.',
  })),
  {
    step: 'batches: offsets with a gap',
    path: 'responses.partitionResponses',
    reason:
      'Kafka stores the batch unchanged (uncompressed), reassigns its offsets (recompressed) or ' +
      'returns UNKNOWN_SERVER_ERROR (gzip). No client sends such a batch, and Moldau rejects it.',
  },
];
