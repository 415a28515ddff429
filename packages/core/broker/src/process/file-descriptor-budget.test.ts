import assert from 'node:assert/strict';
import { it } from 'node:test';
import { allocateFileDescriptors } from './file-descriptor-budget.ts';

it('divides any open file limit between segments and connections', () => {
  assert.deepEqual(allocateFileDescriptors(undefined, 3), { segments: 1000, connections: Infinity });
  assert.deepEqual(allocateFileDescriptors(1024, 1), { segments: 108, connections: 648 });
  assert.deepEqual(allocateFileDescriptors(1024, 3), { segments: 108, connections: 216 });
  assert.deepEqual(allocateFileDescriptors(1_048_576, 1), { segments: 1000, connections: 1_046_416 });
  for (const limit of [170, 256, 1024, 4096, 65_536]) {
    const { segments, connections } = allocateFileDescriptors(limit, 2);
    assert(160 + 2 * segments + 2 * connections <= limit, `${limit}: ${segments}, ${connections}`);
  }
});
