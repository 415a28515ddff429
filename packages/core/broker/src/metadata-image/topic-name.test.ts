import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { findCollidingTopic, validateTopicName } from './topic-name.ts';

describe('a topic name', () => {
  for (const name of ['a', 'A-z_0.9', '...', '_', '__consumer_offsets', 'x'.repeat(249)]) {
    it(`can be '${name.slice(0, 20)}'`, () => assert.equal(validateTopicName(name), undefined));
  }
  for (const name of ['', '.', '..', 'x'.repeat(250), 'a b', 'a/b', '../a', 'ä', 'a\n', 'a\0']) {
    it(`cannot be ${JSON.stringify(name).slice(0, 20)}`, () =>
      assert.ok(validateTopicName(name)?.startsWith('Topic name is invalid: ')));
  }

  it('collides with a name that differs only in . and _', () => {
    const topics = ['a.b', 'c'];
    assert.equal(findCollidingTopic('a_b', topics), 'a.b');
    assert.equal(findCollidingTopic('a.b', topics), undefined);
    assert.equal(findCollidingTopic('a-b', topics), undefined);
    assert.equal(findCollidingTopic('a_b.', topics), undefined);
  });
});
