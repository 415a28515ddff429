import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { responseLimitFor, FetchSizer, RECORDS_PER_RESPONSE, MIN_RESPONSE_BYTES } from './fetch-sizer.ts';

const MIB = 1024 * 1024;

describe('FetchSizer', () => {
  it('starts at the maximum', () => {
    const size = new FetchSizer(4 * MIB);
    size.update({ bytes: 0, records: 0 });
    assert.equal(size.bytes, 4 * MIB);
  });

  it('shrinks for small records and returns to the maximum for large ones', () => {
    const size = new FetchSizer(4 * MIB);
    size.update({ bytes: 110 * 1000, records: 1000 });
    assert.equal(size.bytes, 110 * RECORDS_PER_RESPONSE);
    size.update({ bytes: 10_000 * 100, records: 100 });
    assert.equal(size.bytes, 4 * MIB);
  });

  it('stays at the minimum for tiny records, also after an empty response', () => {
    const size = new FetchSizer(4 * MIB);
    size.update({ bytes: 1000, records: 1000 });
    size.update({ bytes: 70, records: 0 });
    assert.equal(size.bytes, MIN_RESPONSE_BYTES);
  });

  it('never exceeds the configured maximum', () => {
    const size = new FetchSizer(1000);
    size.update({ bytes: 1000, records: 1000 });
    assert.equal(size.bytes, 1000);
  });
});

describe('responseLimitFor', () => {
  it('allows two partition allowances, with a minimum', () => {
    assert.equal(responseLimitFor(MIB), 2 * MIB);
    assert.equal(responseLimitFor(10_000), MIN_RESPONSE_BYTES);
  });
});
