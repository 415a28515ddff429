// Randomized test that a consumer never stalls. It mixes abandoned loops of every kind, seeks, pauses,
// rebalances, a small buffer and leader changes. Afterwards the consumer must reach the end of every
// partition, and must read each record once and in order after a seek to the start. No unprocessed record may
// be committed.
//
//   STALL_SEEDS=1000 node --test packages/core/client/src/consumer/no-stalls.test.ts     runs more seeds

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { forEachSeed, type Simulation } from '../../test-support/scripted/scripted-broker.ts';
import { ScriptedCluster, type ScriptedPartition } from '../../test-support/scripted/scripted-cluster.ts';
import type { ConsumerRecord, TopicPartition } from '../record.ts';
import type { Consumer, PartitionStream } from './consumer-api.ts';
import { createConsumer } from './consumer.ts';
import type { CommittedOffsetsResult, Membership, MembershipHandler, OffsetToCommit } from './membership.ts';

const SEEDS = Array.from({ length: Number(process.env['STALL_SEEDS'] ?? 25) }, (_, seed) => seed + 1);
const PARTITIONS = 5;

const at = (partition: number): { topic: string; partition: number } => ({ topic: 't', partition });

/** A fake group that assigns and revokes partitions on demand and stores their offsets. */
class FakeGroup implements Membership {
  readonly state = { state: 'running' } as const;
  readonly metadata = undefined;
  readonly #simulation: Simulation;
  readonly #owned = new Set<number>();
  readonly #offsets = new Map<number, OffsetToCommit>();
  /** Fully processed records, as `partition@offset`. */
  readonly processed = new Set<string>();
  /** Commits that skipped an unprocessed record. */
  readonly prematureCommits: string[] = [];
  #handler: MembershipHandler | undefined;
  #revoking = false;

  constructor(simulation: Simulation) {
    this.#simulation = simulation;
  }

  start(handler: MembershipHandler): void {
    this.#handler = handler;
    this.assignAll();
  }

  assignAll(): void {
    const missing = Array.from({ length: PARTITIONS }, (_, partition) => partition).filter(
      (partition) => !this.#owned.has(partition),
    );
    for (const partition of missing) this.#owned.add(partition);
    if (missing.length > 0) this.#handler?.assigned(missing.map(at));
  }

  /** Revokes or loses a partition, then reassigns it. */
  async move(partition: number, lost: boolean): Promise<void> {
    if (this.#revoking || !this.#owned.has(partition)) return;
    const { clock } = this.#simulation.scheduler;
    if (lost) this.#handler?.lost([at(partition)]);
    else {
      this.#revoking = true;
      await this.#handler?.revoke([at(partition)], clock.monotonic() + 500);
      this.#revoking = false;
    }
    this.#owned.delete(partition);
    await this.#simulation.sleep(100);
    this.assignAll();
  }

  /** Returns the first unprocessed offset. */
  firstUnprocessed(partition: number): number {
    let offset = 0;
    while (this.processed.has(`${partition}@${offset}`)) offset++;
    return offset;
  }

  subscribe(): void {}

  async committed(): Promise<readonly OffsetToCommit[]> {
    return [...this.#offsets.values()];
  }

  async tryFetchCommitted(partitions: readonly TopicPartition[]): Promise<CommittedOffsetsResult> {
    await this.#simulation.sleep(5);
    return { found: partitions.flatMap(({ partition }) => this.#offsets.get(partition) ?? []), pending: [] };
  }

  async commit(offsets: readonly OffsetToCommit[]): Promise<void> {
    await this.#simulation.sleep(5);
    for (const { partition, offset } of offsets)
      if (offset > this.firstUnprocessed(partition)) this.prematureCommits.push(`${partition}@${offset}`);
    for (const offset of offsets) this.#offsets.set(offset.partition, offset);
  }

  async leave(): Promise<void> {}
}

class Chaos {
  readonly simulation: Simulation;
  readonly partitions: readonly ScriptedPartition[];
  readonly consumer: Consumer;
  readonly #group: FakeGroup;
  #written = 0;

  // oxlint-disable-next-line eslint/max-params -- constructed in one place
  constructor(
    simulation: Simulation,
    partitions: readonly ScriptedPartition[],
    consumer: Consumer,
    group: FakeGroup,
  ) {
    this.simulation = simulation;
    this.#group = group;
    this.partitions = partitions;
    this.consumer = consumer;
  }

  randomInt(bound: number): number {
    return this.simulation.scheduler.random.integer(bound);
  }

  #processed(...records: readonly ConsumerRecord[]): void {
    for (const { partition, offset } of records) this.#group.processed.add(`${partition}@${offset}`);
  }

  write(): void {
    const values = Array.from({ length: 1 + this.randomInt(4) }, () => {
      const size = this.randomInt(4) === 0 ? 30_000 : 10;
      return `${this.#written++} ${'x'.repeat(this.randomInt(size))}`;
    });
    this.partitions[this.randomInt(PARTITIONS)]!.write(...values);
  }

  disturb(): void {
    const target = at(this.randomInt(PARTITIONS));
    const action = this.randomInt(8);
    if (action >= 6) void this.#group.move(target.partition, action === 7);
    else if (action === 4) this.write();
    else if (action === 5) this.partitions[target.partition]!.leader = 1 + this.randomInt(2);
    else if (!this.consumer.assignment.some(({ partition }) => partition === target.partition)) return;
    else if (action === 0) this.consumer.pause([target]);
    else if (action === 1) this.consumer.resume([target]);
    else if (action === 2) this.consumer.seek(target, 'earliest');
    else this.consumer.seek(target, this.randomInt(this.#group.firstUnprocessed(target.partition) + 1));
  }

  /** Runs a random kind of loop for a random time. */
  async read(): Promise<void> {
    const stop = new AbortController();
    const { signal } = stop;
    void this.simulation.sleep(this.randomInt(3_000)).then(() => stop.abort());
    const step = async (...records: readonly ConsumerRecord[]): Promise<void> => {
      if (this.randomInt(3) === 0) this.disturb();
      if (this.randomInt(3) === 0) await this.simulation.sleep(this.randomInt(200));
      this.#processed(...records);
    };
    const { consumer } = this;
    const kind = this.randomInt(4);
    try {
      if (kind === 0) {
        for await (const record of consumer.records({ signal })) {
          await step(record);
          if (this.randomInt(20) === 0) break;
        }
      } else if (kind === 1) {
        for await (const { records } of consumer.batches({ signal, max: 1 + this.randomInt(5) }))
          await step(...records);
      } else if (kind === 2) {
        const order = (['partition', 'key', 'none'] as const)[this.randomInt(3)]!;
        const limits = { concurrency: 1 + this.randomInt(4), maxRecordsPerPartition: 1 + this.randomInt(4) };
        await consumer.run({ ...limits, signal, order, handler: (record) => step(record) });
      } else {
        const streams: Promise<void>[] = [];
        try {
          for await (const stream of consumer.partitionStreams({ signal })) {
            if (this.randomInt(3) === 0) continue;
            streams.push(
              (async () => {
                for await (const record of stream) await step(record);
              })(),
            );
          }
        } finally {
          await Promise.allSettled(streams);
        }
      }
    } catch (error) {
      assert.equal((error as { code?: string }).code, 'ABORTED', String(error));
    }
  }

  /** Waits until all partitions are assigned, then resumes them. */
  async #stabilize(): Promise<void> {
    await this.simulation.sleep(2_000);
    assert.equal(this.consumer.assignment.length, PARTITIONS);
    this.consumer.resume(this.consumer.assignment);
  }

  /** Reads without disturbances. The first `stuck` partitions never finish their first record. */
  async #readUndisturbed(
    kind: 'loop' | 'run' | 'streams',
    stuck: number,
    signal: AbortSignal,
  ): Promise<void> {
    const { consumer } = this;
    const done = async (record: ConsumerRecord): Promise<void> => {
      while (!signal.aborted) {
        if (record.partition >= stuck) break;
        await this.simulation.sleep(100);
      }
      this.#processed(record);
    };
    if (kind === 'loop') for await (const record of consumer.records({ signal })) await done(record);
    else if (kind === 'run') await consumer.run({ signal, concurrency: PARTITIONS, handler: done });
    else {
      const read = async (stream: PartitionStream): Promise<void> => {
        for await (const record of stream) await done(record);
      };
      const streams: Promise<void>[] = [];
      for await (const stream of consumer.partitionStreams({ signal }))
        streams.push(read(stream).catch(() => {}));
      await Promise.all(streams);
    }
  }

  /** Checks that an undisturbed reader reaches the end of every partition that is not stuck. */
  async readToEnd(): Promise<void> {
    await this.#stabilize();
    const kind = (['loop', 'run', 'streams'] as const)[this.randomInt(3)]!;
    const stuck = kind === 'loop' ? 0 : this.randomInt(PARTITIONS);
    const stop = new AbortController();
    const reading = this.#readUndisturbed(kind, stuck, stop.signal).catch((error: unknown) =>
      assert.match(String(error), /ABORTED/),
    );
    const hasRemaining = ({ end }: ScriptedPartition, index: number): boolean =>
      index >= stuck && (this.consumer.position(at(index)) ?? -1) < end;
    while (this.partitions.some(hasRemaining)) await this.simulation.sleep(100);
    stop.abort();
    await reading;
  }

  /** Seeks to the start and checks that each partition's records arrive in order. */
  async readAll(): Promise<void> {
    await this.#stabilize();
    for (const target of this.consumer.assignment) this.consumer.seek(target, 'earliest');
    const expected = this.partitions.map(({ values }) => values);
    let remaining = expected.flat().length;
    if (remaining === 0) return;
    for await (const record of this.consumer) {
      const { partition, value } = record;
      this.#processed(record);
      assert.equal(Buffer.from(value as Uint8Array).toString(), expected[partition]!.shift());
      if (--remaining === 0) break;
    }
  }
}

test('a consumer keeps reading after random seeks, pauses and rebalances', () =>
  forEachSeed(async (simulation) => {
    const cluster = new ScriptedCluster(simulation, { brokers: 2 });
    const partitions = cluster.topic(
      't',
      Array.from({ length: PARTITIONS }, (_, index) => ({ leader: 1 + (index % 2), epoch: -1 })),
    );
    await cluster.listen();
    const client = cluster.client();
    const group = new FakeGroup(simulation);
    const options = {
      group: 'g',
      topics: ['t'],
      from: 'earliest',
      bufferBytes: 64 * 1024,
      autoCommit: { interval: 50 },
    } as const;
    const consumer = createConsumer(client, options, { createMembership: () => group });
    const chaos = new Chaos(simulation, partitions, consumer, group);
    for (let count = 0; count < 20; count++) chaos.write();
    for (let round = 0; round < 8; round++) {
      await chaos.read();
      if (round % 3 === 0) await chaos.readToEnd();
    }
    await chaos.readAll();
    await consumer.close();
    assert.deepEqual(group.prematureCommits, []);
    await client.close();
  }, SEEDS));
