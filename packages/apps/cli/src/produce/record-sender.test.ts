import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import type { Producer } from '@moldau/client';
import type { CommandContext } from '../command/client-command.ts';
import { RecordSender } from './record-sender.ts';

const directory = mkdtempSync(join(tmpdir(), 'moldau-sending-'));
after(() => rmSync(directory, { recursive: true }));

test('on interrupt with an unresponsive broker, waits only for the producer to close and reports the unsent records', async () => {
  const file = join(directory, 'many');
  // More records than may be in flight, so the sender is blocked when the interrupt arrives.
  writeFileSync(file, 'x\n'.repeat(50_000));
  const abort = new AbortController();
  const context = { signal: abort.signal, terminal: { errorInteractive: false } } as CommandContext;
  const rejecters: ((error: Error) => void)[] = [];
  const closeError = new Error('7 records are left');
  const producer = {
    send: () =>
      new Promise((_, reject) => {
        rejecters.push(reject);
        if (rejecters.length === 20_000) setImmediate(() => abort.abort());
      }),
    close: async () => {
      for (const rejectSend of rejecters) rejectSend(new Error('closed'));
      throw closeError;
    },
  } as unknown as Producer;
  const outcome = await new RecordSender(context, { format: 'lines' }, producer, [file]).run('t');
  assert.deepEqual(outcome, {
    stored: 0,
    bytes: undefined,
    failure: { error: closeError, where: undefined },
  });
  assert.ok(rejecters.length < 50_000);
});
