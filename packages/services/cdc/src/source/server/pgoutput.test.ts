import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ConnectorFailure } from '@moldau/connect/toolkit';
import { decodeMessage, formatLsn, parseLsn } from './pgoutput.ts';

/** A frame of WAL data at LSN 1/2. */
const frame = (body: string): Buffer =>
  Buffer.from(`w\0\0\0\x01\0\0\0\x02${'\0'.repeat(16)}${body}`, 'latin1');
const UPDATE = frame('U\0\0\0\x07K\0\x01t\0\0\0\x011N\0\x03t\0\0\0\x02\xc3\xa4nu');
const SAMPLES = [
  UPDATE,
  frame('R\0\0\0\x07public\0t\0d\0\x01\x01id\0\0\0\0\x17\xff\xff\xff\xff'),
  frame('T\0\0\0\x01\0\0\0\0\x07'),
  frame(`M\x01${'\0'.repeat(8)}prefix\0\0\0\0\x01x`),
];

test('distinguishes text, null and an unchanged TOAST value', () => {
  assert.deepEqual(decodeMessage(UPDATE), {
    kind: 'update',
    lsn: parseLsn('1/2'),
    oid: 7,
    old: ['1'],
    row: ['ä', null, undefined],
  });
});

test('rejects every truncated message, and never crashes on a damaged one', () => {
  for (const sample of SAMPLES)
    for (let at = 0; at < sample.length; at++) {
      assert.throws(() => decodeMessage(sample.subarray(0, at)), ConnectorFailure);
      for (const byte of [0, 1, 0x7f, 0xff, ...Buffer.from('BCORIUDTMNKtnuk')])
        try {
          decodeMessage(Buffer.from(sample).fill(byte, at, at + 1));
        } catch (error) {
          assert.ok(error instanceof ConnectorFailure, String(error));
        }
    }
});

test('rejects an LSN that a number cannot hold', () => {
  assert.equal(formatLsn(parseLsn('1FFFFF/FFFFFFFF')), '1FFFFF/FFFFFFFF');
  assert.throws(() => parseLsn('200000/0'), /beyond/);
});
