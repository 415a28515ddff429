import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { OwnedPartition } from '../record-source.ts';
import { type SchedulerLimits, type Task, TaskScheduler } from './task-scheduler.ts';

interface Fake {
  readonly offset: number;
  readonly key: string;
}

const LIMITS: SchedulerLimits = {
  concurrency: 2,
  order: 'partition',
  batch: 1,
  maxRecords: 100,
  maxBytes: 1_000_000,
  maxRecordsPerPartition: 10,
};

function owned(topic: string, partition: number): OwnedPartition {
  return { topic, partition, signal: new AbortController().signal };
}

/** Wraps a scheduler and records its effects as text. */
class Transcript {
  readonly scheduler: TaskScheduler<Fake>;
  readonly running = new Map<string, Task<Fake>>();
  readonly lines: string[] = [];

  constructor(limits: Partial<SchedulerLimits> = {}) {
    this.scheduler = new TaskScheduler<Fake>(
      { ...LIMITS, ...limits },
      { offset: (record) => record.offset, queueId: (record) => record.key, bytes: () => 10 },
    );
  }

  take(partition: OwnedPartition, records: string, nextOffset?: number): this {
    const parsed = records
      .split(' ')
      .filter((text) => text !== '')
      .map((text) => ({ offset: Number.parseInt(text, 10), key: text.replace(/^\d+/, '') }));
    this.scheduler.add({
      partition,
      records: parsed,
      nextOffset: nextOffset ?? (parsed.at(-1)?.offset ?? 0) + 1,
      highWatermark: 1000,
    });
    return this.collect();
  }

  finish(name: string): this {
    this.scheduler.finish(this.task(name));
    return this.collect();
  }

  task(name: string): Task<Fake> {
    const task = this.running.get(name);
    assert(task !== undefined, `${name} is not running`);
    return task;
  }

  collect(): this {
    for (const effect of this.scheduler.takeEffects()) {
      if (effect.kind === 'start' || effect.kind === 'cancel') {
        const name = taskName(effect.task);
        if (effect.kind === 'start') this.running.set(name, effect.task);
        this.lines.push(`${effect.kind} ${name}`);
      } else {
        const at = `${effect.partition.topic}${effect.partition.partition}`;
        this.lines.push(effect.kind === 'done' ? `done ${at} ${effect.nextOffset}` : `${effect.kind} ${at}`);
      }
    }
    return this;
  }

  /** Returns the effects since the last call. */
  drainLines(): string[] {
    return this.lines.splice(0);
  }
}

function taskName(task: Task<Fake>): string {
  const { topic, partition } = task.queue.partition.partition;
  return `${topic}${partition}:${task.entries.map((entry) => entry.offset).join('+')}`;
}

describe('task scheduler', () => {
  test('order partition: runs one record per partition, and partitions concurrently', () => {
    const [a, b] = [owned('a', 0), owned('b', 0)];
    const t = new Transcript().take(a, '1 2').take(b, '7');
    assert.deepEqual(t.drainLines(), ['start a0:1', 'start b0:7']);
    assert.deepEqual(t.finish('b0:7').drainLines(), ['done b0 8']);
    assert.deepEqual(t.finish('a0:1').drainLines(), ['start a0:2', 'done a0 2']);
  });

  test('order key: serializes each key, runs keys concurrently and reports only the completed prefix', () => {
    const a = owned('a', 0);
    const t = new Transcript({ order: 'key', concurrency: 3 }).take(a, '1x 2x 3y 5', 9);
    assert.deepEqual(t.drainLines(), ['start a0:1', 'start a0:3', 'start a0:5']);
    assert.deepEqual(t.finish('a0:5').finish('a0:3').drainLines(), []);
    assert.deepEqual(t.finish('a0:1').drainLines(), ['start a0:2', 'done a0 2']);
    assert.deepEqual(t.finish('a0:2').drainLines(), ['done a0 9']);
  });

  test('a backoff frees the slot but blocks the queue', () => {
    const [a, b] = [owned('a', 0), owned('b', 0)];
    const t = new Transcript({ concurrency: 1 }).take(a, '1 2').take(b, '7 8');
    assert.deepEqual(t.drainLines(), ['start a0:1']);
    const poisoned = t.task('a0:1');
    t.scheduler.backOff(poisoned);
    assert.deepEqual(t.collect().drainLines(), ['start b0:7']);
    t.scheduler.retry(poisoned);
    assert.deepEqual(t.collect().drainLines(), []);
    assert.deepEqual(
      t.finish('b0:7').drainLines(),
      ['start a0:1', 'done b0 8'],
      'a retry starts before new tasks',
    );
    assert.equal(poisoned.attempt, 2);
  });

  test('a dead letter in flight frees the slot but blocks the queue', () => {
    const [a, b] = [owned('a', 0), owned('b', 0)];
    const t = new Transcript({ concurrency: 1 }).take(a, '1 2').take(b, '7');
    t.drainLines();
    t.scheduler.startRecovery(t.task('a0:1'));
    assert.deepEqual(t.collect().drainLines(), ['start b0:7']);
    assert.deepEqual(t.finish('a0:1').drainLines(), ['done a0 2']);
    assert.deepEqual(t.finish('b0:7').drainLines(), ['start a0:2', 'done b0 8']);
  });

  test('revoke starts nothing new, cancels retries and lets running tasks finish', () => {
    const a = owned('a', 0);
    const t = new Transcript({ order: 'none', concurrency: 3 }).take(a, '1 2 3 4');
    t.drainLines();
    t.scheduler.backOff(t.task('a0:2'));
    assert.deepEqual(t.collect().drainLines(), ['start a0:4']);
    t.scheduler.stopPartition(a);
    assert.deepEqual(t.collect().drainLines(), ['cancel a0:2']);
    assert.deepEqual(t.take(a, '5').drainLines(), []);
    assert.deepEqual(t.finish('a0:1').drainLines(), ['done a0 2']);
    assert.deepEqual(
      t.finish('a0:3').finish('a0:4').drainLines(),
      [],
      '2 was cancelled, so no later offset is done',
    );
    assert.equal(t.scheduler.activeTasks(a), 0);
    assert.equal(t.scheduler.records, 0);
  });

  test('remove frees the slots of running tasks and ignores their results', () => {
    const [a, b] = [owned('a', 0), owned('b', 0)];
    const t = new Transcript({ concurrency: 1 }).take(a, '1 2').take(b, '7');
    t.drainLines();
    const running = t.task('a0:1');
    t.scheduler.remove(a);
    assert.deepEqual(t.collect().drainLines(), ['start b0:7']);
    t.scheduler.finish(running);
    assert.deepEqual(t.collect().drainLines(), []);
  });

  test('holds a partition at its limit and releases it when half is finished', () => {
    const a = owned('a', 0);
    const t = new Transcript({ maxRecordsPerPartition: 4 }).take(a, '1 2 3 4');
    assert.deepEqual(t.drainLines(), ['hold a0', 'start a0:1']);
    assert.deepEqual(t.finish('a0:1').drainLines(), ['start a0:2', 'done a0 2']);
    assert.deepEqual(t.finish('a0:2').drainLines(), ['release a0', 'start a0:3', 'done a0 3']);
  });

  test('an idle partition may still poll one record when the budget is exhausted', () => {
    const [a, b] = [owned('a', 0), owned('b', 0)];
    const t = new Transcript({ maxRecords: 4, maxRecordsPerPartition: 8 }).take(a, '1 2 3 4');
    assert.deepEqual(t.drainLines(), ['hold a0', 'start a0:1']);
    assert.equal(t.scheduler.pollSize, 1);
    assert.deepEqual(t.take(b, '7').drainLines(), ['hold b0', 'start b0:7']);
    assert.deepEqual(t.finish('b0:7').drainLines(), ['release b0', 'done b0 8']);
  });

  test('advances the done offset past transaction markers', () => {
    const a = owned('a', 0);
    const t = new Transcript().take(a, '', 4);
    assert.deepEqual(t.drainLines(), ['done a0 4']);
    t.take(a, '4').take(a, '', 6);
    assert.deepEqual(t.finish('a0:4').drainLines(), ['start a0:4', 'done a0 6']);
  });

  test('batches consecutive records of one queue', () => {
    const a = owned('a', 0);
    const t = new Transcript({ batch: 3 }).take(a, '1 2 3 4');
    assert.deepEqual(t.drainLines(), ['start a0:1+2+3']);
    const task = t.task('a0:1+2+3');
    t.scheduler.finishEntry(task, task.entries[0]!);
    assert.deepEqual(t.collect().drainLines(), ['done a0 2']);
    assert.deepEqual(t.finish('a0:1+2+3').drainLines(), ['start a0:4', 'done a0 4']);
  });

  test('a position change drops queued records and waits for running ones without counting them', () => {
    const [before, after, other] = [owned('a', 0), owned('a', 0), owned('b', 0)];
    const t = new Transcript({ concurrency: 3 }).take(before, '5 6 7').take(other, '1');
    assert.deepEqual(t.drainLines(), ['start a0:5', 'start b0:1']);
    t.scheduler.moved(before);
    assert.deepEqual(t.take(after, '0 1').drainLines(), [], '5 is still running');
    assert.equal(t.scheduler.activeTasks(after), 1);
    assert.deepEqual(t.finish('a0:5').drainLines(), ['start a0:0'], '5 is not reported as done');
    assert.deepEqual(t.finish('a0:0').drainLines(), ['start a0:1', 'done a0 1']);
    assert.deepEqual(t.take(before, '8').drainLines(), [], 'a late poll for the old position is ignored');
  });

  test('order key: a replayed key waits only for its own handler, across several seeks', () => {
    const [first, second, third] = [owned('a', 0), owned('a', 0), owned('a', 0)];
    const t = new Transcript({ concurrency: 5, order: 'key' }).take(first, '5x 6y');
    assert.deepEqual(t.drainLines(), ['start a0:5', 'start a0:6']);
    t.scheduler.moved(first);
    assert.deepEqual(t.take(second, '4z 5x').drainLines(), ['start a0:4']);
    t.scheduler.moved(second);
    assert.deepEqual(t.take(third, '3y 4z 5x 6w').drainLines(), ['start a0:6']);
    assert.deepEqual(t.finish('a0:5').drainLines(), ['start a0:5']);
    assert.deepEqual(t.finish('a0:4').drainLines(), ['start a0:4']);
    assert.equal(t.scheduler.records, 5);
  });

  test('a position change cancels a pending retry but waits for a dead letter in flight', () => {
    const [before, after] = [owned('a', 0), owned('a', 0)];
    const t = new Transcript({ order: 'key' }).take(before, '1x 2y');
    t.scheduler.backOff(t.task('a0:1'));
    t.scheduler.startRecovery(t.task('a0:2'));
    t.drainLines();
    t.scheduler.moved(before);
    assert.deepEqual(t.collect().drainLines(), ['cancel a0:1']);
    assert.deepEqual(t.take(after, '1x 2y').drainLines(), ['start a0:1']);
    const deadLetterTask = t.task('a0:2');
    t.scheduler.finish(deadLetterTask);
    assert.deepEqual(t.collect().drainLines(), ['start a0:2']);
  });

  test('removing a partition frees the slots of tasks from its earlier position', () => {
    const [before, after, other] = [owned('a', 0), owned('a', 0), owned('b', 0)];
    const t = new Transcript({ concurrency: 1 }).take(before, '1').take(other, '7');
    t.scheduler.moved(before);
    assert.deepEqual(t.collect().drainLines(), ['start a0:1']);
    t.scheduler.remove(after);
    assert.deepEqual(t.collect().drainLines(), ['start b0:7']);
  });

  test('drops outdated tasks when the partition is removed or the run ends', () => {
    const [before, after] = [owned('a', 0), owned('a', 0)];
    const t = new Transcript().take(before, '1');
    t.scheduler.moved(before);
    t.scheduler.remove(after);
    assert.equal(t.scheduler.totalActiveTasks, 0);
    const other = new Transcript().take(owned('a', 1), '1');
    other.scheduler.moved(other.task('a1:1').queue.partition.partition);
    other.scheduler.dropOutdated();
    assert.deepEqual([other.scheduler.totalActiveTasks, other.scheduler.running], [0, 0]);
  });
});
