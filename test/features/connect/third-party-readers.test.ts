// Tier: wide, because it needs tools besides Node.js.
// Reads the output of the file sinks with independent libraries (Python's pyarrow and fastavro) and compares
// every record.
import assert from 'node:assert/strict';
import { globSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { startConnectors } from '@moldau/connect';
import { startBroker } from '@moldau/testing';
import { waitUntil } from '@moldau/runtime/test-support';
import { runCommand } from '../../harness/run-command.ts';
import { pythonForTest } from './python-for-test.ts';

const HERE = import.meta.dirname;
const BASE_TIMESTAMP = Date.now() - 3_600_000;
const COLUMNS =
  'page, amount:long, score:double, new:boolean, at:timestamp, buyer.country, tags, @offset:long, @timestamp:timestamp';
/** Larger than one row group. */
const COUNT = 12_000;

/** Every seventh record has no values. The amounts include the minimum and maximum 64-bit integers. */
function click(n: number): string {
  if (n % 7 === 6) return '{"page":null}';
  const amount = n === 0 ? '9223372036854775807' : n === 1 ? '-9223372036854775808' : String(n * 1000);
  const at =
    n % 2 === 0 ? JSON.stringify(new Date(BASE_TIMESTAMP + n).toISOString()) : String(BASE_TIMESTAMP + n);
  return `{"page":"/책/${n}, \\"new\\"","amount":${amount},"score":${n / 8},"new":${n % 2 === 0},"at":${at},"buyer":{"country":"KR"},"tags":["a",${n}]}`;
}

/** The row as the Python reader prints it. Integers are strings, because JSON.parse would round them. */
function expectedRow(n: number): Readonly<Record<string, unknown>> {
  const empty = n % 7 === 6;
  const amount = n === 0 ? '9223372036854775807' : n === 1 ? '-9223372036854775808' : String(n * 1000);
  return {
    page: empty ? null : `/책/${n}, "new"`,
    amount: empty ? null : amount,
    score: empty ? null : n / 8,
    new: empty ? null : n % 2 === 0,
    at: empty ? null : `time ${BASE_TIMESTAMP + n}`,
    buyer_country: empty ? null : 'KR',
    tags: empty ? null : `["a",${n}]`,
    offset: String(n),
    timestamp: `time ${BASE_TIMESTAMP + n}`,
  };
}

for (const format of ['parquet', 'avro'])
  void test(`Python reads every record of a ${format} file unchanged`, async (t) => {
    const reader = await pythonForTest(t);
    if (reader === undefined) return;
    const directory = mkdtempSync(join(tmpdir(), 'moldau-foreign-'));
    t.after(() => rmSync(directory, { recursive: true }));
    await using broker = await startBroker({ topics: { clicks: 1 } });
    await using kafka = connect({ brokers: broker.brokers });
    await kafka.producer().sendMany(
      'clicks',
      Array.from({ length: COUNT }, (_, n) => ({
        key: null,
        value: Buffer.from(click(n)),
        timestamp: BASE_TIMESTAMP + n,
      })),
    );
    const sink = {
      'connector.class': 'files',
      topics: 'clicks',
      directory,
      'format.class': format,
      columns: COLUMNS,
    };
    const running = await startConnectors({ kafka: { brokers: broker.brokers }, connectors: { sink } });
    await waitUntil(() => running.status.connectors[0]!.records >= COUNT);
    await running.close();
    const files = globSync(`${directory}/clicks/**/*.${format}`).sort();
    const lines = (await runCommand(reader, [join(HERE, 'read_files.py'), ...files])).trim().split('\n');
    assert.equal(lines.length, COUNT);
    for (const [n, line] of lines.entries()) assert.deepEqual(JSON.parse(line), expectedRow(n));
  });
