// Tier: ci, because the worker runs on the real clock.
import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'node:test';
import { compareWithRecording } from './rest.ts';

test('the REST API gives the recorded responses of Kafka Connect, apart from the intended differences', async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'moldau-connect-rest-'));
  assert.deepEqual(await compareWithRecording(directory.path), []);
});
