import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { MetadataImage } from '../../metadata-image/image.ts';
import { listExpired } from './deleted-topics.ts';

const LARGE = {
  partitions: { leaderEpochs: Array.from({ length: 25_000 }, () => 1) },
  metadata: { configs: { large: 'x'.repeat(3 << 20) } },
};

for (const [limit, large] of Object.entries(LARGE))
  test(`a principal that exceeds the limit of ${limit} loses only its own oldest topics`, () => {
    const topics = ['alice', 'mallory', 'mallory', 'mallory'].map((deletedBy, index) => ({
      name: `t${index}`,
      deletedBy,
      deletedAtMs: index + 1,
      leaderEpochs: [1],
      ...(deletedBy === 'mallory' && large),
    }));
    const deletedTopics = new Map(topics.map((topic) => [topic.name, [topic]]));
    const image = { deletedTopics, undeletions: new Map() } as unknown as MetadataImage;
    assert.deepEqual(
      listExpired(image, 0).map(({ name }) => name),
      ['t2', 't1'],
    );
  });
