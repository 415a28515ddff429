// Measures how long a switch pauses writes: the longest time without an acknowledgement, for a producer with
// default options that sends 10 MB/s and knows only the first primary.
//
// Invariant: a result counts only if the log has as many records as the producer has sent.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@moldau/client';
import { type Cells, log, number, table } from '../report.ts';
import { range } from '../scale/populate.ts';
import { runMirrorCommand, startTarget } from './sites.ts';

const TOPIC = 'events';
const PARTITIONS = 12;
const RECORD_BYTES = 1000;
const RECORDS_PER_MS = 10;
const SWITCHES = 4;
const STEADY_MS = 5000;
const TARGET_PAUSE_MS = 5000;

/** Returns the blocks of the report. */
export async function measureSwitch(directory: string, scale: number): Promise<string[]> {
  await using cleanup = new AsyncDisposableStack();
  const first = await startTarget(cleanup, join(directory, 'first'));
  const second = await startTarget(cleanup, join(directory, 'second'));
  const kafka = cleanup.use(connect({ brokers: [first.address] }));
  await kafka.admin.topics.create({ topic: TOPIC, partitions: PARTITIONS });
  // A switch also moves the state of groups and transactions.
  await kafka.admin.groups.alterOffsets('reader', [{ topic: TOPIC, partition: 0, offset: 0 }]);
  await kafka.admin.topics.create('payments');
  await kafka
    .producer({ transactionalId: 'payments' })
    .transaction((each) => each.send('payments', { value: '1' }));
  await runMirrorCommand(second, 'create', '--standby', '--from', first.address);

  const producer = kafka.producer();
  const value = randomBytes(RECORD_BYTES);
  const stopping = new AbortController();
  let sent = 0;
  let acknowledged = 0;
  let lastAcknowledgedMs = performance.now();
  let pauseMs = 0;
  const onAcknowledged = (): void => {
    acknowledged++;
    pauseMs = Math.max(pauseMs, performance.now() - lastAcknowledgedMs);
    lastAcknowledgedMs = performance.now();
  };
  const produce = async (): Promise<void> => {
    for (const startMs = performance.now(); !stopping.signal.aborted; await sleep(5)) {
      const due = (performance.now() - startMs) * RECORDS_PER_MS;
      // A failed send shows in the final count.
      for (; sent < due; sent++) producer.send(TOPIC, { value }).then(onAcknowledged, () => {});
    }
  };
  cleanup.defer(() => stopping.abort());
  void produce();
  await sleep(STEADY_MS * scale);
  const rows: Cells[] = [];
  for (const index of range(SWITCHES)) {
    pauseMs = 0;
    const startMs = performance.now();
    const before = acknowledged;
    await runMirrorCommand(index % 2 === 0 ? second : first, 'switch');
    const commandMs = performance.now() - startMs;
    await sleep(STEADY_MS * scale);
    await producer.flush();
    const rate = ((acknowledged - before) * RECORD_BYTES) / 1000 / (performance.now() - startMs);
    const verdict = pauseMs < TARGET_PAUSE_MS ? 'met' : '**missed**';
    rows.push([index + 1, number(rate, 1), number(commandMs, 0), number(pauseMs, 0), verdict]);
    log(`switch: ${rows.at(-1)!.join(' | ')}`);
  }
  stopping.abort();
  await producer.flush();
  const ends = await kafka.admin.offsets.list(
    range(PARTITIONS).map((partition) => ({ topic: TOPIC, partition, at: 'latest' as const })),
  );
  assert.equal(
    ends.orThrow().reduce((sum, { offset }) => sum + offset, 0),
    sent,
  );
  return [
    table(['Switch', 'MB/s', 'Command (ms)', 'Write pause (ms)', `Pause < ${TARGET_PAUSE_MS} ms`], rows),
  ];
}
