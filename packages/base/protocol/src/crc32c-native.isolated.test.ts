// Runs in its own process, because other tests would already have loaded the library.
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { test } from 'node:test';
import { NATIVE_CRC_LOAD_THRESHOLD, crc32cEngine as nativeEngine } from './crc32c-native.ts';
import { crc32cEngine as tableEngine } from './crc32c-table.ts';

test('loads the native library only for the first large input', () => {
  const { cache } = createRequire(import.meta.url);
  const loaded = (): boolean => Object.keys(cache).some((path) => path.includes('@node-rs'));
  const long = new Uint8Array(NATIVE_CRC_LOAD_THRESHOLD).fill(7);
  nativeEngine(long, 1, long.length, 0);
  assert.equal(loaded(), false);
  assert.equal(nativeEngine(long, 0, long.length, 5), tableEngine(long, 0, long.length, 5));
  assert.equal(loaded(), true);
});
