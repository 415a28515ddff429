import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DecodeError } from '@moldau/protocol';
import fc from 'fast-check';
import { TRANSACTION_STATUSES, type TransactionMetadata } from './transaction-metadata.ts';
import { readTransactionRecord, transactionRecord, transactionTombstone } from './transaction-records.ts';

const anyTransaction: fc.Arbitrary<TransactionMetadata> = fc
  .record(
    {
      transactionalId: fc.string({ minLength: 1 }),
      producerId: fc.nat(),
      previousProducerId: fc.integer({ min: -1 }),
      nextProducerId: fc.integer({ min: -1 }),
      producerEpoch: fc.integer({ min: 0, max: 32_767 }),
      lastProducerEpoch: fc.constant(-1),
      timeoutMs: fc.nat(),
      status: fc.constantFrom(...TRANSACTION_STATUSES),
      partitions: fc
        .array(fc.tuple(fc.string({ minLength: 1 }), fc.uniqueArray(fc.nat({ max: 50 }), { minLength: 1 })))
        .map((topics) => new Map(topics.map(([topic, numbers]) => [topic, new Set(numbers)]))),
      startMs: fc.integer({ min: -1 }),
      lastUpdateMs: fc.nat(),
      clientTransactionVersion: fc.constantFrom(0, 1, 2),
      deadlineMs: fc.constant(undefined),
    },
    { noNullPrototype: true },
  )
  .map((transaction) =>
    transaction.status === 'Empty' ? { ...transaction, partitions: new Map() } : transaction,
  );

void test('all persisted fields round-trip through a record', () => {
  fc.assert(
    fc.property(anyTransaction, (transaction) => {
      const read = readTransactionRecord(transactionRecord(transaction, 2));
      assert.deepEqual(read, {
        kind: 'transaction',
        transactionalId: transaction.transactionalId,
        transaction,
      });
    }),
  );
});

void test('with transaction.version 0, writes the pre-KIP-890 format without the newer fields', () => {
  fc.assert(
    fc.property(anyTransaction, (transaction) => {
      const record = transactionRecord(transaction, 0);
      assert.deepEqual([...(record.value ?? [])].slice(0, 2), [0, 0]);
      const read = readTransactionRecord(record);
      assert.deepEqual(read.kind === 'transaction' && read.transaction, {
        ...transaction,
        previousProducerId: -1,
        nextProducerId: -1,
        clientTransactionVersion: 0,
      });
    }),
  );
});

void test('produces the same bytes as Kafka', () => {
  // Expected bytes come from Kafka 4.3.1, which omits tagged fields that have their default value.
  const transaction: TransactionMetadata = {
    transactionalId: 'x',
    producerId: 5,
    previousProducerId: 5,
    nextProducerId: -1,
    producerEpoch: 3,
    lastProducerEpoch: -1,
    timeoutMs: 60_000,
    status: 'Ongoing',
    partitions: new Map([['orders', new Set([1, 2])]]),
    startMs: 7,
    lastUpdateMs: 9,
    clientTransactionVersion: 2,
    deadlineMs: undefined,
  };
  const { key, value } = transactionRecord(transaction, 2);
  assert.equal(Buffer.from(key).toString('hex'), '0000000178');
  assert.equal(
    Buffer.from(value ?? []).toString('hex'),
    '0001' + // version
      '0000000000000005' + // producer id
      '0003' + // epoch
      '0000ea60' + // timeout
      '01' + // Ongoing
      '02' + // one topic
      '07' +
      Buffer.from('orders').toString('hex') +
      '03' +
      '00000001' +
      '00000002' +
      '00' +
      '0000000000000009' + // last update
      '0000000000000007' + // start time
      '02' + // two tagged fields
      '00' +
      '08' +
      '0000000000000005' + // previous producer id
      '02' +
      '02' +
      '0002', // client transaction version
  );
});

void test('decodes tombstones and reports unknown key versions as "other"', () => {
  assert.deepEqual(readTransactionRecord(transactionTombstone('x')), {
    kind: 'transaction',
    transactionalId: 'x',
    transaction: undefined,
  });
  assert.deepEqual(readTransactionRecord({ key: Uint8Array.of(0, 9, 1), value: null }), {
    kind: 'other',
    version: 9,
  });
});

void test('decoding corrupt bytes throws nothing but DecodeError', () => {
  fc.assert(
    fc.property(
      anyTransaction,
      fc.array(fc.tuple(fc.nat(), fc.nat({ max: 255 }))),
      fc.nat(),
      (transaction, flips, truncation) => {
        const { key, value } = transactionRecord(transaction, 2);
        const bytes = Uint8Array.from(value ?? []).subarray(
          0,
          truncation % 2 === 0 ? undefined : truncation % 40,
        );
        for (const [at, byte] of flips) if (bytes.length > 0) bytes[at % bytes.length] = byte;
        try {
          readTransactionRecord({ key, value: bytes });
        } catch (error) {
          assert(error instanceof DecodeError, String(error));
        }
      },
    ),
    { numRuns: 500 },
  );
});
