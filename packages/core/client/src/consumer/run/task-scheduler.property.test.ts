// Property test: the scheduler's invariants hold after every step of any sequence of completions, failures,
// retries, revocations and seeks.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import type { OwnedPartition } from '../record-source.ts';
import { type ProcessingOrder, type SchedulerLimits, type Task, TaskScheduler } from './task-scheduler.ts';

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
  | { readonly kind: 'finish' | 'wait' | 'recover' | 'retry'; readonly pick: number }
  | { readonly kind: 'stopPartition' | 'remove' | 'moved'; readonly partition: number };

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
      kind: fc.constantFrom('wait' as const, 'recover' as const, 'retry' as const),
      pick: fc.nat(1000),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constantFrom('stopPartition' as const, 'remove' as const, 'moved' as const),
      partition: index,
    }),
  },
);

/** Applies steps to the scheduler and checks each effect against an independent model. */
class Model {
  readonly limits: SchedulerLimits;
  readonly scheduler: TaskScheduler<Fake>;
  readonly partitions: OwnedPartition[] = [];
  /** For each partition handle, the polled records and the finished offsets. */
  readonly polled = new Map<OwnedPartition, Fake[]>();
  readonly finished = new Map<OwnedPartition, Set<number>>();
  readonly started = new Map<OwnedPartition, Set<number>>();
  readonly done = new Map<OwnedPartition, number>();
  readonly closed = new Set<OwnedPartition>();
  readonly moved = new Set<OwnedPartition>();
  readonly live = new Set<Task<Fake>>();
  readonly held = new Set<OwnedPartition>();
  readonly position: number[] = [];

  constructor(order: ProcessingOrder, concurrency: number, batch: number) {
    this.limits = {
      order,
      concurrency,
      batch,
      maxRecords: 20,
      maxBytes: 1_000_000,
      maxRecordsPerPartition: 8,
    };
    this.scheduler = new TaskScheduler<Fake>(this.limits, {
      offset: (record) => record.offset,
      queueId: (record) => record.key,
      bytes: () => 10,
    });
    for (let i = 0; i < PARTITIONS; i++) this.renew(i);
  }

  renew(i: number): void {
    const partition = owned(i);
    this.partitions[i] = partition;
    this.polled.set(partition, []);
    this.finished.set(partition, new Set());
    this.started.set(partition, new Set());
    this.position[i] = 0;
  }

  play(next: Step): void {
    if (next.kind === 'take') this.take(next);
    else if (next.kind === 'stopPartition' || next.kind === 'remove' || next.kind === 'moved') {
      const partition = this.partitions[next.partition]!;
      this.scheduler[next.kind](partition);
      this.closed.add(partition);
      if (next.kind === 'moved') this.moved.add(partition);
      if (next.kind === 'remove') {
        for (const task of this.live)
          if (task.queue.partition.partition.partition === next.partition) this.live.delete(task);
      }
      if (next.kind !== 'stopPartition') this.renew(next.partition);
    } else this.act(next.kind, (next as { pick: number }).pick);
    this.check();
  }

  take(next: Step & { kind: 'take' }): void {
    const partition = this.partitions[next.partition]!;
    if (this.held.has(partition)) return;
    const records = next.keys.slice(0, this.scheduler.pollSize).map((key) => {
      const record = { offset: this.position[next.partition]!, key: `k${key}` };
      this.position[next.partition]! += 1 + next.gap;
      return record;
    });
    if (!this.closed.has(partition)) this.polled.get(partition)!.push(...records);
    this.scheduler.add({ partition, records, nextOffset: this.position[next.partition]!, highWatermark: 0 });
  }

  act(kind: 'finish' | 'wait' | 'recover' | 'retry', pick: number): void {
    const states =
      kind === 'retry' ? ['waiting'] : kind === 'finish' ? ['running', 'recovering'] : ['running'];
    const eligible = [...this.live].filter((task) => states.includes(task.state));
    const task = eligible[pick % eligible.length];
    if (task === undefined) return;
    if (kind === 'wait') this.scheduler.backOff(task);
    else if (kind === 'recover') this.scheduler.startRecovery(task);
    else if (kind === 'retry') this.scheduler.retry(task);
    else {
      const finished = this.finished.get(task.queue.partition.partition)!;
      for (const entry of task.entries) finished.add(entry.offset);
      this.scheduler.finish(task);
      this.live.delete(task);
    }
  }

  check(): void {
    for (const effect of this.scheduler.takeEffects()) {
      if (effect.kind === 'start') this.onStart(effect.task);
      else if (effect.kind === 'cancel') this.live.delete(effect.task);
      else if (effect.kind === 'done') this.onDone(effect.partition, effect.nextOffset);
      else if (effect.kind === 'hold') this.held.add(effect.partition);
      else this.held.delete(effect.partition);
    }
    for (const task of this.live) if (task.state === 'ended') this.live.delete(task);
    const running = [...this.live].filter((task) => task.state === 'running').length;
    assert.equal(this.scheduler.running, running);
    assert(running <= this.limits.concurrency);
    assert(
      this.scheduler.records <= this.limits.maxRecords + PARTITIONS * this.limits.maxRecordsPerPartition,
    );
  }

  onStart(task: Task<Fake>): void {
    const { partition } = task.queue.partition;
    const started = this.started.get(partition);
    if (task.attempt === 1) {
      assert(!this.closed.has(partition), 'no task starts on a revoked partition');
      for (const entry of task.entries) assert(!started!.has(entry.offset), 'no record starts twice');
    }
    for (const entry of task.entries) started!.add(entry.offset);
    this.live.add(task);
    for (const other of this.live) {
      if (other === task || other.state === 'ended') continue;
      // Compare by partition number, including earlier positions.
      if (other.queue.partition.partition.partition !== partition.partition) continue;
      if (this.limits.order === 'partition') assert.fail('two records of one partition ran concurrently');
      if (this.limits.order === 'key')
        assert.notEqual(other.entries[0]!.record.key, task.entries[0]!.record.key);
    }
    if (this.limits.order === 'none' || task.attempt > 1) return;
    // Within a queue, all earlier records must have finished.
    for (const record of this.polled.get(partition)!) {
      if (record.offset >= task.entries[0]!.offset) break;
      if (this.limits.order === 'partition' || record.key === task.entries[0]!.record.key)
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
    for (const record of this.polled.get(partition)!)
      if (record.offset < nextOffset)
        assert(finished.has(record.offset), 'the done offset passed an unfinished record');
  }

  /** Finishes all tasks and checks that nothing is left. */
  finishAll(): void {
    for (;;) {
      const task = [...this.live].find((next) => next.state !== 'ended' && next.state !== 'ready');
      if (task === undefined) break;
      if (task.state === 'waiting') this.act('retry', 0);
      else this.act('finish', 0);
      this.check();
    }
    for (const partition of this.partitions) {
      if (this.closed.has(partition)) continue;
      assert.equal(
        this.finished.get(partition)!.size,
        this.polled.get(partition)!.length,
        'every polled record is finished',
      );
      assert(!this.held.has(partition));
    }
    assert.equal(this.scheduler.records, 0);
    assert.equal(this.scheduler.bytes, 0);
    assert.equal(this.scheduler.totalActiveTasks, 0);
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
          for (const next of steps) model.play(next);
          model.finishAll();
        },
      ),
      { numRuns: 300 },
    );
  });
}
