// The simulated database has no standby, so the simulations cannot show a missing wait for replication.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FencedSequencer } from './fenced-sequencer.ts';
import type { SequencerTables } from './sequencer-tables.ts';

test('describes a partition to a follower only after what it has read is replicated', async () => {
  const steps: string[] = [];
  const tables = {
    describe: async () => void steps.push('read'),
    awaitReplication: () => Promise.reject(new Error(`not replicated after ${steps.join()}`)),
  };
  const sequencer = new FencedSequencer(tables as unknown as SequencerTables, 'writer');
  await assert.rejects(sequencer.describe([]), { message: 'not replicated after read' });
});
