// Steps for transactions on a partition: batch verification, markers from the coordinator and from
// WriteTxnMarkers, and what read_committed consumers see.
import type { StructValue } from '@moldau/protocol/test-support';
import { buildBatch } from '@moldau/protocol/records';
import type { RunState, Step } from '../step.ts';
import { fetch, FETCH_BY_NAME, NOW, producerIdentity, saveProducer, stepsNamed } from './requests.ts';

/**
 * Produce 11 is the last version in which the client adds partitions to the transaction. From 12, the broker
 * does.
 */
const VERIFYING_VERSION = 11;
const IMPLICIT_ADD_VERSION = 12;
const BEFORE_ABORTABLE = 10;
const READ_COMMITTED = 1;

const step = stepsNamed('transactions in partitions');
const topicName = (m: RunState): string => `oracle-transactions-${m.run}`;
const transactionalIdFor = (m: RunState, producer: ProducerName): string => `oracle-${producer}-${m.run}`;

const PLAIN = { transactional: false, transactionalId: null };

/** An idempotent producer that is unknown to the coordinator. The manual markers use its ID. */
const initManualProducer = step(
  'a producer id',
  'InitProducerId',
  () => ({ transactionalId: null, transactionTimeoutMs: 60_000 }),
  { save: saveProducer('manual'), version: 5 },
);

export const transactionsInPartitions: readonly Step[] = [
  step(
    'create',
    'CreateTopics',
    (m) => ({
      timeoutMs: 5000,
      topics: [{ name: topicName(m), numPartitions: 2, replicationFactor: 1, assignments: [], configs: [] }],
    }),
    { version: 7, propagates: true },
  ),
  find('one'),
  init('one'),
  init('two'),
  initManualProducer,

  // Transaction version 1: the client adds partitions and the broker verifies them.
  produce('not part of the transaction, version 10', 'one', 0, { version: BEFORE_ABORTABLE }),
  produce('not part of the transaction, version 11', 'one', 0),
  produce('no transactional id', 'one', 0, { transactionalId: null }),
  addPartition('one'),
  produce('the first of its transaction', 'one', 0),
  produce('the second', 'one', 1),
  produce('the second again', 'one', 1),
  produce('a sequence gap', 'one', 3),
  produce('non-transactional, while a transaction is open', 'one', 2, PLAIN),
  ...inspect('while one is open'),
  produce('a plain batch after it', 'manual', 0, PLAIN),
  end('one', false, 3),
  ...inspect('after the abort'),
  produce('not part of the next transaction', 'one', 2),
  addPartition('one'),
  produce('continues in the next transaction', 'one', 2),
  end('one', true, 3),
  ...inspect('after the commit'),

  // Transaction version 2: the broker adds partitions.
  produce('not from sequence 0, version 12', 'two', 5, { version: IMPLICIT_ADD_VERSION }),
  produce('the first, version 12', 'two', 0, { version: IMPLICIT_ADD_VERSION }),
  produce('the second, version 12', 'two', 1, { version: IMPLICIT_ADD_VERSION }),
  ...inspect('while a transaction of version 2 is open'),
  end('two', true, 5),
  produce('after its marker', 'two', 2, { version: IMPLICIT_ADD_VERSION, epoch: -1 }),
  produce('the next epoch, not from 0', 'two', 2, { version: IMPLICIT_ADD_VERSION }),
  produce('the next epoch', 'two', 0, { version: IMPLICIT_ADD_VERSION }),
  ...inspect('after a commit of version 2'),
  end('two', false, 5),
  ...inspect('after an abort of version 2'),

  // Manual markers.
  writeMarker('without a transaction', 'manual', { committed: true, epoch: 1 }),
  writeMarker('without a transaction, again', 'manual', { committed: false, epoch: 1 }),
  writeMarker('an older epoch', 'manual', { committed: true }),
  writeMarker('an older coordinator', 'manual', { committed: true, epoch: 1, coordinatorEpoch: 9 }),
  writeMarker('without a transaction, version 2, the same epoch', 'manual', {
    committed: true,
    transactionVersion: 2,
    epoch: 1,
  }),
  writeMarker('without a transaction, version 2, the next epoch', 'manual', {
    committed: true,
    transactionVersion: 2,
    epoch: 2,
  }),
  writeMarker('unknown partition', 'manual', { committed: true, epoch: 2, partition: 9 }),
  writeMarker('unknown topic', 'manual', { committed: true, epoch: 2, topic: 'oracle-none' }),
  produce('plain, of an epoch that a marker has fenced', 'manual', 1, { ...PLAIN, epoch: 1 }),
  produce('plain, the new epoch not from 0', 'manual', 1, { ...PLAIN, epoch: 2 }),
  ...inspect('after manual markers'),

  // DeleteRecords during an open transaction.
  addPartition('one'),
  produce('to be deleted', 'one', 3),
  produce('a plain batch after the one to be deleted', 'manual', 0, {
    ...PLAIN,
    epoch: 2,
  }),
  step(
    "delete the open transaction's records",
    'DeleteRecords',
    (m) => ({
      timeoutMs: 5000,
      topics: [{ name: topicName(m), partitions: [{ partitionIndex: 0, offset: -1 }] }],
    }),
    {
      save: (response, m) => {
        const topics = response['topics'] as { partitions: { lowWatermark: number }[] }[];
        m.logStart = topics[0]!.partitions[0]!.lowWatermark;
      },
    },
  ),
  ...inspect('after the deletion'),
  end('one', true, 3),
  ...inspect('after committing the deleted transaction'),
];

type ProducerName = 'one' | 'two' | 'manual';

function init(producer: ProducerName): Step {
  const fields = (m: RunState) => ({
    transactionalId: transactionalIdFor(m, producer),
    transactionTimeoutMs: 60_000,
  });
  return step(`init ${producer}`, 'InitProducerId', fields, { version: 5, save: saveProducer(producer) });
}

function find(producer: ProducerName): Step {
  const fields = (m: RunState) => ({ keyType: 1, coordinatorKeys: [transactionalIdFor(m, producer)] });
  return step(`coordinator of ${producer}`, 'FindCoordinator', fields, { compared: () => null });
}

interface ProduceOptions {
  readonly version?: number;
  readonly transactional?: boolean;
  readonly transactionalId?: string | null;
  /** Added to the producer's current epoch. */
  readonly epoch?: number;
}

function batch(
  m: RunState,
  producer: ProducerName,
  baseSequence: number,
  options: ProduceOptions,
): Uint8Array {
  const { producerId, producerEpoch } = producerIdentity(m, producer);
  return buildBatch({
    producerId,
    producerEpoch: producerEpoch + (options.epoch ?? 0),
    baseSequence,
    transactional: options.transactional ?? true,
    records: [{ timestamp: NOW, key: null, value: Buffer.from(`${producer} ${baseSequence}`) }],
  });
}

function produce(name: string, producer: ProducerName, sequence: number, options: ProduceOptions = {}): Step {
  const fields = (m: RunState) => ({
    acks: -1,
    timeoutMs: 5000,
    transactionalId:
      options.transactionalId === undefined ? transactionalIdFor(m, producer) : options.transactionalId,
    topicData: [
      { name: topicName(m), partitionData: [{ index: 0, records: batch(m, producer, sequence, options) }] },
    ],
  });
  return step(`produce: ${name}`, 'Produce', fields, { version: options.version ?? VERIFYING_VERSION });
}

function addPartition(producer: ProducerName): Step {
  const fields = (m: RunState) => ({
    v3AndBelowTransactionalId: transactionalIdFor(m, producer),
    v3AndBelowProducerId: producerIdentity(m, producer).producerId,
    v3AndBelowProducerEpoch: producerIdentity(m, producer).producerEpoch,
    v3AndBelowTopics: [{ name: topicName(m), partitions: [0] }],
  });
  return step(`add the partition for ${producer}`, 'AddPartitionsToTxn', fields, { version: 3 });
}

function end(producer: ProducerName, committed: boolean, version: number): Step {
  const fields = (m: RunState) => ({
    transactionalId: transactionalIdFor(m, producer),
    ...producerIdentity(m, producer),
    committed,
  });
  const keep = version >= 5 ? { save: saveProducer(producer) } : {};
  const outcome = committed ? 'commit' : 'abort';
  return step(`${outcome} of ${producer}, version ${version}`, 'EndTxn', fields, {
    version,
    propagates: true,
    ...keep,
  });
}

function inspect(after: string): Step[] {
  return [
    step(`fetch ${after}`, 'Fetch', fetchCommitted, { version: FETCH_BY_NAME }),
    step(`latest ${after}`, 'ListOffsets', (m) => ({
      replicaId: -1,
      isolationLevel: READ_COMMITTED,
      topics: [
        { name: topicName(m), partitions: [{ partitionIndex: 0, timestamp: -1, currentLeaderEpoch: -1 }] },
      ],
    })),
    step(
      `producers ${after}`,
      'DescribeProducers',
      (m) => ({
        topics: [{ name: topicName(m), partitionIndexes: [0] }],
      }),
      { compared: comparableProducers },
    ),
  ];
}

/** Sorts the producers by ID and drops the values that differ between servers. */
function comparableProducers(response: StructValue): unknown {
  const topics = response['topics'] as {
    partitions: { errorCode: number; activeProducers: Record<string, number>[] }[];
  }[];
  const [partition] = topics[0]!.partitions;
  const producers = [...partition!.activeProducers].sort((a, b) => a['producerId']! - b['producerId']!);
  return producers.map((producer) => ({
    producerEpoch: producer['producerEpoch'],
    lastSequence: producer['lastSequence'],
    currentTxnStartOffset: producer['currentTxnStartOffset'],
    hasCoordinator: producer['coordinatorEpoch']! >= 0,
    hasTimestamp: producer['lastTimestamp']! >= 0,
  }));
}

function fetchCommitted(m: RunState): Record<string, unknown> {
  return fetch('', { fetchOffset: m.logStart }, { isolationLevel: READ_COMMITTED }, topicName).fields(m);
}

interface Marker {
  readonly committed: boolean;
  readonly epoch?: number;
  readonly coordinatorEpoch?: number;
  readonly transactionVersion?: number;
  readonly topic?: string;
  readonly partition?: number;
}

function writeMarker(name: string, producer: ProducerName, marker: Marker): Step {
  const fields = (m: RunState) => ({
    markers: [
      {
        producerId: producerIdentity(m, producer).producerId,
        producerEpoch: producerIdentity(m, producer).producerEpoch + (marker.epoch ?? 0),
        transactionResult: marker.committed,
        coordinatorEpoch: marker.coordinatorEpoch ?? 10,
        transactionVersion: marker.transactionVersion ?? 1,
        topics: [{ name: marker.topic ?? topicName(m), partitionIndexes: [marker.partition ?? 0] }],
      },
    ],
  });
  return step(`marker: ${name}`, 'WriteTxnMarkers', fields);
}
