// Generates load with Moldau's client and reports each result. Mirrors java/ClusterLoad.java.
//
//   moldau-load.ts BOOTSTRAP NAME PARTITIONS RATE    a line on stdin stops the writers; EOF stops the reader
import { createInterface } from 'node:readline';
import { connect, type Transaction } from '@moldau/client';
import { SeededRandom } from '@moldau/runtime/simulated';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';
import { clientSecurity } from './client-security.ts';

const MAX_IN_FLIGHT = 2000;
const MAX_TRANSACTION = 20;
const ABORT_PERCENT = 15;
const LARGE_EVERY = 101;
const [SMALL, LARGE] = [new Uint8Array(200), new Uint8Array(200_000)];
const COMMIT_EVERY_MS = 500;
const BURST_MS = 10;

const [bootstrap = '', name = '', ...numbers] = process.argv.slice(2);
const [partitions = 1, rate = 1] = numbers.map(Number);
const writing = new AbortController();
const reading = new AbortController();
const kafka = connect({
  brokers: bootstrap.split(','),
  clientId: name,
  requestTimeout: 2000,
  connectTimeout: 1000,
  ...clientSecurity(),
});

function report(kind: string, ...words: readonly unknown[]): void {
  process.stdout.write(`${[kind, Date.now(), ...words].join(' ').replaceAll('\n', ' ')}\n`);
}

function createRecord(writer: string, number: number) {
  const value = number % LARGE_EVERY === 0 ? LARGE : SMALL;
  return { partition: number % partitions, key: `${writer}/${number}`, value };
}

async function write(): Promise<void> {
  const producer = kafka.producer({ deliveryTimeout: 120_000 });
  const writer = `${name}.0`;
  const begin = performance.now();
  let inFlight = 0;
  for (let number = 0; !writing.signal.aborted; await stimulusDelay(Math.max(BURST_MS, 1000 / rate))) {
    const due = ((performance.now() - begin) / 1000) * rate;
    for (; number < due && inFlight < MAX_IN_FLIGHT; number++) {
      const record = createRecord(writer, number);
      inFlight += 1;
      producer
        .send('plain', record)
        .then(
          ({ partition, offset }) => report('A', `plain-${partition}`, offset, record.key),
          (error: unknown) => report('F', record.key, error),
        )
        .finally(() => (inFlight -= 1));
    }
  }
  // Sends that are still pending at the timeout fail and are reported as F lines.
  await producer.close({ timeout: 60_000 }).catch((error: unknown) => report('E', writer, error));
}

class Abort extends Error {}

async function writeInTransactions(): Promise<void> {
  const random = new SeededRandom(name.length);
  const writer = `tx-${name}`;
  const open = () => kafka.producer({ transactionalId: writer, transactionTimeout: 30_000 });
  let producer = open();
  const begin = performance.now();
  for (let first = 0, next = 0; !writing.signal.aborted; first = next) {
    next = first + 1 + random.integer(MAX_TRANSACTION);
    await stimulusDelay(Math.max(0, begin + (next / rate) * 1000 - performance.now()));
    const abort = random.integer(100) < ABORT_PERCENT;
    let complete = false;
    const body = async (tx: Transaction): Promise<void> => {
      const sends = [];
      for (let number = first; number < next; number++) {
        const record = createRecord(writer, number);
        const stored = tx.send('moved', record);
        sends.push(stored.then((at) => report('A', `moved-${at.partition}`, at.offset, record.key)));
      }
      await Promise.all(sends);
      if (abort) throw new Abort();
      complete = true;
    };
    try {
      await producer.transaction(body, { retries: 0 });
      report('T', writer, first, next - 1);
    } catch (error) {
      if (!(error instanceof Abort)) report('E', writer, error);
      // If the body completed, the commit failed and its outcome is unknown.
      if (complete) report('U', writer, first, next - 1, error);
      else report('X', writer, first, next - 1);
      if ((error as { fatal?: boolean }).fatal !== true) continue;
      await producer.close();
      producer = open();
    }
  }
  await producer.close({ timeout: 60_000 });
}

async function read(): Promise<void> {
  const topics = ['plain', 'moved'];
  const consumer = kafka.consumer({ topics, group: name, from: 'earliest', autoCommit: false });
  const done = new Map<string, { topic: string; partition: number; offset: number }>();
  const commit = async (): Promise<void> => {
    const offsets = [...done.values()];
    if (offsets.length === 0) return;
    try {
      await consumer.commit(offsets);
      for (const { topic, partition, offset } of offsets) {
        report('C', name, `${topic}-${partition}`, offset);
        if (done.get(`${topic}-${partition}`)?.offset === offset) done.delete(`${topic}-${partition}`);
      }
    } catch (error) {
      report('E', name, error);
      // The partitions may have been revoked and reassigned at an earlier offset, so the tracked offsets are
      // stale.
      done.clear();
    }
  };
  let committed = performance.now();
  const { signal } = reading;
  while (!signal.aborted) {
    try {
      for await (const { topic, partition, offset, key } of consumer.records({ signal })) {
        const topicPartition = `${topic}-${partition}`;
        report('R', name, topicPartition, offset, Buffer.from(key ?? '').toString());
        done.set(topicPartition, { topic, partition, offset: offset + 1 });
        if (performance.now() - committed < COMMIT_EVERY_MS) continue;
        await commit();
        committed = performance.now();
      }
    } catch (error) {
      if (!signal.aborted) report('E', name, error);
    }
  }
  await consumer.close();
}

const writers = Promise.all([write(), writeInTransactions()]);
const reader = read();
const input = createInterface({ input: process.stdin });
const ended = new Promise<void>((resolve) => input.once('close', resolve));
await Promise.race([new Promise((resolve) => input.once('line', resolve)), ended]);
writing.abort();
await writers;
process.stdout.write('WRITTEN\n');
await ended;
reading.abort();
await reader;
await kafka.close();
