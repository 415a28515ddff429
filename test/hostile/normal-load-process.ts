// The normal load's process, forked by normal-load.ts. It runs a producer and a group consumer with Moldau's
// client, and reports errors and lost records when the parent asks.
import { connect } from '@moldau/client';
import type { Request, Report } from './normal-load.ts';

const TOPIC = 'normal';
const GROUP = 'normal';
/** The producer sends RECORDS_PER_INTERVAL records of 1 KB at this interval. */
const EVERY_MS = 50;
const AT_A_TIME = 10;
const VALUE_BYTES = 1000;
/** Timeout for reading all acknowledged records. */
const PATIENCE_MS = 60_000;

const kafka = connect({ brokers: [`127.0.0.1:${process.argv[2]}`] });
const producer = kafka.producer();
const acknowledged = new Set<number>();
/** Acknowledged records that the group has not read yet. */
const unread = new Set<number>();
/** Records that were read before the producer received their acknowledgement. */
const early = new Set<number>();
let next = 0;
let trouble: string | undefined;

function numbered(): { value: Buffer; number: number } {
  const value = Buffer.alloc(VALUE_BYTES, 'n');
  value.writeUInt32BE(next);
  return { value, number: next++ };
}

function failed(what: string): (error: unknown) => void {
  return (error) => {
    trouble ??= `${what}: ${error instanceof Error ? error.message : String(error)}`;
  };
}

async function produce(): Promise<void> {
  const { value, number } = numbered();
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
async function missing(): Promise<number> {
  const left = new Set(acknowledged);
  const consumer = kafka.consumer({ assign: [{ topic: TOPIC, partition: 0 }], from: 'earliest' });
  const signal = AbortSignal.timeout(PATIENCE_MS);
  try {
    for await (const { value } of consumer.records({ signal })) {
      left.delete(Buffer.from(value ?? []).readUInt32BE(0));
      if (left.size === 0) return 0;
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    await consumer.close();
  }
  return left.size;
}

async function readByTheGroup(): Promise<void> {
  const end = performance.now() + PATIENCE_MS;
  while (unread.size > 0 && performance.now() < end) await new Promise((resolve) => setTimeout(resolve, 50));
}

await produce();
consume().catch(failed('consumer'));
const timer = setInterval(() => {
  for (let times = 0; times < AT_A_TIME; times++) produce().catch(failed('producer'));
}, EVERY_MS);
process.send?.('ready');

async function answer(request: Request): Promise<void> {
  let lost = 0;
  if (request === 'check') {
    clearInterval(timer);
    await producer.flush().catch(failed('producer'));
    await readByTheGroup();
    lost = await missing().catch((error: unknown) => {
      failed('reading again')(error);
      return 0;
    });
  }
  const report: Report = { acknowledged: acknowledged.size, unread: unread.size, lost, trouble };
  trouble = undefined;
  process.send?.(report);
}

process.on('message', (request: Request) => void answer(request));
process.on('disconnect', () => process.exit(0));
