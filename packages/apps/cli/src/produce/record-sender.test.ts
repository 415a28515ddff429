import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { connect, days, type Producer } from '@moldau/client';
import { startBroker } from '@moldau/testing';
import type { CommandContext } from '../command/client-command.ts';
import type { CommandFailure } from '../command/command-failure.ts';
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

test('refuses a record that the default retention of a new topic has already expired', async () => {
  await using broker = await startBroker();
  await using kafka = connect(broker.connection);
  const file = join(directory, 'import');
  const lines = [1, 30, 2].map((age) => JSON.stringify({ value: age, timestamp: Date.now() - days(age) }));
  writeFileSync(file, lines.join('\n'));
  const reported: unknown[] = [];
  const context = {
    signal: new AbortController().signal,
    terminal: { errorInteractive: false },
    connection: { timeout: 30_000 },
    kafka: async () => kafka,
    reportError: (error: unknown) => reported.push(error),
  } as unknown as CommandContext;
  const send = (skipBadLines: boolean) =>
    new RecordSender(context, { format: 'json', skipBadLines }, kafka.producer(), [file]).run('orders');

  const { stored, failure } = await send(false);
  const { message, hint } = failure!.error as CommandFailure;
  assert.equal(stored, 1);
  assert.match(message, /line 2: .* retention\.ms=7d of orders/);
  assert.match(hint!, /moldau topics alter orders -c retention\.ms/);
  assert.deepEqual([(await send(true)).stored, reported.length], [2, 1]);
  await kafka.admin.configs.alter({ type: 'topic', name: 'orders', set: { 'retention.ms': days(31) } });
  assert.equal((await send(false)).stored, 3);
});
