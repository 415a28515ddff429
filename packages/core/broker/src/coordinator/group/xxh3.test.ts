import assert from 'node:assert/strict';
import { test } from 'node:test';
import { xxh3 } from './topic-hash.ts';

/**
 * Hashes from the reference implementation (xxhash 0.8), by input length. They cover the boundaries of each
 * code path.
 */
const HASHES: Readonly<Record<number, string>> = {
  4: '57648c318a7a307e',
  8: 'b0fb3e3c3f94990a',
  9: '8aca5cb309437c2e',
  16: '2bd926d88792965a',
  17: '621f018aad19b14a',
  128: '104c5158a0b84b98',
  129: '4fde2d10f0bcdfea',
  240: 'c8fcaf51fec964b0',
  241: 'ee80e3642dbe5d90',
  1024: 'b29a0eb57f6d9a67',
  1025: '4fc94c4a42c6553c',
  5000: '912184915add6822',
};

test('matches the reference implementation for every input size class', () => {
  for (const [length, hash] of Object.entries(HASHES)) {
    const input = Buffer.from(
      Array.from({ length: Number(length) }, (_, at) => (at * 7 + Number(length)) % 251),
    );
    assert.equal(xxh3(input).toString(16).padStart(16, '0'), hash, `${length} bytes`);
  }
});
