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
    reason: 'A member is told what to read with its first heartbeat; Kafka tells it with the second.',
  })),
  {
    step: 'share offsets: ',
    path: 'groups.topics.partitions.startOffset',
    reason: 'Kafka moves the start with its next snapshot; what is left (lag) is the same.',
  },
  {
    step: 'consumer heartbeat: subscribe to',
    path: 'heartbeatIntervalMs',
    reason: 'A member that is yet to let go or to be given partitions comes again ten times as soon.',
  },
  {
    step: 'consumer heartbeat: invalid expression',
    path: 'errorMessage',
    reason:
      'Kafka adds what its library for regular expressions says; Moldau does not repeat that of its own.',
  },
  {
    step: '',
    path: 'min.insync.replicas.configSource',
    reason:
      'Kafka 4.3 writes this setting into every new cluster itself, for eligible leader replicas (KIP-966), which have no meaning here: it stays a default.',
  },
  {
    step: 'versions: features',
    path: 'metadata.version.minVersion',
    reason:
      'Kafka can write the metadata of older versions; Moldau has one format of metadata, at the level of 4.3.',
  },
  {
    step: 'quorum: the metadata',
    path: 'nodes.listeners',
    reason:
      'Kafka names the listener of its controller; Moldau has none beside the listener of the broker, and names that.',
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
      'Kafka tells what may be done with a topic that does not exist; Moldau leaves the field at its default.',
  },
  {
    step: 'transactions: a third producer, while it is under way',
    path: '',
    reason:
      'Kafka answers CONCURRENT_TRANSACTIONS until the open transaction has been aborted; Moldau lets the request wait for that, up to 50 ms, and answers it.',
  },
  {
    step: 'transactions: a third producer',
    path: 'producerEpoch',
    reason: 'One epoch ahead, because the request before, which Kafka refused, was answered.',
  },
  {
    step: 'transactions: describe at the end',
    path: '.producerEpoch',
    reason: 'Likewise one ahead.',
  },
  ...['access: create a rule of any', 'access: create a rule of what matches'].map((step) => ({
    step,
    path: 'results.errorCode',
    reason:
      'With an authorizer Kafka answers UNKNOWN_SERVER_ERROR, because what it makes of the rule throws; INVALID_REQUEST says that the fault lies with the request.',
  })),
  {
    step: 'alter configs: unknown operation',
    path: 'responses.errorCode',
    reason:
      'Kafka answers UNKNOWN_SERVER_ERROR, because decoding the operation throws; INVALID_REQUEST says that the fault lies with the request.',
  },
  {
    step: 'produce: null',
    path: '',
    reason: 'Kafka never answers (a defect there); Moldau says INVALID_RECORD.',
  },
  {
    step: 'produce: LogAppendTime set by the client',
    path: 'responses.partitionResponses',
    reason:
      'Kafka takes the batch and clears the flag. Only the log may set it: a producer that does is defective, and is told so.',
  },
  {
    step: 'produce: sequence 0 again',
    path: '.logAppendTimeMs',
    reason:
      'To a repeated batch Kafka tells the timestamp of the first as if the log had stamped it, with CreateTime too; Moldau answers as it did the first time.',
  },
  {
    step: 'produce: ',
    path: '.logStartOffset',
    reason:
      'Kafka tells the log start offset with some refusals; no client reads it there, and Moldau tells it only with success.',
  },
  {
    step: 'fetch: unknown',
    path: '.abortedTransactions',
    reason:
      'An empty list and null mean the same beside an error; Kafka sends one with some errors and the other with others.',
  },
  {
    step: 'batches: ',
    path: '.logStartOffset',
    reason: 'As with other produce requests that are refused.',
  },
  {
    step: 'transactions in partitions: produce: ',
    path: '.logStartOffset',
    reason: 'As with other produce requests that are refused.',
  },
  {
    step: 'transactions in partitions: produce: the second again',
    path: '.logAppendTimeMs',
    reason: 'As with other repeated batches.',
  },
  {
    step: 'batches: idempotent, again',
    path: '.logAppendTimeMs',
    reason: 'As with other repeated batches.',
  },
  {
    step: 'batches: damaged',
    path: '.errorCode',
    reason:
      'Kafka answers UNKNOWN_SERVER_ERROR, because reading the batch throws; INVALID_RECORD says that the fault lies with the batch.',
  },
  {
    step: 'batches: garbage',
    path: '.errorCode',
    reason: 'As with other damaged batches.',
  },
  ...['a base timestamp of 2^60', 'a base timestamp of -2^60', 'fetch senseless'].map((step) => ({
    step: `batches: ${step}`,
    path: 'responses',
    reason:
      'Moldau knows timestamps up to 2^53 ms, 285,000 years from now, and refuses the whole batch. Kafka refuses each record that lies in the future, and stores any past.',
  })),
  {
    step: 'batches: offsets with a gap',
    path: 'responses.partitionResponses',
    reason:
      'Kafka takes the batch as it is (not compressed), gives its records other offsets (recompressed) or answers UNKNOWN_SERVER_ERROR (in gzip). No client sends such a batch, and Moldau refuses it.',
  },
];
