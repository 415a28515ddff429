import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crc32 } from 'node:zlib';
import { SeededRandom } from '@moldau/runtime/simulated';
import { convertOwnerRecord, unseal } from './from-3.ts';
import encrypted from './samples/format-3-with-key.json' with { type: 'json' };
import plain from './samples/format-3.json' with { type: 'json' };

const SECRET = 'k'.repeat(32);
const FIRST = 'owner/000000000001';
const SECOND = 'owner/000000000002';
const ENCRYPTED = Buffer.from(encrypted[FIRST], 'base64');
const PLAIN = Buffer.from(plain[FIRST], 'base64');

test('opens an object only with its own key, or only without one', () => {
  assert.throws(() => unseal(FIRST, ENCRYPTED, undefined), { code: 'WRONG_KEY', message: /is encrypted\./ });
  assert.throws(() => unseal(FIRST, ENCRYPTED, 'other'), { code: 'WRONG_KEY', message: /another key/ });
  assert.throws(() => unseal(FIRST, PLAIN, SECRET), { code: 'WRONG_KEY', message: /forged/ });
});

test('rejects a renamed object, also with a valid checksum', () => {
  assert.throws(() => unseal(SECOND, ENCRYPTED, SECRET), { code: 'DAMAGED', message: /checksum/ });
  const renamed = Buffer.from(ENCRYPTED);
  renamed.writeUInt32BE(crc32(renamed.subarray(0, -4), crc32(SECOND)), renamed.length - 4);
  assert.throws(() => unseal(SECOND, renamed, SECRET), { code: 'DAMAGED', message: /altered or renamed/ });
});

for (const [stored, secret] of [
  [PLAIN, undefined],
  [ENCRYPTED, SECRET],
] as const)
  test(`writes ${secret ? 'encrypted' : 'plain'} owner records in format 3 up to the first claim`, () => {
    const key = { secret, random: new SeededRandom(1) };
    const first = convertOwnerRecord(FIRST, stored, key);
    assert.partialDeepStrictEqual(first.record, { sequence: 1, kind: 'claim', address: 'n0-broker:9092' });
    for (const [kind, claimSequence] of [
      ['question', 1],
      ['claim', 2],
    ] as const) {
      const record = { ...(first.record as object), sequence: 2, kind };
      const body = Buffer.concat(first.sealNext!(SECOND, record));
      assert.partialDeepStrictEqual(JSON.parse(unseal(SECOND, body, secret).toString()), { claimSequence });
      const second = convertOwnerRecord(SECOND, body, key);
      assert.deepEqual(second.record, record);
      assert.equal(second.sealNext === undefined, kind === 'claim');
    }
  });
