import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { TopicNameIndex } from './topic-names.ts';

const id = (topicId: string, partition = 0, topic = 't') => ({ topic, topicId, partition });

/** Registers the partitions and returns the number of cleanups triggered. */
function countCleanups(names: TopicNameIndex, ids: readonly ReturnType<typeof id>[]): number {
  let cleanups = 0;
  for (const partitionId of ids)
    void names.register(partitionId, async () => {
      cleanups += 1;
    });
  return cleanups;
}

describe('TopicNameIndex', () => {
  it('triggers a cleanup only if another topic ID had the name', () => {
    const names = new TopicNameIndex([id('a'), id('a', 1)]);
    assert.equal(countCleanups(names, [id('a'), id('a', 1), id('a', 2), id('x', 0, 'new')]), 0);
    assert.equal(countCleanups(names, [id('b'), id('b', 1)]), 1);
  });

  it('triggers a cleanup for either ID if two topics share a name at startup', () => {
    for (const topicId of ['a', 'b'])
      assert.equal(
        countCleanups(new TopicNameIndex([id('a'), id('b', 1)]), [id(topicId), id(topicId, 1)]),
        1,
      );
  });

  it('frees the name once all partitions are removed', () => {
    const names = new TopicNameIndex([id('a'), id('a', 1)]);
    names.unregister(id('a'));
    names.unregister(id('a', 1));
    assert.equal(countCleanups(names, [id('b')]), 0);
  });

  it('retries a failed cleanup', async () => {
    const names = new TopicNameIndex([id('a')]);
    await assert.rejects(names.register(id('b'), () => Promise.reject(new Error('disk'))));
    assert.equal(countCleanups(names, [id('b')]), 1);
  });
});
