// The steps that kill a broker while a producer is sending.
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual, styleText } from 'node:util';
import type { Kafka } from '@moldau/client';
import { drawBar } from './screen.ts';
import { readPartitions, textTopic, type Tour, waitUntil } from './tour.ts';

const payments = textTopic('payments');
/** The producer sends for this long before a kill, and again after a failover. */
const PHASE_MS = 1500;
/** For one lease after its start, a broker does not take over when another one's connection closes. */
const LEASE_MS = 6000;
const CHART_COLUMNS = 48;
const BROKERS = 3;

export async function showKill(tour: Tour): Promise<void> {
  const words = tour.words.kill;
  const { broker, kafka } = await tour.single();
  await kafka.admin.topics.create({ topic: payments, partitions: 1 });
  using load = new Load(kafka, { partitions: 1, intervalMs: 5 });
  await load.waitForConfirmations();
  await broker.kill();
  load.stop();
  // A retry must not repair a loss, so the producer ends with its broker.
  await kafka.close({ timeout: 0 }).catch(() => {});

  const confirmed = load.confirmed[0]!;
  const stored = (await readPartitions((await tour.single()).kafka, payments.name)).flat();
  const found = confirmed.filter((value) => stored.includes(value));
  const draw = ({ length }: readonly string[]): string =>
    `${drawBar(Math.floor((length / confirmed.length) * CHART_COLUMNS))} ${length}`;
  tour.screen.table([
    [words.confirmed, draw(confirmed)],
    ['kill -9', styleText('red', words.dead)],
    [words.found, draw(found)],
  ]);
  tour.screen.check(found.length > 0 && found.length === confirmed.length, words.check(confirmed.length));
}

export async function showFailover(tour: Tour): Promise<void> {
  const words = tour.words.failover;
  const database = await tour.database();
  if (database === undefined) {
    tour.screen.say(words.skipped);
    return tour.screen.table([['npm run tour -- --step 11 --postgres postgres://USER@HOST/DATABASE']]);
  }
  const brokers = await Promise.all(
    Array.from({ length: BROKERS }, (_, index) =>
      tour.startBroker(`cluster-${index}`, ['--http', 'off'], database),
    ),
  );
  const kafka = tour.connect(brokers);
  const listMembers = async () => (await kafka.admin.cluster.describe()).brokers;
  await waitUntil(async () => (await listMembers()).length === BROKERS);
  const members = (await listMembers()).toSorted((a, b) => a.id - b.id);
  await kafka.admin.topics.create({ topic: payments, partitions: BROKERS });
  const readLeaders = async (): Promise<number[]> =>
    (await kafka.admin.topics.describe(payments.name)).partitions.map(({ leader }) => leader);

  const received = members.map((): string[] => []);
  const arrivals = members.map((): number[] => []);
  await using consumer = kafka.consumer({
    assign: members.map((_, partition) => ({ topic: payments, partition, offset: 0 })),
  });
  const consume = async (): Promise<void> => {
    for await (const { partition, value } of consumer) {
      received[partition]!.push(value);
      arrivals[partition]!.push(performance.now());
    }
  };
  // If the consumer fails, the check below reports the missing records.
  consume().catch(() => {});

  using load = new Load(kafka, { partitions: BROKERS, intervalMs: 40 });
  await Promise.all([load.waitForConfirmations(), sleep(LEASE_MS)]);
  const before = await readLeaders();
  const victim = members[1]!;
  const killMs = performance.now();
  await brokers.find(({ address }) => address === `${victim.host}:${victim.port}`)!.kill();
  await load.waitForConfirmations();
  load.stop();
  await waitUntil(() => received.every(({ length }, partition) => length >= load.sent[partition]!.length));
  await waitUntil(async () => !(await readLeaders()).includes(victim.id));
  const after = await readLeaders();

  const [startMs, endMs] = [Math.min(...arrivals.flat()), Math.max(...arrivals.flat())];
  const toColumn = (ms: number): number =>
    Math.round(((ms - startMs) / (endMs - startMs)) * (CHART_COLUMNS - 1));
  const drawArrivals = (times: readonly number[]): string => {
    const columns = new Set(times.map(toColumn));
    return Array.from({ length: CHART_COLUMNS }, (_, at) => (columns.has(at) ? drawBar(1) : '·')).join('');
  };
  tour.screen.table([
    ['', words.broker, styleText('red', 'kill -9 ▼'.padStart(toColumn(killMs) + 1))],
    ...arrivals.map((times, partition) => [
      tour.words.partition(partition),
      [...new Set([before[partition], after[partition]])].join(' → '),
      drawArrivals(times),
    ]),
    ['', '', `0 s${`${((endMs - startMs) / 1000).toFixed(1)} s`.padStart(CHART_COLUMNS - 3)}`],
    ['', '', words.legend],
    ['', '', words.takeover],
  ]);
  tour.screen.check(!after.includes(victim.id), words.moved);
  tour.screen.check(isDeepStrictEqual(received, load.sent), words.check(load.sent.flat().length));
}

/** Sends numbered records to each partition at a steady rate, without waiting for their confirmations. */
class Load implements Disposable {
  /** The values, by partition. */
  readonly sent: string[][];
  readonly confirmed: string[][];
  readonly #recordsPerPhase: number;
  readonly #timer: NodeJS.Timeout;
  #error: unknown;

  constructor(kafka: Kafka, { partitions, intervalMs }: { partitions: number; intervalMs: number }) {
    this.#recordsPerPhase = PHASE_MS / intervalMs;
    this.sent = Array.from({ length: partitions }, () => []);
    this.confirmed = this.sent.map(() => []);
    const producer = kafka.producer();
    const send = async (values: string[], partition: number): Promise<void> => {
      const value = String(values.length);
      values.push(value);
      await producer.send(payments, { partition, value });
      this.confirmed[partition]!.push(value);
    };
    this.#timer = setInterval(() => {
      Promise.all(this.sent.map(send)).catch((error: unknown) => (this.#error = error));
    }, intervalMs);
  }

  /** Waits until each partition has confirmed a record that is sent from now on, and then some more. */
  async waitForConfirmations(): Promise<void> {
    for (const count of [1, this.#recordsPerPhase]) {
      const targets = this.sent.map(({ length }) => length + count);
      const isReached = (): boolean => this.confirmed.every(({ length }, index) => length >= targets[index]!);
      await waitUntil(() => this.#error !== undefined || isReached());
      if (this.#error !== undefined) throw this.#error;
    }
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  [Symbol.dispose](): void {
    this.stop();
  }
}
