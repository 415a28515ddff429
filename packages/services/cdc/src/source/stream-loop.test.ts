import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StreamLoop } from './stream-loop.ts';

const TRANSACTION_TIMEOUT_MS = 60_000;
const ROUND_TRIP_MS = 500;

test('ends a Kafka transaction before its timeout when each record needs a slow round trip', async () => {
  const stopping = new AbortController();
  const records: object[] = [];
  let nowMs = 0;
  const send = (batch: readonly object[]): void => void (nowMs += batch.length * ROUND_TRIP_MS);
  const context = {
    clock: { now: () => nowMs, monotonic: () => nowMs },
    signal: stopping.signal,
    config: { configs: { 'heartbeat.interval.ms': 0 } },
    events: { records, setTime() {}, drain: () => records.splice(0) },
    position: { isInTransaction: true },
    sendsSingly: () => true,
    async commit(sendMore: (tx: object) => Promise<void>) {
      send(records.splice(0));
      await sendMore({ send });
      stopping.abort();
    },
  };
  const options = {
    stream: { takenBytes: 0, hasMessages: true, wait() {}, take: () => ({ kind: 'insert' }) },
    boundaries: { observe() {} },
    processor: { changes: 0, apply: (change: object) => void records.push(change) },
  };
  await new StreamLoop(context as never, options as never).run();
  assert(nowMs > 0 && nowMs < TRANSACTION_TIMEOUT_MS, `the transaction took ${nowMs} ms`);
});
