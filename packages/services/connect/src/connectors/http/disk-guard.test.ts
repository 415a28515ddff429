import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { DiskGuard } from './disk-guard.ts';

const MIB = 2 ** 20;
const NO_DISK = { totalBytes: -1, usableBytes: -1 };

for (const [totalMib, reservedMib] of [
  [400, 100],
  [1_000_000, 4096],
] as const)
  test(`leaves ${reservedMib} of ${totalMib} MiB in an instant flood, and resumes when there is space`, async () => {
    const clock = new SimulatedClock();
    const disk = { totalBytes: totalMib * MIB, usableBytes: (reservedMib + 300) * MIB };
    const guard = new DiskGuard(clock, async () => [NO_DISK, disk]);
    while (disk.usableBytes > 0 && (await guard.admit(65_536))) disk.usableBytes -= 3 * 65_536;
    assert.equal(Math.floor(disk.usableBytes / MIB), reservedMib);
    assert.equal(guard.isFull, true);
    disk.usableBytes += 10 * MIB;
    clock.advance(1000);
    assert.deepEqual([await guard.admit(1), guard.isFull], [true, false]);
  });

test('keeps its decision and warns while it cannot measure, and notices other producers', async () => {
  const clock = new SimulatedClock();
  let usableBytes: number | undefined;
  const guard = new DiskGuard(clock, async () => {
    if (usableBytes === undefined) throw new Error('timeout');
    return [{ totalBytes: 400 * MIB, usableBytes }];
  });
  const seen = [];
  for (usableBytes of [undefined, 400 * MIB, 0, undefined]) {
    clock.advance(1000);
    await guard.admit(1);
    await new Promise(setImmediate);
    seen.push(`${await guard.admit(1)}${guard.warning === undefined ? '' : ', warns'}`);
  }
  assert.deepEqual(seen, ['true, warns', 'true', 'false', 'false, warns']);
});
