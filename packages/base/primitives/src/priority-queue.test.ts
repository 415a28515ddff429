import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { PriorityQueue } from './priority-queue.ts';

void test('peek() matches a plain map for any sequence of sets and deletes', () => {
  const step = fc.record({
    key: fc.integer({ min: 0, max: 20 }),
    priority: fc.option(fc.nat({ max: 100 }), { nil: undefined }),
  });
  fc.assert(
    fc.property(fc.array(step, { maxLength: 300 }), (steps) => {
      const queue = new PriorityQueue<number>();
      const model = new Map<number, number>();
      for (const { key, priority } of steps) {
        if (priority === undefined) {
          queue.delete(key);
          model.delete(key);
        } else {
          queue.set(key, priority);
          model.set(key, priority);
        }
        const lowest = queue.peek();
        assert.equal(lowest?.priority ?? Infinity, Math.min(...model.values()));
        if (lowest !== undefined) assert.equal(model.get(lowest.key), lowest.priority);
      }
    }),
  );
});
