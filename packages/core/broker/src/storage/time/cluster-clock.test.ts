import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { recordingLogger } from '../../../test-support/recording-logger.ts';
import { ClusterClock } from './cluster-clock.ts';

const SERVER_MS = 1_800_000_000_000;
const DAYS_8 = 8 * 86_400_000;

function setUp(skewMs: number) {
  const local = new SimulatedClock({ startMs: SERVER_MS + skewMs });
  const lines: string[] = [];
  const clock = new ClusterClock(local, recordingLogger(lines, 'info'));
  clock.synchronize(SERVER_MS, 0);
  return { local, clock, lines };
}

describe('ClusterClock', () => {
  for (const skewMs of [DAYS_8, -DAYS_8]) {
    it(`shows the server's time and warns once when the local clock is off by ${skewMs} ms`, () => {
      const { local, clock, lines } = setUp(skewMs);
      local.advance(1000);
      clock.synchronize(SERVER_MS + 1000, 1000);
      assert.equal(clock.now(), SERVER_MS + 1000);
      assert.equal(lines.length, 1);
      assert.match(lines[0]!, new RegExp(`"warn".*"clock.skew","skewMs":${skewMs}`));
      local.jump(-skewMs);
      clock.synchronize(SERVER_MS + 1000, 1000);
      assert.match(lines[1]!, /"info".*clock.skew_resolved/);
    });
  }

  it('ignores a local jump before the next reading', () => {
    const { local, clock } = setUp(0);
    local.jump(DAYS_8);
    assert.equal(clock.now(), SERVER_MS);
  });

  it('does not mistake a slow response for skew', () => {
    const { local, clock, lines } = setUp(0);
    local.advance(8000);
    clock.synchronize(SERVER_MS + 1, 0);
    assert.deepEqual([clock.now(), lines], [SERVER_MS + 8000, []]);
  });
});
