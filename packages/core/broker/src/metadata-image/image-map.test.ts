import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { forkMap } from './image-map.ts';

/** Large enough to be shared instead of copied. */
const INITIAL = new Map(Array.from({ length: 1200 }, (_, key) => [key, `before ${key}`]));

test("each image's map reflects its own changes and is not affected by later ones", () =>
  fc.assert(
    fc.property(
      fc.array(
        fc.array(fc.record({ key: fc.integer({ min: 1190, max: 1900 }), deleted: fc.boolean() }), {
          maxLength: 600,
          size: 'max',
        }),
        { maxLength: 8 },
      ),
      (images) => {
        let map: ReadonlyMap<number, string> = INITIAL;
        const model = new Map(INITIAL);
        const published: [ReadonlyMap<number, string>, [number, string][]][] = [];
        for (const [image, changes] of images.entries()) {
          const next = forkMap(map);
          assert.deepEqual([...next], [...map]);
          for (const { key, deleted } of changes) {
            if (deleted) {
              next.delete(key);
              model.delete(key);
            } else {
              next.set(key, `image ${image}`);
              model.set(key, `image ${image}`);
            }
          }
          published.push([next, sorted(model)]);
          map = next;
        }
        for (const [image, entries] of published) {
          assert.deepEqual(sorted(image), entries);
          assert.deepEqual(
            [...image.values()],
            [...image].map(([, value]) => value),
          );
          assert.equal(image.size, entries.length);
          assert.ok(entries.every(([key, value]) => image.get(key) === value && image.has(key)));
          assert.equal(image.get(-1), undefined);
        }
      },
    ),
    { numRuns: 30, endOnFailure: true },
  ));

function sorted(map: Iterable<[number, string]>): [number, string][] {
  return [...map].sort(([a], [b]) => a - b);
}
