// Property test: the scheduler's invariants hold after every step of any sequence of completions, failures,
// retries, revocations and seeks.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import fc from 'fast-check';

import type { OwnedPartition } from '../record-source.ts';
import { WorkSchedule, type ProcessingOrder, type ScheduleLimits } from './work-schedule.ts';
import type { Work } from './work.ts';

interface Fake {
  readonly offset: number;
  readonly key: string;
}

function owned(partition: number): OwnedPartition {
  return { topic: 't', partition, signal: new AbortController().signal };
}

type Step =
  | {
      readonly kind: 'take';
      readonly partition: number;
      readonly keys: readonly number[];
      readonly gap: number;
    }
  | { readonly kind: 'finish' | 'wait' | 'settle' | 'retry'; readonly pick: number }
  | { readonly kind: 'giveUp' | 'forget' | 'moved'; readonly partition: number };

const PARTITIONS = 3;
const index = fc.nat(PARTITIONS - 1);
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constant('take' as const),
      partition: index,
      keys: fc.array(fc.nat(3), { maxLength: 6 }),
      gap: fc.nat(2),
    }),
  },
  { weight: 8, arbitrary: fc.record({ kind: fc.constant('finish' as const), pick: fc.nat(1000) }) },
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constantFrom('wait' as const, 'settle' as const, 'retry' as const),
      pick: fc.nat(1000),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constantFrom('giveUp' as const, 'forget' as const, 'moved' as const),
      partition: index,
    }),
  },
);

/** Applies steps to the scheduler and checks each effect against an independent model. */
class Model {
  readonly limits: ScheduleLimits;
  readonly schedule: WorkSchedule<Fake>;
  readonly partitions: OwnedPartition[] = [];
  /** For each partition handle, the polled records and the finished offsets. */
  readonly taken = new Map<OwnedPartition, Fake[]>();
  readonly finished = new Map<OwnedPartition, Set<number>>();
  readonly started = new Map<OwnedPartition, Set<number>>();
  readonly done = new Map<OwnedPartition, number>();
  readonly closed = new Set<OwnedPartition>();
  readonly moved = new Set<OwnedPartition>();
  readonly live = new Set<Work<Fake>>();
  readonly held = new Set<OwnedPartition>();
  readonly position: number[] = [];

  constructor(order: ProcessingOrder, concurrency: number, batch: number) {
    this.limits = {
      order,
      concurrency,
      batch,
      maxRecords: 20,
      maxBytes: 1_000_000,
      maxRecordsOfPartition: 8,
    };
    this.schedule = new WorkSchedule<Fake>(this.limits, {
      offset: (record) => record.offset,
      lane: (record) => record.key,
      bytes: () => 10,
    });
    for (let i = 0; i < PARTITIONS; i++) this.renew(i);
  }

  renew(i: number): void {
    const partition = owned(i);
    this.partitions[i] = partition;
    this.taken.set(partition, []);
    this.finished.set(partition, new Set());
    this.started.set(partition, new Set());
    this.position[i] = 0;
  }

  play(one: Step): void {
    if (one.kind === 'take') this.take(one);
    else if (one.kind === 'giveUp' || one.kind === 'forget' || one.kind === 'moved') {
      const partition = this.partitions[one.partition]!;
      this.schedule[one.kind](partition);
      this.closed.add(partition);
      if (one.kind === 'moved') this.moved.add(partition);
      if (one.kind === 'forget') {
        for (const work of this.live)
          if (work.lane.partition.partition.partition === one.partition) this.live.delete(work);
      }
      if (one.kind !== 'giveUp') this.renew(one.partition);
    } else this.act(one.kind, (one as { pick: number }).pick);
    this.check();
  }

  take(one: Step & { kind: 'take' }): void {
    const partition = this.partitions[one.partition]!;
    if (this.held.has(partition)) return;
    const records = one.keys.slice(0, this.schedule.takeSize).map((key) => {
      const record = { offset: this.position[one.partition]!, key: `k${key}` };
      this.position[one.partition]! += 1 + one.gap;
      return record;
    });
    if (!this.closed.has(partition)) this.taken.get(partition)!.push(...records);
    this.schedule.taken({ partition, records, nextOffset: this.position[one.partition]!, highWatermark: 0 });
  }

  act(kind: 'finish' | 'wait' | 'settle' | 'retry', pick: number): void {
    const wanted = kind === 'retry' ? ['waiting'] : kind === 'finish' ? ['running', 'settling'] : ['running'];
    const able = [...this.live].filter((work) => wanted.includes(work.state));
    const work = able[pick % able.length];
    if (work === undefined) return;
    if (kind === 'wait') this.schedule.waits(work);
    else if (kind === 'settle') this.schedule.settles(work);
    else if (kind === 'retry') this.schedule.retry(work);
    else {
      const finished = this.finished.get(work.lane.partition.partition)!;
      for (const entry of work.entries) finished.add(entry.offset);
      this.schedule.finished(work);
      this.live.delete(work);
    }
  }

  check(): void {
    for (const effect of this.schedule.drain()) {
      if (effect.kind === 'start') this.onStart(effect.work);
      else if (effect.kind === 'cancel') this.live.delete(effect.work);
      else if (effect.kind === 'done') this.onDone(effect.partition, effect.nextOffset);
      else if (effect.kind === 'hold') this.held.add(effect.partition);
      else this.held.delete(effect.partition);
    }
    for (const work of this.live) if (work.state === 'over') this.live.delete(work);
    const running = [...this.live].filter((work) => work.state === 'running').length;
    assert.equal(this.schedule.running, running);
    assert(running <= this.limits.concurrency);
    assert(this.schedule.records <= this.limits.maxRecords + PARTITIONS * this.limits.maxRecordsOfPartition);
  }

  onStart(work: Work<Fake>): void {
    const { partition } = work.lane.partition;
    const started = this.started.get(partition);
    if (work.attempt === 1) {
      assert(!this.closed.has(partition), 'no task starts on a revoked partition');
      for (const entry of work.entries) assert(!started!.has(entry.offset), 'no record starts twice');
    }
    for (const entry of work.entries) started!.add(entry.offset);
    this.live.add(work);
    for (const other of this.live) {
      if (other === work || other.state === 'over') continue;
      // Compare by partition number, including earlier positions.
      if (other.lane.partition.partition.partition !== partition.partition) continue;
      if (this.limits.order === 'partition') assert.fail('two records of one partition ran concurrently');
      if (this.limits.order === 'key')
        assert.notEqual(other.entries[0]!.record.key, work.entries[0]!.record.key);
    }
    if (this.limits.order === 'none' || work.attempt > 1) return;
    // Within a queue, all earlier records must have finished.
    for (const record of this.taken.get(partition)!) {
      if (record.offset >= work.entries[0]!.offset) break;
      if (this.limits.order === 'partition' || record.key === work.entries[0]!.record.key)
        assert(
          this.finished.get(partition)!.has(record.offset),
          'a record started before its predecessor finished',
        );
    }
  }

  onDone(partition: OwnedPartition, nextOffset: number): void {
    assert(!this.moved.has(partition), 'no progress is reported for an old position');
    assert(nextOffset >= (this.done.get(partition) ?? 0), 'the done offset never decreases');
    this.done.set(partition, nextOffset);
    const finished = this.finished.get(partition)!;
    for (const record of this.taken.get(partition)!)
      if (record.offset < nextOffset)
        assert(finished.has(record.offset), 'the done offset passed an unfinished record');
  }

  /** Finishes all tasks and checks that nothing is left. */
  settle(): void {
    for (;;) {
      const work = [...this.live].find((one) => one.state !== 'over' && one.state !== 'ready');
      if (work === undefined) break;
      if (work.state === 'waiting') this.act('retry', 0);
      else this.act('finish', 0);
      this.check();
    }
    for (const partition of this.partitions) {
      if (this.closed.has(partition)) continue;
      assert.equal(
        this.finished.get(partition)!.size,
        this.taken.get(partition)!.length,
        'every polled record is finished',
      );
      assert(!this.held.has(partition));
    }
    assert.equal(this.schedule.records, 0);
    assert.equal(this.schedule.bytes, 0);
    assert.equal(this.schedule.allInWork, 0);
  }
}

for (const order of ['partition', 'key', 'none'] as const) {
  test(`with order ${order}, the invariants hold for any completion order and nothing leaks`, () => {
    fc.assert(
      fc.property(
        fc.array(step, { maxLength: 80, size: 'max' }),
        fc.integer({ min: 1, max: 5 }),
        fc.integer({ min: 1, max: 3 }),
        (steps, concurrency, batch) => {
          const model = new Model(order, concurrency, batch);
          for (const one of steps) model.play(one);
          model.settle();
        },
      ),
      { numRuns: 300 },
    );
  });
}
