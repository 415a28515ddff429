// A normal producer and group consumer that run during the attacks, and must not be affected. The process
// reports errors and lost records when the parent asks.
import { connect } from '@moldau/client';
import { poll } from '@moldau/runtime/test-support';

/**
 * `poll` returns the current counts. `check` also stops the producer and verifies every acknowledged record.
 */
export type Request = 'poll' | 'check';

export interface Report {
  readonly acknowledged: number;
  /** Acknowledged records that the group has not read. Must be 0 after `check`. */
  readonly unread: number;
  /** Acknowledged records that are not stored. */
  readonly lost: number;
  /** The first error that the application saw since the previous report. */
  readonly firstError: string | undefined;
}

const TOPIC = 'normal';
const GROUP = 'normal';
/** The producer sends RECORDS_PER_INTERVAL records of 1 KB at this interval. */
const INTERVAL_MS = 200;
const RECORDS_PER_INTERVAL = 10;
const VALUE_BYTES = 1000;
/** The longest time in which no acknowledged record is read. */
const TIMEOUT_MS = 120_000;

const kafka = connect({ brokers: [`127.0.0.1:${process.argv[2]}`] });
const producer = kafka.producer();
const acknowledged = new Set<number>();
/** Acknowledged records that the group has not read yet. */
const unread = new Set<number>();
/** Records that were read before the producer received their acknowledgement. */
const early = new Set<number>();
let next = 0;
let firstError: string | undefined;

function nextRecord(): { value: Buffer; number: number } {
  const value = Buffer.alloc(VALUE_BYTES, 'n');
  value.writeUInt32BE(next);
  return { value, number: next++ };
}

function recordError(what: string): (error: unknown) => void {
  return (error) => {
    firstError ??= `${what}: ${error instanceof Error ? error.message : String(error)}`;
  };
}

async function produce(): Promise<void> {
  const { value, number } = nextRecord();
  await producer.send(TOPIC, { value });
  acknowledged.add(number);
  if (!early.delete(number)) unread.add(number);
}

async function consume(): Promise<void> {
  for await (const { value } of kafka.consumer({ group: GROUP, topics: [TOPIC], from: 'earliest' })) {
    const number = Buffer.from(value ?? []).readUInt32BE(0);
    if (!unread.delete(number)) early.add(number);
  }
}

/**
 * Reads the topic from the start with a new consumer, and returns the number of acknowledged records that are
 * missing.
 */
async function countMissing(): Promise<number> {
  const remaining = new Set(acknowledged);
  const consumer = kafka.consumer({ assign: [{ topic: TOPIC, partition: 0 }], from: 'earliest' });
  const stalled = new AbortController();
  const { signal } = stalled;
  using deadline = setTimeout(() => stalled.abort(), TIMEOUT_MS);
  try {
    for await (const { value } of consumer.records({ signal })) {
      if (remaining.delete(Buffer.from(value ?? []).readUInt32BE(0))) deadline.refresh();
      if (remaining.size === 0) return 0;
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    await consumer.close();
  }
  return remaining.size;
}

async function waitForGroup(): Promise<void> {
  await poll(() => unread.size === 0, { timeoutMs: TIMEOUT_MS, intervalMs: 50, progress: () => unread.size });
}

await produce();
consume().catch(recordError('consumer'));
const timer = setInterval(() => {
  for (let times = 0; times < RECORDS_PER_INTERVAL; times++) produce().catch(recordError('producer'));
}, INTERVAL_MS);
process.send?.('ready');

async function respond(request: Request): Promise<void> {
  let lost = 0;
  if (request === 'check') {
    clearInterval(timer);
    await producer.flush().catch(recordError('producer'));
    await waitForGroup();
    lost = await countMissing().catch((error: unknown) => {
      recordError('reading again')(error);
      return 0;
    });
  }
  const report: Report = { acknowledged: acknowledged.size, unread: unread.size, lost, firstError };
  firstError = undefined;
  process.send?.(report);
}

process.on('message', (request: Request) => void respond(request));
process.on('disconnect', () => process.exit(0));
