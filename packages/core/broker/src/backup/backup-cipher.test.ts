import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crc32 } from 'node:zlib';
import { SeededRandom } from '@moldau/runtime/simulated';
import { BackupCipher } from './backup-cipher.ts';
import { BackupError } from './manifest.ts';

const random = new SeededRandom(1);
const cipher = new BackupCipher('key', random);
const seal = (by = cipher): Buffer => Buffer.concat(by.seal('name', Buffer.from('content')));

/** An attacker can compute the checksum. */
function withChecksum(name: string, body: Uint8Array): Buffer {
  const bytes = Buffer.concat([body, Buffer.alloc(4)]);
  bytes.writeUInt32BE(crc32(body, crc32(name)), body.length);
  return bytes;
}

test('hides the content, and never repeats a ciphertext', () => {
  assert(!seal().includes('content'));
  assert.notDeepEqual(seal().subarray(-27, -20), seal().subarray(-27, -20));
});

test('rejects a renamed, altered or truncated object with a valid checksum', () => {
  const body = seal().subarray(0, -4);
  assert.deepEqual(cipher.open('name', withChecksum('name', body)), Buffer.from('content'));
  assert.throws(() => cipher.open('other', withChecksum('other', body)), /altered or renamed/);
  for (const [index, byte] of body.entries())
    for (const forged of [body.with(index, byte ^ 1), body.subarray(0, index)])
      assert.throws(() => cipher.open('name', withChecksum('name', forged)), BackupError);
});

test('distinguishes a missing key, another key and a downgrade', () => {
  const plain = new BackupCipher(undefined, random);
  assert.throws(() => plain.open('name', seal()), /Pass its key/);
  assert.throws(() => new BackupCipher('other', random).open('name', seal()), /another key/);
  assert.throws(() => cipher.open('name', seal(plain)), /is not encrypted/);
});
