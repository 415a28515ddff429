import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MAX_INT32 } from '@moldau/protocol';
import { buildBatch } from '@moldau/protocol/records';
import { GROUP_METADATA_TOPIC } from '../../config/internal-topics.ts';
import { emptyImage } from '../../metadata-image/apply-change.ts';
import { CoordinatorCopy } from './coordinator-copy.ts';

for (const [problem, name, leaderEpochs] of [
  ['is not an internal topic', 'orders', [0, 0]],
  ['has lost a partition', GROUP_METADATA_TOPIC, [0]],
  ['has the highest leader epoch', GROUP_METADATA_TOPIC, [0, MAX_INT32]],
  ['has a negative leader epoch', GROUP_METADATA_TOPIC, [0, -5]],
] as const)
  test(`rejects a coordinator's topic that ${problem}`, () => {
    const copy = new CoordinatorCopy(() => emptyImage());
    copy.add(name, 1, buildBatch({ records: [{ timestamp: 0, key: Buffer.of(1), value: Buffer.of(1) }] }));
    assert.throws(() => copy.finish(name, leaderEpochs), { name: 'MirrorError' });
  });
