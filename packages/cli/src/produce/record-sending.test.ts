import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import type { Producer } from '@moldau/client';
import type { CommandContext } from '../command/client-command.ts';
import { RecordSending } from './record-sending.ts';

const folder = mkdtempSync(join(tmpdir(), 'moldau-sending-'));
after(() => rmSync(folder, { recursive: true }));

test('on interrupt with an unresponsive broker, waits only for the producer to close and reports the unsent records', async () => {
  const file = join(folder, 'many');
  // More records than may be in flight, so the sender is blocked when the interrupt arrives.
  writeFileSync(file, 'x\n'.repeat(50_000));
  const abort = new AbortController();
  const context = { signal: abort.signal, terminal: { errorInteractive: false } } as CommandContext;
  const refusals: ((error: Error) => void)[] = [];
  const left = new Error('7 records are left');
  const producer = {
    send: () =>
      new Promise((_, reject) => {
        refusals.push(reject);
        if (refusals.length === 20_000) setImmediate(() => abort.abort());
      }),
    close: async () => {
      for (const refuse of refusals) refuse(new Error('closed'));
      throw left;
    },
  } as unknown as Producer;
  const outcome = await new RecordSending(context, { format: 'lines' }, producer, [file]).run('t');
  assert.deepEqual(outcome, { stored: 0, bytes: undefined, failure: { error: left, where: undefined } });
  assert.ok(refusals.length < 50_000);
});
