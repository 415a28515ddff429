import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applyChanges, emptyImage } from '../../metadata-image/apply-change.ts';
import type { PartitionImage } from '../../metadata-image/image.ts';
import { ReplicaPlacer } from './replica-placement.ts';

/** Places partitions on brokers 0, 1, ... that are in these racks. */
const place = (
  racks: readonly (string | null)[],
  count: number,
  replicationFactor: number,
): (readonly number[])[] => {
  const brokers = racks.map((rack, id) => ({ id, host: 'h', port: 1, rack }));
  const image = applyChanges(emptyImage(), [{ kind: 'brokers-set', brokers }]);
  const placed = new ReplicaPlacer(image).place(count, replicationFactor) as readonly PartitionImage[];
  return placed.map(({ replicas }) => replicas);
};

describe('replica placement', () => {
  it('is round-robin without racks', () => {
    assert.deepEqual(place([null, null, null], 6, 3), [
      [0, 1, 2],
      [1, 2, 0],
      [2, 0, 1],
      [0, 2, 1],
      [1, 0, 2],
      [2, 1, 0],
    ]);
  });

  it('puts one replica in each rack and the same number on each broker', () => {
    const racks = ['a', 'a', 'b', 'b', 'c', 'c'];
    const placed = place(racks, 36, 3);
    for (const replicas of placed) {
      assert.deepEqual(new Set(replicas.map((id) => racks[id])), new Set(['a', 'b', 'c']));
    }
    for (const id of racks.keys()) {
      assert.equal(placed.filter(([leader]) => leader === id).length, 6);
      assert.equal(placed.filter((replicas) => replicas.includes(id)).length, 18);
    }
  });

  it('spreads replicas as evenly as possible over few or unequal racks', () => {
    for (const replicas of place(['a', 'a', 'b', 'b'], 8, 3)) {
      assert.equal(new Set(replicas.map((id) => id < 2)).size, 2);
    }
    for (const replicas of place(['a', 'b', 'b', 'b'], 12, 2)) assert.ok(replicas.includes(0));
  });
});
