// Property tests of the consumer protocol codec, including arbitrary input from other clients.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import fc from 'fast-check';

import {
  encodeAssignment,
  decodeAssignment,
  encodeSubscription,
  decodeSubscription,
} from './subscription-codec.ts';

const partition = fc.record({ topic: fc.string({ maxLength: 8 }), partition: fc.nat({ max: 1_000 }) });
const partitions = fc.uniqueArray(partition, {
  maxLength: 12,
  selector: ({ topic, partition: number }) => `${topic}/${number}`,
});
const subscription = fc.record({
  topics: fc.uniqueArray(fc.string({ maxLength: 8 }), { maxLength: 6 }),
  owned: partitions,
  generation: fc.integer({ min: -1, max: 2 ** 31 - 1 }),
  userData: fc.option(fc.uint8Array({ maxLength: 16 })),
  rack: fc.option(fc.string({ maxLength: 4 })),
});

const sorted = (list: readonly { readonly topic: string; readonly partition: number }[]): string[] =>
  list.map(({ topic, partition: number }) => `${topic}/${number}`).toSorted();

test('round-trips subscriptions and assignments', () => {
  fc.assert(
    fc.property(subscription, (original) => {
      const read = decodeSubscription('m', 'i', encodeSubscription(original));
      assert.deepEqual(
        { ...read, owned: sorted(read.owned), userData: read.userData && [...read.userData] },
        {
          ...original,
          memberId: 'm',
          groupInstanceId: 'i',
          owned: sorted(original.owned),
          userData: original.userData && [...original.userData],
        },
      );
    }),
  );
  fc.assert(
    fc.property(partitions, (original) => {
      assert.deepEqual(sorted(decodeAssignment(encodeAssignment(original))!), sorted(original));
    }),
  );
});

test('decodes a newer version as the highest known one and ignores trailing bytes', () => {
  fc.assert(
    fc.property(subscription, fc.uint8Array({ maxLength: 9 }), (original, more) => {
      const bytes = Uint8Array.from([...encodeSubscription(original), ...more]);
      bytes.set([0, 77]);
      assert.deepEqual(decodeSubscription('m', null, bytes).topics, original.topics);
    }),
  );
});

test('never throws on random, truncated or mutated bytes', () => {
  const bytes = fc.oneof(
    fc.uint8Array({ maxLength: 64 }),
    fc.tuple(subscription, fc.nat(), fc.nat({ max: 255 })).map(([original, at, byte]) => {
      const written = encodeSubscription(original).slice();
      written[at % written.length] = byte;
      return written;
    }),
    fc.tuple(partitions, fc.nat(), fc.nat({ max: 255 })).map(([original, at, byte]) => {
      const written = encodeAssignment(original).slice();
      written[at % written.length] = byte;
      return written;
    }),
    fc.tuple(subscription, fc.nat()).map(([original, at]) => {
      const written = encodeSubscription(original);
      return written.subarray(0, at % written.length);
    }),
  );
  fc.assert(
    fc.property(bytes, (input) => {
      assert.ok(Array.isArray(decodeSubscription('m', null, input).topics));
      const read = decodeAssignment(input);
      assert.ok(read === undefined || Array.isArray(read));
    }),
    { numRuns: 2_000 },
  );
});
