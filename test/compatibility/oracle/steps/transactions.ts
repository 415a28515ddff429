// Steps for the transaction coordinator: epoch assignment, fencing, rejections, and describing and listing
// transactions.
import type { StructValue } from '@moldau/protocol/test-support';
import type { RunState, Step } from '../step.ts';
import { producerIdentity, saveProducer, stepsNamed } from './requests.ts';

const ID_PREFIX = 'oracle-coordinated';

const transactionalIdFor = (m: RunState): string => `${ID_PREFIX}-${m.run}`;
const topicName = (m: RunState): string => `oracle-coordinated-${m.run}`;
const step = stepsNamed('transactions');

const offsets = (name: string, producer: string, version: number): Step =>
  step(
    name,
    'AddOffsetsToTxn',
    (m) => ({
      transactionalId: transactionalIdFor(m),
      ...producerIdentity(m, producer),
      groupId: `oracle-group-${m.run}`,
    }),
    { version },
  );

const describe = (when: string): Step =>
  step(`describe ${when}`, 'DescribeTransactions', (m) => ({ transactionalIds: [transactionalIdFor(m)] }), {
    // The start time differs, and the group's offsets partition depends on the partition count.
    compared: (response) =>
      (response['transactionStates'] as StructValue[]).map(
        ({ transactionStartTimeMs, topics, ...state }) => ({
          ...state,
          started: Math.sign(transactionStartTimeMs as number),
          topics: (topics as { topic: string; partitions: number[] }[])
            .map(({ topic, partitions }) =>
              topic.startsWith('__') ? topic : `${topic} ${partitions.toSorted((a, b) => a - b).join()}`,
            )
            .toSorted(),
        }),
      ),
  });

/** Ignores the transactional IDs of other runs. */
const list = (name: string, fields: Step['fields'], version = 2): Step =>
  step(`list ${name}`, 'ListTransactions', fields, {
    version,
    compared: (response) => ({
      ...response,
      transactionStates: (response['transactionStates'] as StructValue[])
        .filter(({ transactionalId }) => (transactionalId as string).startsWith(ID_PREFIX))
        .map(({ transactionState }) => transactionState)
        .slice(-1),
    }),
  });

const thisRunFilter = (m: RunState) => ({ transactionalIdPattern: transactionalIdFor(m) });

export const transactions: readonly Step[] = [
  step(
    'a topic',
    'CreateTopics',
    (m) => ({ topics: [{ name: topicName(m), numPartitions: 2, replicationFactor: 1 }], timeoutMs: 5000 }),
    { compared: () => null, propagates: true },
  ),
  step(
    'the coordinator',
    'FindCoordinator',
    (m) => ({ keyType: 1, coordinatorKeys: [transactionalIdFor(m), 'x'] }),
    { compared: () => null },
  ),
  describe('an unknown id'),
  step('describe nothing', 'DescribeTransactions', () => ({ transactionalIds: [''] })),
  init('a timeout that is too long', 'a', { transactionTimeoutMs: 900_001 }),
  init('a zero timeout', 'a', { transactionTimeoutMs: 0 }),
  init('an empty id', 'a', { transactionalId: '' }),
  init('a producer id without an epoch', 'a', { producerId: 5 }),
  init('a producer', 'a'),
  describe('before it begins'),
  end('commit without a transaction', 'a', true, 4),
  end('commit without a transaction, with epoch bump', 'a', true, 5),
  add('a partition', 'a', 3, [0]),
  add('an unknown partition', 'a', 3, [1, 9]),
  add('an unknown topic', 'a', 3, [0], () => 'oracle-nowhere'),
  offsets('offsets', 'a', 4),
  describe('during a transaction'),
  list('by state', (m) => ({ ...thisRunFilter(m), stateFilters: ['Ongoing'] })),
  list('by an unknown state', (m) => ({ ...thisRunFilter(m), stateFilters: ['Nonsense'] })),
  list('by duration', (m) => ({ ...thisRunFilter(m), durationFilter: 3_600_000 })),
  list('by an invalid pattern', () => ({ transactionalIdPattern: '[' })),
  end('commit', 'a', true, 4),
  end('commit again', 'a', true, 4),
  end('abort after commit', 'a', false, 4),
  describe('when it is committed'),
  init('another producer', 'b'),
  add('a partition from the fenced producer', 'a', 3, [0]),
  add('a partition from the fenced producer, older version', 'a', 1, [0]),
  offsets('offsets from the fenced producer', 'a', 3),
  offsets('offsets from the fenced producer, older version', 'a', 1),
  end('commit by the fenced producer', 'a', true, 3),
  end('commit by the fenced producer, older version', 'a', true, 1),
  reinit('the fenced producer reinitializes', 'a'),
  reinit('the current producer reinitializes', 'b'),
  add('partitions by a broker', 'b', 5, [0, 1]),
  end('abort, with epoch bump', 'b', false, 5),
  describe('when it is aborted'),
  add('once more', 'b', 5, [1]),
  init('a third producer, during a transaction', 'c'),
  init('a third producer', 'c'),
  end('commit by the second producer', 'b', true, 5),
  describe('at the end'),
];

function init(name: string, producer: string, fields: Record<string, unknown> = {}): Step {
  const all = (m: RunState) => ({
    transactionalId: transactionalIdFor(m),
    transactionTimeoutMs: 60_000,
    ...fields,
  });
  return step(name, 'InitProducerId', all, { version: 5, save: saveProducer(producer), propagates: true });
}

function reinit(name: string, producer: string): Step {
  const first = init(name, producer);
  return { ...first, fields: (m) => ({ ...first.fields(m), ...producerIdentity(m, producer) }) };
}

function add(
  name: string,
  producer: string,
  version: number,
  partitions: readonly number[],
  topic = topicName,
): Step {
  const fields = (m: RunState) => {
    const { producerId, producerEpoch } = producerIdentity(m, producer);
    const topics = [{ name: topic(m), partitions }];
    return version < 4
      ? {
          v3AndBelowTransactionalId: transactionalIdFor(m),
          v3AndBelowProducerId: producerId,
          v3AndBelowProducerEpoch: producerEpoch,
          v3AndBelowTopics: topics,
        }
      : {
          transactions: [
            { transactionalId: transactionalIdFor(m), producerId, producerEpoch, verifyOnly: false, topics },
          ],
        };
  };
  return step(name, 'AddPartitionsToTxn', fields, { version });
}

function end(name: string, producer: string, committed: boolean, version: number): Step {
  const fields = (m: RunState) => ({
    transactionalId: transactionalIdFor(m),
    ...producerIdentity(m, producer),
    committed,
  });
  const keep = version >= 5 ? { save: saveProducer(producer) } : {};
  return step(name, 'EndTxn', fields, { version, propagates: true, ...keep });
}
