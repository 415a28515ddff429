import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crc32c } from '@moldau/protocol/records';
import { convertManifest } from './from-1.ts';
import sample from './samples/format-1.json' with { type: 'json' };

const STORED = Buffer.from(sample['generations/000001/manifests/0000000/000'], 'base64');
const SUPPLEMENT = { backupId: 'id', location: 'here', parent: null };
const KEY = '0O1_gBHEXhmfmLU4JAszWQ-0';

function alter(pattern: RegExp, replacement: string): Buffer {
  const body = Buffer.from(STORED.toString().split('\n')[1]!.replaceAll(pattern, replacement));
  return Buffer.concat([
    Buffer.from(`moldau-backup 1 ${crc32c(body).toString(16).padStart(8, '0')}\n`),
    body,
  ]);
}

test('gives each chunk the start of its copy', () => {
  const { objects } = convertManifest(alter(/"since":0/g, '"since":7'), SUPPLEMENT);
  const chunks = [{ key: KEY, since: 7, bytes: 70, endOffset: 1 }];
  assert.deepEqual(objects, [
    { sequence: 0, name: '4cf9476edd543697', bytes: 70, crc: 1_565_000_310, chunks },
  ]);
});

test('takes every 256th manifest for a checkpoint', () => {
  const isCheckpoint = (sequence: number): boolean =>
    convertManifest(alter(/"sequence":0/g, `"sequence":${sequence}`), SUPPLEMENT).isCheckpoint;
  assert.deepEqual([0, 1, 255, 256, 257, 512].filter(isCheckpoint), [0, 256, 512]);
});

test('rejects a manifest with a changed byte', () => {
  for (const position of [0, 20, 24, 25, STORED.length - 1]) {
    const changed = Buffer.from(STORED);
    changed[position]! ^= 1;
    assert.throws(() => convertManifest(changed, SUPPLEMENT), { code: 'DAMAGED' });
  }
});

test('gives an object without a CRC one that no content has', () => {
  const converted = JSON.stringify(convertManifest(alter(/,"crc":\d+/g, ''), SUPPLEMENT));
  assert.deepEqual(converted.match(/"crc":-?\d+/g), ['"crc":-1', '"crc":-1']);
});
