import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '@moldau/runtime/simulated';
import type { DecisionContext } from '../runtime/coordinator-runtime.ts';
import { UndoLog } from '../runtime/undo-log.ts';
import { DEFAULT_TRANSACTION_COORDINATOR_CONFIG as config } from './transaction-coordinator-config.ts';
import { addPartitions, initProducerId } from './transaction-decisions.ts';
import { type TransactionDecision, TransactionStateManager } from './transaction-state-manager.ts';

const TIMEOUT_MS = 60_000;
const PRODUCER = { transactionalId: 'x', producerId: 7, producerEpoch: 0 };

const at = (ms: number): DecisionContext => ({
  nowMs: ms,
  monotonicMs: ms,
  random: new SeededRandom(1),
  reply: 1,
});

/** Returns a shard in which PRODUCER was initialized at time 0. */
function setUp() {
  const state = new TransactionStateManager(
    { config, transactionVersion: () => 2, takeProducerId: () => 7 },
    new UndoLog(),
  );
  const execute = ({ parts = [], records, changes }: TransactionDecision): void => {
    for (const part of parts) execute(part);
    for (const record of records) state.apply(record);
    for (const change of changes) state.applyChange(change);
  };
  execute(state.onLoaded(at(0)));
  const request = { transactionalId: 'x', timeoutMs: TIMEOUT_MS, expected: undefined, twoPhaseCommit: false };
  execute(initProducerId(state, at(0), request));
  const add = (name: string, ms: number): void =>
    execute(addPartitions(state, at(ms), { ...PRODUCER, topics: [{ name, partitions: [0] }] }, 2));
  return { state, execute, add };
}

test('a transaction times out from its first partition on, whatever is added later', () => {
  const { state, execute, add } = setUp();
  add('orders', 1000);
  add('payments', 50_000);
  execute(state.expire(at(1000 + TIMEOUT_MS - 1)));
  assert.equal(state.transaction('x')?.status, 'Ongoing');
  execute(state.expire(at(1000 + TIMEOUT_MS)));
  assert.equal(state.transaction('x')?.status, 'PrepareAbort');
});

test('a forward jump of the clock expires no transactional id', () => {
  const { state } = setUp();
  const due = at(config.idExpirationMs);
  assert.equal(state.expire({ ...due, expiryLagMs: config.idExpirationMs }).records.length, 0);
  assert.equal(state.expire(due).records.length, 1);
});
