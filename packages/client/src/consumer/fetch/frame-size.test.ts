import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { frameOf, FrameSize, RECORDS_PER_FRAME, SMALLEST_FRAME } from './frame-size.ts';

const MIB = 1024 * 1024;

describe('FrameSize', () => {
  it('starts at the maximum', () => {
    const size = new FrameSize(4 * MIB);
    size.answered({ bytes: 0, records: 0 });
    assert.equal(size.bytes, 4 * MIB);
  });

  it('shrinks for small records and returns to the maximum for large ones', () => {
    const size = new FrameSize(4 * MIB);
    size.answered({ bytes: 110 * 1000, records: 1000 });
    assert.equal(size.bytes, 110 * RECORDS_PER_FRAME);
    size.answered({ bytes: 10_000 * 100, records: 100 });
    assert.equal(size.bytes, 4 * MIB);
  });

  it('stays at the minimum for tiny records, also after an empty response', () => {
    const size = new FrameSize(4 * MIB);
    size.answered({ bytes: 1000, records: 1000 });
    size.answered({ bytes: 70, records: 0 });
    assert.equal(size.bytes, SMALLEST_FRAME);
  });

  it('never exceeds the configured maximum', () => {
    const size = new FrameSize(1000);
    size.answered({ bytes: 1000, records: 1000 });
    assert.equal(size.bytes, 1000);
  });
});

describe('frameOf', () => {
  it('allows two partition allowances, with a minimum', () => {
    assert.equal(frameOf(MIB), 2 * MIB);
    assert.equal(frameOf(10_000), SMALLEST_FRAME);
  });
});
