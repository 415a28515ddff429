// Suggests the option that a caller meant: for a name of KafkaJS, librdkafka, Kafka's Java libraries or
// BullMQ, for an option of another function, and for a misspelling.

import { closestName } from './closest-name.ts';

/**
 * Our options, and their names in other libraries. A row applies only where its first word is an option. A
 * name that differs only in case, punctuation or the suffix `ms`, such as `linger.ms`, needs no row.
 */
const EQUIVALENTS: readonly (readonly [ours: string, ...theirs: string[]])[] = [
  // Connections
  ['brokers', 'bootstrap.servers', 'metadata.broker.list', 'connection', 'host', 'hosts'],
  ['tls', 'ssl'],
  ['tls.ca', 'ssl.ca.location', 'ssl.ca.pem'],
  ['tls.cert', 'ssl.certificate.location', 'ssl.certificate.pem'],
  ['tls.key', 'ssl.key.location', 'ssl.key.pem'],
  [
    'sasl: { mechanism, username, password }',
    'sasl.mechanism',
    'sasl.mechanisms',
    'sasl.username',
    'sasl.password',
    'username',
    'password',
  ],
  ['logger', 'logLevel', 'logCreator', 'debug'],
  ['token', 'oauthBearerProvider'],
  ['exchange', 'authenticationProvider'],
  ['connectTimeout', 'connectionTimeout', 'authenticationTimeout', 'socket.connection.setup.timeout.ms'],
  ['requestTimeout', 'socket.timeout.ms', 'timeout'],
  ['connectionIdle', 'connections.max.idle.ms'],
  ['retryBackoff', 'retry'],
  ['maxInFlight', 'maxInFlightRequests', 'max.in.flight.requests.per.connection'],
  ['kafka', 'sasl', 'basic.auth.credentials.source'],
  ['url', 'host', 'baseURLs', 'schema.registry.url'],
  // Producers
  ['acks', 'request.required.acks'],
  ['idempotent', 'enable.idempotence'],
  ['compression', 'compression.type', 'compression.codec'],
  ['linger', 'queue.buffering.max.ms'],
  ['bufferMemory', 'queue.buffering.max.kbytes', 'queue.buffering.max.messages'],
  ['batchSize', 'batch.num.messages'],
  ['maxRequestSize', 'message.max.bytes'],
  ['deliveryTimeout', 'message.timeout.ms', 'retries', 'message.send.max.retries'],
  ['partitioner', 'createPartitioner'],
  ['autoCreateTopics', 'allowAutoTopicCreation', 'allow.auto.create.topics'],
  // Records
  ['value', 'data'],
  ['deliverAt', 'runAt', 'startDate'],
  ['scheduleId', 'jobId'],
  // Consumers
  ['group', 'groupId'],
  ["from: 'earliest'", 'fromBeginning', 'auto.offset.reset'],
  ['isolation', 'readUncommitted', 'isolation.level'],
  ['autoCommit', 'enable.auto.commit'],
  ['autoCommit.interval', 'autoCommitInterval'],
  ['fetch.minBytes', 'minBytes', 'fetch.min.bytes'],
  ['fetch.maxBytes', 'maxBytes', 'fetch.max.bytes'],
  [
    'fetch.maxBytesPerPartition',
    'maxBytesPerPartition',
    'max.partition.fetch.bytes',
    'fetch.message.max.bytes',
  ],
  ['fetch.maxWait', 'maxWaitTimeInMs', 'fetch.wait.max.ms', 'fetch.max.wait.ms'],
  ['maxWait', 'maxWaitTimeInMs', 'fetch.wait.max.ms', 'fetch.max.wait.ms'],
  ['topicRefresh', 'metadataMaxAge'],
  ['rack', 'rackId', 'client.rack'],
  ['protocol', 'group.protocol'],
  ['instanceId', 'group.instance.id'],
  ['assignors', 'partitionAssigners', 'partition.assignment.strategy'],
  ['rebalanceTimeout', 'max.poll.interval.ms'],
  ['onRebalance', 'rebalance_cb'],
  // Handlers and jobs
  ['handler', 'eachMessage', 'processor'],
  ['batch', 'eachBatch'],
  ['concurrency', 'partitionsConsumedConcurrently'],
  ['maxProcessingTime', 'lockDuration'],
  ['timeout', 'lockDuration'],
  ['retry.attempts', 'attempts', 'retries'],
  ['retry.backoff', 'backoff'],
  ['attempts', 'retries'],
  ['backoff.initial', 'initialRetryTime'],
  ['backoff.max', 'maxRetryTime'],
  ['backoff.factor', 'multiplier'],
  ['initial', 'delay'],
  ['factor', 'multiplier'],
  // Administration
  ['partitions', 'numPartitions'],
  ['total', 'count', 'totalCount'],
  ['assignments', 'replicaAssignment'],
  ['configs', 'config', 'configEntries'],
  ['set', 'config', 'configEntries'],
  ['topic', 'name'],
  ['validateOnly', 'dryRun'],
  ['dryRun', 'validateOnly'],
  ['pattern', 'resourcePatternType', 'resourcePatternTypeFilter'],
  ['permission', 'permissionType'],
  // Stream processing
  ['id', 'application.id'],
  ['stateDirectory', 'state.dir'],
  ['standbys', 'num.standby.replicas'],
];

/** Advice for the options that belong to another function, or that have no single equivalent. */
const ADVICE: readonly (readonly [advice: string, ...names: string[]])[] = [
  ['`delay` and `deliverAt` are fields of the record, beside `value`.', 'delay', 'deliverAt', 'runAt'],
  ['`scheduleId` is a field of the record, beside `value`.', 'scheduleId', 'jobId'],
  ["Pass `concurrency` to the consumer's run().", 'concurrency', 'partitionsConsumedConcurrently'],
  ["Pass `retry` to the consumer's run().", 'retry', 'attempts', 'backoff'],
  ['Pass `autoCommit` to consumer().', 'autoCommit', 'autoCommitInterval'],
  ['Pass `acks` and `compression` to producer().', 'acks', 'compression'],
  ['Pass `brokers` to connect().', 'bootstrap.servers', 'metadata.broker.list', 'connection'],
  ['Pass `group` to consumer().', 'groupId'],
  [
    'Pass `autoCreateTopics` to producer(). A consumer creates no topics.',
    'allowAutoTopicCreation',
    'allow.auto.create.topics',
  ],
  ['Pass the records to sendMany(topic, records).', 'messages'],
  ['Move its fields into the options themselves.', 'kafkaJS'],
  [
    'Pass `tls: true` for SSL and SASL_SSL, and `sasl` for SASL_SSL and SASL_PLAINTEXT, to connect().',
    'security.protocol',
  ],
  ['Await send() for the result of a record.', 'dr_cb', 'dr_msg_cb'],
  ['Remove it. The client always does that.', 'api.version.request', 'socket.keepalive.enable'],
  [
    "Remove it. A job stays in its topic until the topic's retention deletes it.",
    'removeOnComplete',
    'removeOnFail',
  ],
  ["Pass `delay` in each record, and `retry` to the consumer's run().", 'defaultJobOptions'],
  ['There is no rate limit. `concurrency` of run() limits one worker.', 'limiter'],
];

/** Returns a sentence that says what to write instead of the unknown option `name`, or undefined. */
export function suggestOption(name: string, known: readonly string[]): string | undefined {
  const normalized = normalize(name);
  const isSameName = (other: string): boolean => normalize(other) === normalized;
  const equivalent =
    known.find(isSameName) ??
    EQUIVALENTS.find(([ours, ...theirs]) => known.includes(firstWord(ours)) && theirs.some(isSameName))?.[0];
  if (equivalent !== undefined) return `Use \`${equivalent}\`.`;
  const advice = ADVICE.find(([, ...names]) => names.some(isSameName))?.[0];
  if (advice !== undefined) return advice;
  const closest = closestName(name, known);
  return closest === undefined ? undefined : `Did you mean \`${closest}\`?`;
}

function normalize(name: string): string {
  return name
    .replace(/(?:[._]ms|Ms)$/, '')
    .replaceAll(/[._-]/g, '')
    .toLowerCase();
}

function firstWord(option: string): string {
  return option.replace(/\W.*/, '');
}
