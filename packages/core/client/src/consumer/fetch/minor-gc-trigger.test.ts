import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { MinorGcTrigger } from './minor-gc-trigger.ts';

const MIB = 1024 * 1024;

describe('MinorGcTrigger', () => {
  it('allocates a fraction of the received bytes for large records', () => {
    let allocated = 0;
    const trigger = new MinorGcTrigger((bytes) => (allocated += bytes));
    for (let response = 0; response < 100; response++) trigger.onResponse({ bytes: 4 * MIB, records: 400 });
    assert.ok(allocated > 100 * MIB && allocated < 200 * MIB, `${allocated} bytes`);
  });

  it('allocates nothing for small records and carries no credit forward', () => {
    const allocated: number[] = [];
    const trigger = new MinorGcTrigger((bytes) => allocated.push(bytes));
    for (let response = 0; response < 100; response++)
      trigger.onResponse({ bytes: 2 * MIB, records: 20_000 });
    assert.deepEqual(allocated, []);
    trigger.onResponse({ bytes: 4 * MIB, records: 1 });
    assert.equal(allocated.length, 1);
  });

  it('batches the allocations for small responses', () => {
    let calls = 0;
    const trigger = new MinorGcTrigger(() => calls++);
    for (let response = 0; response < 1000; response++) trigger.onResponse({ bytes: 10_000, records: 1 });
    assert.ok(calls > 1 && calls < 20, `${calls} calls`);
  });

  it('allocates real objects by default', () => {
    new MinorGcTrigger().onResponse({ bytes: 4 * MIB, records: 1 });
  });
});
