// Timestamp lookups and deletions, with a dense time index and tiny pages.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { overrideLimits } from '@moldau/primitives';
import {
  commitGroup,
  describeOnBothBackends,
  openPartition,
} from '../../../../test-support/storage/cluster/tables-fixture.ts';
import { range } from '../../../../test-support/storage/log-fixture.ts';

const TIMESTAMPS = [-1, 1, 3, 2, 3, 4, 9, 5, -1, 6, 7, 2, 7, 0];

await describeOnBothBackends('the time index', (setUp) => {
  it('finds unordered timestamps, also after the largest one is deleted', async () => {
    using _limits = overrideLimits(() => 2);
    const fixture = await setUp();
    const { sequencer } = fixture;
    const to = await openPartition(fixture, 0, 0);
    for (const [from, maxTimestamp] of TIMESTAMPS.entries()) {
      const group = commitGroup({ to, from, texts: ['x'] });
      await sequencer.commit({ ...group, rows: [{ ...group.rows[0]!, maxTimestamp }] });
      await sequencer.materializer.materializeOwn();
    }
    for (const start of [0, 7, 11]) {
      const moved = await sequencer.moveStart({ logId: to.logId, leaderEpoch: 0 }, start);
      assert.deepEqual(moved, { startOffset: start, freedBytes: start });
      const first = (min: number): number => TIMESTAMPS.findIndex((time, at) => at >= start && time >= min);
      for (const time of range(0, 11))
        assert.equal((await sequencer.findByTimestamp(to.logId, start, time))?.baseOffset ?? -1, first(time));
      const largest = await sequencer.findMaxTimestamp(to.logId, start);
      assert.equal(largest?.baseOffset, first(Math.max(...TIMESTAMPS.slice(start))));
    }
  });
});
