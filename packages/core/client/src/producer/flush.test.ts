import assert from 'node:assert/strict';
import { test } from 'node:test';

import { clientError } from '../errors/kafka-error.ts';
import { awaitFlush } from './flush.ts';
import { ProducerBatch } from './batch/producer-batch.ts';
import type { WaitingRecord } from './record-accumulator.ts';

function batch(): ProducerBatch {
  return new ProducerBatch('t', 0, new Uint8Array(100), 0, 1000);
}

/** A stub of a queued record. */
function waiting(finished = false): WaitingRecord {
  return { finished, watchers: [] } as unknown as WaitingRecord;
}

/** A sender stub with the given batches that counts pending flushes. */
class StubSender {
  flushing = 0;
  readonly batches: ProducerBatch[];

  constructor(...batches: ProducerBatch[]) {
    this.batches = batches;
  }

  beginFlush(): void {
    this.flushing++;
  }

  endFlush(): void {
    this.flushing--;
  }

  *pending(): Generator<ProducerBatch> {
    yield* this.batches;
  }
}

test('waits for batches and queued records, but not for completed ones', async () => {
  const [first, settled] = [batch(), batch()];
  settled.acknowledge(0, -1);
  const sender = new StubSender(first, settled);
  const entry = waiting();
  const log: string[] = [];
  const done = awaitFlush(sender, [entry, waiting(true)]).then(() => log.push('done'));
  first.acknowledge(1, -1);
  await Promise.resolve();
  assert.deepEqual([log, sender.flushing], [[], 1]);
  for (const watcher of entry.watchers) watcher(undefined);
  await done;
  assert.deepEqual([log, sender.flushing], [['done'], 0]);
});

test('throws the first failure after all records complete', async () => {
  const [failing, other] = [batch(), batch()];
  const sender = new StubSender(failing, other);
  const done = awaitFlush(sender, []);
  failing.fail(clientError('TIMED_OUT', 'the first'));
  assert.equal(sender.flushing, 1);
  other.fail(clientError('TIMED_OUT', 'the second'));
  await assert.rejects(done, /the first/);
  assert.equal(sender.flushing, 0);
});
