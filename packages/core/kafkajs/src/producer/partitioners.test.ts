// The expected values come from the legacy hash of KafkaJS 2.2.4.

import assert from 'node:assert/strict';
import { it } from 'node:test';

import { legacyHash } from './partitioners.ts';

it('legacyHash matches KafkaJS 1', () => {
  const golden = {
    '': 275646684,
    a: -809885833,
    ab: -1686076413,
    abc: 1545667907,
    abcd: -2139815384,
    'key-17': -998510924,
    '21': -595812486,
    'order-4711-é': -452083688,
  };
  for (const [key, hash] of Object.entries(golden)) assert.equal(legacyHash(Buffer.from(key)), hash, key);
});
