import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { TopicNames } from './topic-names.ts';

const id = (topicId: string, partition = 0, topic = 't') => ({ topic, topicId, partition });

/** Registers the partitions and returns the number of cleanups triggered. */
function looksOf(names: TopicNames, ids: readonly ReturnType<typeof id>[]): number {
  let looks = 0;
  for (const each of ids)
    void names.take(each, async () => {
      looks += 1;
    });
  return looks;
}

describe('TopicNameIndex', () => {
  it('triggers a cleanup only if another topic ID had the name', () => {
    const names = new TopicNames([id('a'), id('a', 1)]);
    assert.equal(looksOf(names, [id('a'), id('a', 1), id('a', 2), id('x', 0, 'new')]), 0);
    assert.equal(looksOf(names, [id('b'), id('b', 1)]), 1);
  });

  it('triggers a cleanup for either ID if two topics share a name at startup', () => {
    for (const topicId of ['a', 'b'])
      assert.equal(looksOf(new TopicNames([id('a'), id('b', 1)]), [id(topicId), id(topicId, 1)]), 1);
  });

  it('frees the name once all partitions are removed', () => {
    const names = new TopicNames([id('a'), id('a', 1)]);
    names.give(id('a'));
    names.give(id('a', 1));
    assert.equal(looksOf(names, [id('b')]), 0);
  });

  it('retries a failed cleanup', async () => {
    const names = new TopicNames([id('a')]);
    await assert.rejects(names.take(id('b'), () => Promise.reject(new Error('disk'))));
    assert.equal(looksOf(names, [id('b')]), 1);
  });
});
