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

describe('the names of topics', () => {
  it('are looked at only when another topic had the name: opening a partition costs the same however many there are', () => {
    const names = new TopicNames([id('a'), id('a', 1)]);
    assert.equal(looksOf(names, [id('a'), id('a', 1), id('a', 2), id('x', 0, 'new')]), 0);
    assert.equal(looksOf(names, [id('b'), id('b', 1)]), 1);
  });

  it('of two topics at the start are looked at, whichever is opened', () => {
    for (const topicId of ['a', 'b'])
      assert.equal(looksOf(new TopicNames([id('a'), id('b', 1)]), [id(topicId), id(topicId, 1)]), 1);
  });

  it('are free once every partition is removed', () => {
    const names = new TopicNames([id('a'), id('a', 1)]);
    names.give(id('a'));
    names.give(id('a', 1));
    assert.equal(looksOf(names, [id('b')]), 0);
  });

  it('are looked at again when the others could not be removed', async () => {
    const names = new TopicNames([id('a')]);
    await assert.rejects(names.take(id('b'), () => Promise.reject(new Error('disk'))));
    assert.equal(looksOf(names, [id('b')]), 1);
  });
});
