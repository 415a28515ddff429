// Tests the CLI against a broker with a corrupt segment. No command may hang silently or report the partition
// as empty.

import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { createCli, type CommandResult } from './run-cli.ts';
import { BrokerProcess } from '../../../harness/broker-process.ts';

const data = mkdtempSync(join(tmpdir(), 'moldau-damaged-'));
let moldau: ReturnType<typeof createCli>;
const broker = new BrokerProcess(data, 0, ['--log-level', 'silent']);
/** The result of the first consumer, which triggers detection of the corruption. */
let first: CommandResult;

async function serve(): Promise<void> {
  await broker.start();
  moldau = createCli([broker.bootstrap]);
}

before(async () => {
  await serve();
  await moldau(['topics', 'create', 'orders', '--partitions', '2']);
  const records = ['{"partition":0,"value":"damaged"}', '{"partition":1,"value":"whole"}'];
  await moldau(['produce', 'orders', '-F', 'json'], { input: records.join('\n') });
  await moldau(['consume', 'orders', '--group', 'billing', '--exit']);
  await broker.stop();
  const file = join(data, 'logs', 'orders-0', `${'0'.repeat(20)}.log`);
  writeFileSync(file, readFileSync(file, 'latin1').replace('damaged', 'DAMAGED'), 'latin1');
  await serve();
  first = await moldau(['consume', 'orders', '--exit', '--timeout', '2s']);
});

after(async () => {
  await broker.stop();
  rmSync(data, { recursive: true, force: true });
});

test('consume --exit prints the intact records, names the corrupt partition and exits', () => {
  assert.deepEqual([first.status, first.out], [1, 'whole\n']);
  assert.match(first.err, /^moldau: .*KAFKA_STORAGE_ERROR.*orders-0.*\n.*moldau doctor/m);
});

// The partition returns a retriable error, so a command that kept retrying would run into this long timeout.
const LONG_TIMEOUT = ['--timeout', '10m'];

test('doctor names the corrupt partition without waiting for it', async () => {
  const { status, out } = await moldau(['doctor', ...LONG_TIMEOUT]);
  assert.equal(status, 1);
  assert.match(out, /✗ storage .*orders-0/);
  assert.match(out, /✓ clocks/);
});

test('topics describe names the corrupt partition and does not count it as empty', async () => {
  const { out, err } = await moldau(['topics', 'describe', 'orders', ...LONG_TIMEOUT]);
  assert.match(out, /^records +1, excluding 1 partition that could not be queried$/m);
  assert.match(err, /orders-0 .*offline/);
});

test('groups lag --max fails when the lag is unknown', async () => {
  const { status, err } = await moldau(['groups', 'lag', 'billing', '--max', '10', '--timeout', '2s']);
  assert.equal(status, 4);
  assert.match(err, /orders-0 could not be queried/);
});
