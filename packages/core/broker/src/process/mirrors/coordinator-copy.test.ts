import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { MAX_INT32 } from '@moldau/protocol';
import { MirrorError } from '@moldau/protocol/mirror';
import { buildBatch } from '@moldau/protocol/records';
import {
  GROUP_METADATA_TOPIC,
  SHARE_STATE_TOPIC,
  TRANSACTION_STATE_TOPIC,
} from '../../config/internal-topics.ts';
import { emptyGroup } from '../../coordinator/group/classic/classic-group.ts';
import { groupMetadataRecord, offsetRecord, readGroupRecord } from '../../coordinator/group/group-records.ts';
import { newShareGroup, SHARE_GROUP_SERDE } from '../../coordinator/group/share/share-group.ts';
import type { CoordinatorRecord } from '../../coordinator/runtime/coordinator-log.ts';
import { readShareRecord, updateRecord } from '../../coordinator/share/share-records.ts';
import {
  readTransactionRecord,
  transactionRecord,
} from '../../coordinator/transaction/transaction-records.ts';
import { emptyImage } from '../../metadata-image/apply-change.ts';
import { CoordinatorCopy, fromStoredRecord } from './coordinator-copy.ts';

for (const [problem, name, leaderEpochs, message] of [
  ['is not an internal topic', 'orders', [0, 0], /is unknown/],
  ['has lost a partition', GROUP_METADATA_TOPIC, [0], /has lost partitions/],
  ['has the highest leader epoch', GROUP_METADATA_TOPIC, [0, MAX_INT32], /invalid leader epoch 2147483647/],
  ['has a negative leader epoch', GROUP_METADATA_TOPIC, [0, -5], /invalid leader epoch -5/],
] as const)
  test(`rejects a coordinator's topic that ${problem}`, () => {
    const copy = new CoordinatorCopy(() => emptyImage());
    copy.add(name, 1, buildBatch({ records: [{ timestamp: 0, key: Buffer.of(1), value: Buffer.of(1) }] }));
    assert.throws(() => copy.finish(name, leaderEpochs), { name: 'MirrorError', message });
  });

const TOPIC_ID = 'AAAAAAAAAAAAAAAAAAAAAQ';
const OFFSET = offsetRecord('reader', 'orders', 0, {
  offset: 5,
  leaderEpoch: 1,
  metadata: '',
  commitTimestampMs: 1,
  expireTimestampMs: -1,
  topicId: TOPIC_ID,
});
const TRANSACTION = transactionRecord(
  {
    transactionalId: 'payments',
    producerId: 1,
    previousProducerId: -1,
    nextProducerId: -1,
    producerEpoch: 0,
    lastProducerEpoch: -1,
    timeoutMs: 1000,
    status: 'Ongoing',
    partitions: new Map([['orders', new Set([0])]]),
    startMs: 1,
    lastUpdateMs: 1,
    clientTransactionVersion: 2,
    deadlineMs: undefined,
  },
  2,
);
const SHARE_UPDATE = updateRecord(
  { groupId: 'workers', topicId: TOPIC_ID, partition: 0 },
  {
    snapshotEpoch: 0,
    leaderEpoch: 0,
    startOffset: 1,
    deliveryCompleteCount: 0,
    batches: [{ firstOffset: 1, lastOffset: 2, deliveryState: 0, deliveryCount: 1 }],
  },
);
const GROUP_RECORDS = [
  OFFSET,
  groupMetadataRecord(emptyGroup('reader', 1)),
  ...SHARE_GROUP_SERDE.diff('workers', undefined, { ...newShareGroup('workers'), groupEpoch: 1 }),
];

const toBatch = (records: readonly CoordinatorRecord[], options = {}): Uint8Array =>
  buildBatch({ records: records.map((record) => ({ timestamp: 0, ...record })), ...options });

function copyBatch(topic: string, batch: Uint8Array): CoordinatorRecord[] {
  const copy = new CoordinatorCopy(() => emptyImage());
  copy.add(topic, 0, batch);
  return copy.finish(topic, [0]).records.map(fromStoredRecord);
}

for (const [topic, records, read] of [
  [GROUP_METADATA_TOPIC, GROUP_RECORDS, readGroupRecord],
  [TRANSACTION_STATE_TOPIC, [TRANSACTION], readTransactionRecord],
  [SHARE_STATE_TOPIC, [SHARE_UPDATE], readShareRecord],
] as const)
  test(`either names the partition of a damaged batch of ${topic}, or copies readable records`, () => {
    const valid = toBatch(records);
    assert.equal(copyBatch(topic, valid).length, records.length);
    // The reader of the source has checked the length of a batch, which is in its first 12 bytes.
    const damage = fc.tuple(fc.integer({ min: 12, max: valid.length - 1 }), fc.nat(255));
    const property = fc.property(fc.array(damage, { minLength: 1, maxLength: 4 }), (damages) => {
      const batch = Uint8Array.from(valid);
      for (const [at, byte] of damages) batch[at] = byte;
      try {
        for (const record of copyBatch(topic, batch)) read(record);
      } catch (error) {
        if (!(error instanceof MirrorError)) throw error;
        assert.match(error.message, new RegExp(`partition ${topic}-0 has an invalid record`));
      }
    });
    fc.assert(property, { numRuns: 500 });
  });

for (const [topic, record, producerId] of [
  [GROUP_METADATA_TOPIC, OFFSET, -1],
  [TRANSACTION_STATE_TOPIC, TRANSACTION, 7],
] as const)
  test(`rejects a transaction of the producer ${producerId} in ${topic}`, () => {
    const batch = toBatch([record], { transactional: true, producerId, producerEpoch: 0 });
    assert.throws(() => copyBatch(topic, batch), /unexpected transaction/);
  });
