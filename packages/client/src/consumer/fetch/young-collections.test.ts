import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { YoungCollections } from './young-collections.ts';

const MIB = 1024 * 1024;

describe('YoungCollections', () => {
  it('allocates a fraction of the received bytes for large records', () => {
    let made = 0;
    const collections = new YoungCollections((bytes) => (made += bytes));
    for (let frame = 0; frame < 100; frame++) collections.arrived({ bytes: 4 * MIB, records: 400 });
    assert.ok(made > 100 * MIB && made < 200 * MIB, `${made} bytes`);
  });

  it('allocates nothing for small records and carries no credit forward', () => {
    const made: number[] = [];
    const collections = new YoungCollections((bytes) => made.push(bytes));
    for (let frame = 0; frame < 100; frame++) collections.arrived({ bytes: 2 * MIB, records: 20_000 });
    assert.deepEqual(made, []);
    collections.arrived({ bytes: 4 * MIB, records: 1 });
    assert.equal(made.length, 1);
  });

  it('batches the allocations for small responses', () => {
    let calls = 0;
    const collections = new YoungCollections(() => calls++);
    for (let answer = 0; answer < 1000; answer++) collections.arrived({ bytes: 10_000, records: 1 });
    assert.ok(calls > 1 && calls < 20, `${calls} calls`);
  });

  it('allocates real objects by default', () => {
    new YoungCollections().arrived({ bytes: 4 * MIB, records: 1 });
  });
});
