import assert from 'node:assert/strict';
import { it } from 'node:test';
import { buildBatch, buildEndTransactionBatch, RECORD_BATCH_OVERHEAD } from '@moldau/protocol/records';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { readMarker } from '../batches.ts';
import { BatchCleaner, TransactionOutcomes } from './batch-cleaner.ts';
import { ScratchBuffer } from './batch-filter.ts';
import { KeyMap } from './key-map.ts';
import { Throttler } from './throttler.ts';

it('keeps a batch whose last record is unreadable, maps none of its keys, and reports it once', async () => {
  const bytes = buildBatch({ records: [{ key: Buffer.from('a') }, { key: Buffer.from('b') }] });
  bytes.fill(0xff, bytes.length - 4);
  const errors: Error[] = [];
  const cleaner = new BatchCleaner({
    throttler: new Throttler(new SimulatedClock(), () => Infinity),
    throwIfAborted: () => {},
    onUnreadable: (error) => errors.push(error),
  });
  const keys = new KeyMap(1000, 0.9);
  const outcomes = new TransactionOutcomes([]);
  await cleaner.mapKeys(bytes, 0, bytes.length, 0, keys, outcomes);
  const rules = {
    keys,
    mappedTo: 2,
    endOffset: 2,
    nowMs: 0,
    deleteRetentionMs: 0,
    lastOfProducer: () => undefined,
    scratch: new ScratchBuffer(),
  };
  const { filtered } = await cleaner.filter(bytes, 0, bytes.length, rules, outcomes);
  assert.deepEqual([filtered, keys.size, errors.length], ['keep', 0, 1]);
});

it('does not take an unreadable control record for a transaction marker', () => {
  const marker = {
    type: 'commit',
    coordinatorEpoch: 0,
    producerId: 1,
    producerEpoch: 0,
    timestamp: 0,
  } as const;
  const bytes = buildEndTransactionBatch(marker);
  assert.equal(readMarker(bytes, 0)?.committed, true);
  assert.equal(readMarker(bytes.fill(0xff, RECORD_BATCH_OVERHEAD), 0), undefined);
});
