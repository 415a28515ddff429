// The load of the soak test. Every part runs at a constant rate, and everything that it creates expires or is
// deleted. A broker without a leak therefore reaches a steady state.
//
//   events        12 partitions with retention: 500 records/s of 1 KB, and one burst of 16 MB per window
//   profiles      a compacted topic: 200 zstd records/s over 5,000 keys, with tombstones
//   payments      two transactions per second; one in ten is aborted
//   members       two groups (classic and KIP-848) read all three topics and keep replacing their members
//   visitors      short-lived clients, each with a new producer ID, a new group and a new topic
//   replays       once per window, a consumer reads all retained events, which keeps the read caches full
//
// Invariant: `finish` fails unless both groups have read every acknowledged event and no aborted payment.
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@moldau/client';
import { eventually } from '@moldau/runtime/test-support';

export const LATENCY_TOPIC = 'latency';
/** Records, offsets and producer IDs expire after this many sampling windows. */
const RETAINED_WINDOWS = 3;
const MIN_RETENTION_MS = 60_000;
const EVENT_PARTITIONS = 12;
const TICK_MS = 100;
const EVENTS_PER_TICK = 50;
const PROFILES_PER_TICK = 20;
const PROFILE_KEYS = 5_000;
const BURST_RECORDS = 16_000;
const TRANSACTION_INTERVAL_MS = 500;
const MEMBERS_PER_GROUP = 3;
const MEMBER_INTERVAL_MS = 5_000;
const VISITOR_INTERVAL_MS = 10_000;
const DRAIN_TIMEOUT_MS = 60_000;
const MB = 1024 * 1024;
const PROTOCOLS = ['classic', 'consumer'] as const;
const ABORTED = Buffer.from('aborted');

const retentionMs = (windowMs: number): number => Math.max(MIN_RETENTION_MS, RETAINED_WINDOWS * windowMs);

interface LoadTotals {
  events: number;
  transactions: number;
  membersReplaced: number;
  visitors: number;
  replayed: number;
}

export class MixedLoad {
  /** Rejects as soon as a part of the load fails. */
  readonly failed: Promise<never>;
  readonly #address: string;
  readonly #windowMs: number;
  readonly #kafka: ReturnType<typeof connect>;
  readonly #stop = new AbortController();
  readonly #failure = Promise.withResolvers<never>();
  readonly #loops: Promise<void>[] = [];
  readonly #totals: LoadTotals = { events: 0, transactions: 0, membersReplaced: 0, visitors: 0, replayed: 0 };
  /** For each group, the next offset of each partition of "events" that no member has read yet. */
  readonly #positions = PROTOCOLS.map(() => Array.from({ length: EVENT_PARTITIONS }, () => 0));
  readonly #value = randomBytes(1024);

  constructor(address: string, windowMs: number) {
    this.#address = address;
    this.#windowMs = windowMs;
    this.#kafka = connect({ brokers: [address], clientId: 'soak', closeTimeout: DRAIN_TIMEOUT_MS });
    this.failed = this.#failure.promise;
    this.failed.catch(() => {});
  }

  async start(): Promise<void> {
    const retention = retentionMs(this.#windowMs);
    const configs = { 'retention.ms': retention, 'segment.ms': this.#windowMs };
    await this.#createTopic('events', EVENT_PARTITIONS, configs);
    await this.#createTopic('payments', 3, configs);
    await this.#createTopic(LATENCY_TOPIC, 1, configs);
    await this.#createTopic('profiles', 4, { 'cleanup.policy': 'compact', 'segment.bytes': MB });
    this.#produceEvents();
    this.#updateProfiles();
    this.#runTransactions();
    for (const index of PROTOCOLS.keys()) this.#churnMembers(index);
    this.#every(VISITOR_INTERVAL_MS, (visitor) => this.#visit(`visitor-${visitor}`));
    this.#every(this.#windowMs, () => this.#replay());
  }

  /** Stops producing, and waits until both groups have read every event. */
  async finish(): Promise<LoadTotals> {
    this.#stop.abort();
    await Promise.race([Promise.all(this.#loops), this.failed]);
    const drained = eventually(
      async () => {
        for (const [index, positions] of this.#positions.entries()) {
          const read = positions.reduce((sum, offset) => sum + offset, 0);
          if (read !== this.#totals.events)
            throw new Error(`the ${PROTOCOLS[index]} group read ${read} of ${this.#totals.events} events`);
        }
      },
      { timeoutMs: DRAIN_TIMEOUT_MS },
    );
    await Promise.race([drained, this.failed]);
    await this.#kafka.close();
    return this.#totals;
  }

  /** Stops a load that has failed. An error from closing the client would hide the cause of that failure. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await this.#kafka.close().catch(() => {});
  }

  async #createTopic(topic: string, partitions: number, configs: Record<string, string | number>) {
    await this.#kafka.admin.topics.create({ topic, partitions, configs });
  }

  /** Calls `action` on a fixed schedule until the load stops. A late call does not shift later calls. */
  #every(intervalMs: number, action: (count: number) => Promise<unknown>): void {
    const loop = async (): Promise<void> => {
      const startMs = performance.now();
      for (let count = 0; !this.#stop.signal.aborted; count++) {
        await action(count);
        const waitMs = Math.max(0, startMs + (count + 1) * intervalMs - performance.now());
        await sleep(waitMs, undefined, { signal: this.#stop.signal }).catch(() => {});
      }
    };
    this.#loops.push(loop().catch(this.#failure.reject));
  }

  #produceEvents(): void {
    const producer = this.#kafka.producer();
    const send = async (length: number): Promise<void> => {
      const records = Array.from({ length }, (_, index) => ({
        value: this.#value,
        partition: index % EVENT_PARTITIONS,
      }));
      await producer.sendMany('events', records);
      this.#totals.events += length;
    };
    this.#every(TICK_MS, () => send(EVENTS_PER_TICK));
    this.#every(this.#windowMs, () => send(BURST_RECORDS));
  }

  #updateProfiles(): void {
    const producer = this.#kafka.producer({ compression: 'zstd' });
    this.#every(TICK_MS, (tick) => {
      const records = Array.from({ length: PROFILES_PER_TICK }, (_, index) => ({
        key: `user-${Math.floor(Math.random() * PROFILE_KEYS)}`,
        value: index === 0 ? null : JSON.stringify({ tick, token: randomBytes(128).toString('hex') }),
      }));
      return producer.sendMany('profiles', records);
    });
  }

  #runTransactions(): void {
    const producer = this.#kafka.producer({ transactionalId: 'soak-payments' });
    const abort = new Error('aborted on purpose');
    this.#every(TRANSACTION_INTERVAL_MS, async (count) => {
      const aborts = count % 10 === 9;
      try {
        await producer.transaction(async (tx) => {
          await tx.send('payments', { key: String(count), value: aborts ? ABORTED : this.#value });
          if (aborts) throw abort;
        });
      } catch (error) {
        if (error !== abort) throw error;
      }
      this.#totals.transactions += 1;
    });
  }

  /** Adds a member at each interval, and closes the oldest one. */
  #churnMembers(index: number): void {
    const protocol = PROTOCOLS[index]!;
    const positions = this.#positions[index]!;
    const topics = ['events', 'profiles', 'payments'];
    const members: { close(): Promise<unknown> }[] = [];
    this.#every(MEMBER_INTERVAL_MS, async () => {
      const consumer = this.#kafka.consumer({
        group: `soak-${protocol}`,
        protocol,
        topics,
        from: 'earliest',
      });
      const read = async (): Promise<void> => {
        for await (const { topic, partition, offset, value } of consumer) {
          if (topic === 'payments' && ABORTED.equals(value!))
            throw new Error(`the ${protocol} group read the aborted payment at ${partition}:${offset}`);
          if (topic !== 'events') continue;
          // A new member may repeat records, but it must not skip any.
          if (offset > positions[partition]!)
            throw new Error(
              `the ${protocol} group skipped the event at ${partition}:${positions[partition]}`,
            );
          positions[partition] = Math.max(positions[partition]!, offset + 1);
        }
      };
      read().catch(this.#failure.reject);
      if (members.push(consumer) <= MEMBERS_PER_GROUP) return;
      await members.shift()!.close();
      this.#totals.membersReplaced += 1;
    });
  }

  /** Reads every partition of "events" from its start to the end that it had when the replay began. */
  async #replay(): Promise<void> {
    const startMs = Date.now();
    const unread = new Set(Array.from({ length: EVENT_PARTITIONS }).keys());
    const assign = [...unread].map((partition) => ({ topic: 'events', partition }));
    // After the load has stopped, no event is newer than `startMs`.
    await using consumer = this.#kafka.consumer({ assign, from: 'earliest', signal: this.#stop.signal });
    for await (const { partition, timestamp } of consumer) {
      this.#totals.replayed += 1;
      if (timestamp >= startMs && unread.delete(partition) && unread.size === 0) break;
    }
  }

  /** Uses a topic once and deletes it. The visitor's group also commits an old offset of "events". */
  async #visit(name: string): Promise<void> {
    await using kafka = connect({ brokers: [this.#address], clientId: name, closeTimeout: DRAIN_TIMEOUT_MS });
    await kafka.admin.topics.create({ topic: name, partitions: 3 });
    const producer = kafka.producer();
    await producer.send(name, { value: this.#value });
    await producer.send('profiles', { key: 'visitor', value: name });
    const unread = new Set([name, 'events']);
    const consumer = kafka.consumer({ group: name, topics: [...unread], from: 'earliest' });
    for await (const { topic } of consumer) if (unread.delete(topic) && unread.size === 0) break;
    await consumer.close();
    await kafka.admin.topics.delete(name);
    this.#totals.visitors += 1;
  }
}

/** Returns broker configs that make state expire within minutes instead of days. */
export function expiryConfigs(windowMs: number): string[] {
  const retention = retentionMs(windowMs);
  return [
    `log.retention.check.interval.ms=${windowMs / 4}`,
    `log.segment.delete.delay.ms=${windowMs / 4}`,
    `log.cleaner.delete.retention.ms=${retention}`,
    `offsets.retention.minutes=${Math.ceil(retention / 60_000)}`,
    `offsets.retention.check.interval.ms=${windowMs}`,
    `offsets.topic.segment.bytes=${MB}`,
    `transaction.state.log.segment.bytes=${MB}`,
    `producer.id.expiration.ms=${retention}`,
    `moldau.cluster.deletion.grace.ms=${retention}`,
  ];
}
