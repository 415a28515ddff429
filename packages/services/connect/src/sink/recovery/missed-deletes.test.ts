import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DAY, SimulatedConnect } from '../../../test-support/simulated-connect.ts';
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
        { kafka, logger, group: 'shop', committer: { trackStartTime: () => startedAtMs } },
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
