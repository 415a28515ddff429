import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import type { OwnedPartition } from '../record-source.ts';
import { WorkSchedule, type ScheduleLimits } from './work-schedule.ts';
import type { Work } from './work.ts';

interface Fake {
  readonly offset: number;
  readonly key: string;
}

const LIMITS: ScheduleLimits = {
  concurrency: 2,
  order: 'partition',
  batch: 1,
  maxRecords: 100,
  maxBytes: 1_000_000,
  maxRecordsOfPartition: 10,
};

function owned(topic: string, partition: number): OwnedPartition {
  return { topic, partition, signal: new AbortController().signal };
}

/** Wraps a scheduler and records its effects as text. */
class Transcript {
  readonly schedule: WorkSchedule<Fake>;
  readonly running = new Map<string, Work<Fake>>();
  readonly lines: string[] = [];

  constructor(limits: Partial<ScheduleLimits> = {}) {
    this.schedule = new WorkSchedule<Fake>(
      { ...LIMITS, ...limits },
      { offset: (record) => record.offset, lane: (record) => record.key, bytes: () => 10 },
    );
  }

  take(partition: OwnedPartition, records: string, nextOffset?: number): this {
    const parsed = records
      .split(' ')
      .filter((text) => text !== '')
      .map((text) => ({ offset: Number.parseInt(text, 10), key: text.replace(/^\d+/, '') }));
    this.schedule.taken({
      partition,
      records: parsed,
      nextOffset: nextOffset ?? (parsed.at(-1)?.offset ?? 0) + 1,
      highWatermark: 1000,
    });
    return this.note();
  }

  finish(name: string): this {
    this.schedule.finished(this.work(name));
    return this.note();
  }

  work(name: string): Work<Fake> {
    const work = this.running.get(name);
    assert(work !== undefined, `${name} is not running`);
    return work;
  }

  note(): this {
    for (const effect of this.schedule.drain()) {
      if (effect.kind === 'start' || effect.kind === 'cancel') {
        const name = nameOf(effect.work);
        if (effect.kind === 'start') this.running.set(name, effect.work);
        this.lines.push(`${effect.kind} ${name}`);
      } else {
        const at = `${effect.partition.topic}${effect.partition.partition}`;
        this.lines.push(effect.kind === 'done' ? `done ${at} ${effect.nextOffset}` : `${effect.kind} ${at}`);
      }
    }
    return this;
  }

  /** Returns the effects since the last call. */
  said(): string[] {
    return this.lines.splice(0);
  }
}

function nameOf(work: Work<Fake>): string {
  const { topic, partition } = work.lane.partition.partition;
  return `${topic}${partition}:${work.entries.map((entry) => entry.offset).join('+')}`;
}

describe('task scheduler', () => {
  test('order partition: runs one record per partition, and partitions concurrently', () => {
    const [a, b] = [owned('a', 0), owned('b', 0)];
    const t = new Transcript().take(a, '1 2').take(b, '7');
    assert.deepEqual(t.said(), ['start a0:1', 'start b0:7']);
    assert.deepEqual(t.finish('b0:7').said(), ['done b0 8']);
    assert.deepEqual(t.finish('a0:1').said(), ['start a0:2', 'done a0 2']);
  });

  test('order key: serializes each key, runs keys concurrently and reports only the completed prefix', () => {
    const a = owned('a', 0);
    const t = new Transcript({ order: 'key', concurrency: 3 }).take(a, '1x 2x 3y 5', 9);
    assert.deepEqual(t.said(), ['start a0:1', 'start a0:3', 'start a0:5']);
    assert.deepEqual(t.finish('a0:5').finish('a0:3').said(), []);
    assert.deepEqual(t.finish('a0:1').said(), ['start a0:2', 'done a0 2']);
    assert.deepEqual(t.finish('a0:2').said(), ['done a0 9']);
  });

  test('a backoff frees the slot but blocks the queue', () => {
    const [a, b] = [owned('a', 0), owned('b', 0)];
    const t = new Transcript({ concurrency: 1 }).take(a, '1 2').take(b, '7 8');
    assert.deepEqual(t.said(), ['start a0:1']);
    const poisoned = t.work('a0:1');
    t.schedule.waits(poisoned);
    assert.deepEqual(t.note().said(), ['start b0:7']);
    t.schedule.retry(poisoned);
    assert.deepEqual(t.note().said(), []);
    assert.deepEqual(
      t.finish('b0:7').said(),
      ['start a0:1', 'done b0 8'],
      'a retry starts before new tasks',
    );
    assert.equal(poisoned.attempt, 2);
  });

  test('a dead letter in flight frees the slot but blocks the queue', () => {
    const [a, b] = [owned('a', 0), owned('b', 0)];
    const t = new Transcript({ concurrency: 1 }).take(a, '1 2').take(b, '7');
    t.said();
    t.schedule.settles(t.work('a0:1'));
    assert.deepEqual(t.note().said(), ['start b0:7']);
    assert.deepEqual(t.finish('a0:1').said(), ['done a0 2']);
    assert.deepEqual(t.finish('b0:7').said(), ['start a0:2', 'done b0 8']);
  });

  test('revoke starts nothing new, cancels retries and lets running tasks finish', () => {
    const a = owned('a', 0);
    const t = new Transcript({ order: 'none', concurrency: 3 }).take(a, '1 2 3 4');
    t.said();
    t.schedule.waits(t.work('a0:2'));
    assert.deepEqual(t.note().said(), ['start a0:4']);
    t.schedule.giveUp(a);
    assert.deepEqual(t.note().said(), ['cancel a0:2']);
    assert.deepEqual(t.take(a, '5').said(), []);
    assert.deepEqual(t.finish('a0:1').said(), ['done a0 2']);
    assert.deepEqual(t.finish('a0:3').finish('a0:4').said(), [], '2 was cancelled, so no later offset is done');
    assert.equal(t.schedule.inWork(a), 0);
    assert.equal(t.schedule.records, 0);
  });

  test('remove frees the slots of running tasks and ignores their results', () => {
    const [a, b] = [owned('a', 0), owned('b', 0)];
    const t = new Transcript({ concurrency: 1 }).take(a, '1 2').take(b, '7');
    t.said();
    const running = t.work('a0:1');
    t.schedule.forget(a);
    assert.deepEqual(t.note().said(), ['start b0:7']);
    t.schedule.finished(running);
    assert.deepEqual(t.note().said(), []);
  });

  test('holds a partition at its limit and releases it when half is finished', () => {
    const a = owned('a', 0);
    const t = new Transcript({ maxRecordsOfPartition: 4 }).take(a, '1 2 3 4');
    assert.deepEqual(t.said(), ['hold a0', 'start a0:1']);
    assert.deepEqual(t.finish('a0:1').said(), ['start a0:2', 'done a0 2']);
    assert.deepEqual(t.finish('a0:2').said(), ['release a0', 'start a0:3', 'done a0 3']);
  });

  test('an idle partition may still poll one record when the budget is exhausted', () => {
    const [a, b] = [owned('a', 0), owned('b', 0)];
    const t = new Transcript({ maxRecords: 4, maxRecordsOfPartition: 8 }).take(a, '1 2 3 4');
    assert.deepEqual(t.said(), ['hold a0', 'start a0:1']);
    assert.equal(t.schedule.takeSize, 1);
    assert.deepEqual(t.take(b, '7').said(), ['hold b0', 'start b0:7']);
    assert.deepEqual(t.finish('b0:7').said(), ['release b0', 'done b0 8']);
  });

  test('advances the done offset past transaction markers', () => {
    const a = owned('a', 0);
    const t = new Transcript().take(a, '', 4);
    assert.deepEqual(t.said(), ['done a0 4']);
    t.take(a, '4').take(a, '', 6);
    assert.deepEqual(t.finish('a0:4').said(), ['start a0:4', 'done a0 6']);
  });

  test('batches consecutive records of one queue', () => {
    const a = owned('a', 0);
    const t = new Transcript({ batch: 3 }).take(a, '1 2 3 4');
    assert.deepEqual(t.said(), ['start a0:1+2+3']);
    const work = t.work('a0:1+2+3');
    t.schedule.finishedEntry(work, work.entries[0]!);
    assert.deepEqual(t.note().said(), ['done a0 2']);
    assert.deepEqual(t.finish('a0:1+2+3').said(), ['start a0:4', 'done a0 4']);
  });

  test('a position change drops queued records and waits for running ones without counting them', () => {
    const [before, after, other] = [owned('a', 0), owned('a', 0), owned('b', 0)];
    const t = new Transcript({ concurrency: 3 }).take(before, '5 6 7').take(other, '1');
    assert.deepEqual(t.said(), ['start a0:5', 'start b0:1']);
    t.schedule.moved(before);
    assert.deepEqual(t.take(after, '0 1').said(), [], '5 is still running');
    assert.equal(t.schedule.inWork(after), 1);
    assert.deepEqual(t.finish('a0:5').said(), ['start a0:0'], '5 is not reported as done');
    assert.deepEqual(t.finish('a0:0').said(), ['start a0:1', 'done a0 1']);
    assert.deepEqual(t.take(before, '8').said(), [], 'a late poll for the old position is ignored');
  });

  test('order key: a replayed key waits only for its own handler, across several seeks', () => {
    const [first, second, third] = [owned('a', 0), owned('a', 0), owned('a', 0)];
    const t = new Transcript({ concurrency: 5, order: 'key' }).take(first, '5x 6y');
    assert.deepEqual(t.said(), ['start a0:5', 'start a0:6']);
    t.schedule.moved(first);
    assert.deepEqual(t.take(second, '4z 5x').said(), ['start a0:4']);
    t.schedule.moved(second);
    assert.deepEqual(t.take(third, '3y 4z 5x 6w').said(), ['start a0:6']);
    assert.deepEqual(t.finish('a0:5').said(), ['start a0:5']);
    assert.deepEqual(t.finish('a0:4').said(), ['start a0:4']);
    assert.equal(t.schedule.records, 5);
  });

  test('a position change cancels a pending retry but waits for a dead letter in flight', () => {
    const [before, after] = [owned('a', 0), owned('a', 0)];
    const t = new Transcript({ order: 'key' }).take(before, '1x 2y');
    t.schedule.waits(t.work('a0:1'));
    t.schedule.settles(t.work('a0:2'));
    t.said();
    t.schedule.moved(before);
    assert.deepEqual(t.note().said(), ['cancel a0:1']);
    assert.deepEqual(t.take(after, '1x 2y').said(), ['start a0:1']);
    const letter = t.work('a0:2');
    t.schedule.finished(letter);
    assert.deepEqual(t.note().said(), ['start a0:2']);
  });

  test('removing a partition frees the slots of tasks from its earlier position', () => {
    const [before, after, other] = [owned('a', 0), owned('a', 0), owned('b', 0)];
    const t = new Transcript({ concurrency: 1 }).take(before, '1').take(other, '7');
    t.schedule.moved(before);
    assert.deepEqual(t.note().said(), ['start a0:1']);
    t.schedule.forget(after);
    assert.deepEqual(t.note().said(), ['start b0:7']);
  });

  test('drops outdated tasks when the partition is removed or the run ends', () => {
    const [before, after] = [owned('a', 0), owned('a', 0)];
    const t = new Transcript().take(before, '1');
    t.schedule.moved(before);
    t.schedule.forget(after);
    assert.equal(t.schedule.allInWork, 0);
    const again = new Transcript().take(owned('a', 1), '1');
    again.schedule.moved(again.work('a1:1').lane.partition.partition);
    again.schedule.forgetMoved();
    assert.deepEqual([again.schedule.allInWork, again.schedule.running], [0, 0]);
  });
});
