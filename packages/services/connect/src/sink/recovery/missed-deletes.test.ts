import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DAY, SimulatedConnect } from '../../../test-support/simulated-connect.ts';
import { OffsetCommitter } from '../offset-committer.ts';
import { findMissedDeletes } from './missed-deletes.ts';

const PARTITION = { topic: 'rows', partition: 0 };

test('warns of missed deletes only if the unread records are older than their tombstones can be', () =>
  SimulatedConnect.run(async (simulation) => {
    const { kafka, logger } = simulation;
    await kafka.admin.topics.create({
      topic: 'rows',
      partitions: 1,
      configs: { 'cleanup.policy': 'compact' },
    });
    await kafka.producer().sendMany(
      'rows',
      ['a', 'b', 'c'].map((key) => ({ key, value: key })),
    );
    (await kafka.admin.groups.alterOffsets('shop', [{ ...PARTITION, offset: 1 }])).orThrow();
    const find = (startedAtMs?: number) =>
      findMissedDeletes(
        {
          kafka,
          logger,
          group: 'shop',
          committer: {
            trackStartTime: () => startedAtMs,
            trackDifference: (_, __, isLate) => (isLate ? 0 : undefined),
          },
        },
        PARTITION,
        new AbortController().signal,
      );
    assert.equal(await find(), undefined);
    simulation.cluster.scheduler.clock.jump(2 * DAY);
    assert.match((await find())!, /can keep deleted rows/);
    assert.equal(
      await find(kafka.cluster.clock.now()),
      undefined,
      'the sink has only just filled its replica',
    );
  }));

test('says since when the replica differs, also after it has caught up and restarted, until a reset', () =>
  SimulatedConnect.run(async (simulation) => {
    const { kafka, logger } = simulation;
    const { clock } = simulation.cluster.scheduler;
    const { signal } = new AbortController();
    await kafka.admin.topics.create({
      topic: 'rows',
      partitions: 1,
      configs: { 'cleanup.policy': 'compact' },
    });
    await kafka.producer().sendMany(
      'rows',
      ['a', 'b', 'c'].map((key) => ({ key, value: key })),
    );
    const commit = async (offsets: Parameters<typeof kafka.admin.groups.alterOffsets>[1]) =>
      (await kafka.admin.groups.alterOffsets('shop', offsets)).orThrow();
    const catchUp = async () => {
      const backup = { onCommit() {} };
      const committer = new OffsetCommitter({ clock, consumer: { commit }, config: {}, backup } as never);
      const warning = await findMissedDeletes({ kafka, logger, group: 'shop', committer }, PARTITION, signal);
      const pipeline = {
        partition: { ...PARTITION, signal },
        durable: 3,
        committed: 0,
        position: { offset: 3, marks: [] },
      };
      await committer.commit([pipeline as never]);
      return warning;
    };
    await commit([{ ...PARTITION, offset: 1 }]);
    clock.jump(2 * DAY);
    const warning = await catchUp();
    assert.match(warning!, /has differed from its source since \d{4}-/);
    clock.jump(DAY);
    assert.equal(await catchUp(), warning);
    assert.equal(await catchUp(), warning);
    await commit([{ ...PARTITION, offset: 0 }]);
    assert.equal(await catchUp(), undefined);
  }));
