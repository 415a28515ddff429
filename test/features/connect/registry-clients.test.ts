// Tier: ci, because it is slow.
// Exchanges schema registry records between Moldau's converters and Confluent's Python client, in both
// directions.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { type Converter, CONVERTERS, parseConfigSection } from '@moldau/connect/test-support/internals';
import { type DataSchema, TIMESTAMP } from '@moldau/connect';
import { startTestRegistry } from '@moldau/connect/test-support';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { runCommand } from '../../harness/run-command.ts';
import { pythonForTest } from './python-for-test.ts';

const TIMESTAMP_VALUE = new Date(Date.UTC(2026, 11, 20, 9));
const SCHEMA: DataSchema = {
  type: 'struct',
  name: 'shop.Click',
  fields: [
    { field: 'page', type: 'string' },
    { field: 'n', type: 'int64', optional: true },
    { field: 'at', type: 'int64', name: TIMESTAMP, version: 1 },
  ],
};

function converter(name: string, url: string): Converter {
  const definition = CONVERTERS.find((each) => each.name === name)!;
  const options = { connector: 'test', providers: new Map() };
  const config = parseConfigSection('', definition, { 'schema.registry.url': url }, options, []);
  return definition.open(config, { part: 'value', selectedByClassName: false, clock: new SimulatedClock() });
}

void test("the converters interoperate with Confluent's Python client in both directions", async (t) => {
  const python = await pythonForTest(t);
  if (python === undefined) return;
  await using registry = await startTestRegistry();
  const program = [join(import.meta.dirname, 'registry_records.py'), registry.url];
  const read: unknown[] = [];
  for (const line of (await runCommand(python, [...program, 'write'])).trim().split('\n')) {
    const [name, record] = line.split(' ');
    read.push((await converter(name!, registry.url).read(Buffer.from(record!, 'base64'), 'x')).value);
  }
  const record = { page: '/책', n: 7, tags: ['a'] };
  assert.deepEqual(read, [{ ...record, at: TIMESTAMP_VALUE }, record]);

  const written: string[] = [];
  for (const name of ['avro', 'json-schema'])
    for (const n of [7, null]) {
      const data = { schema: SCHEMA, value: { page: '/책', n, at: TIMESTAMP_VALUE } };
      const bytes = await converter(name, registry.url).write(data, `ours-${name}`);
      written.push(`${name} ${Buffer.from(bytes!).toString('base64')}\n`);
    }
  const lines = (await runCommand(python, [...program, 'read'], { input: written.join('') }))
    .trim()
    .split('\n');
  assert.deepEqual(
    lines.map((line) => JSON.parse(line) as unknown),
    ['2026-12-20T09:00:00+00:00', TIMESTAMP_VALUE.getTime()].flatMap((at) =>
      [7, null].map((n) => ({ page: '/책', n, at })),
    ),
  );
});
