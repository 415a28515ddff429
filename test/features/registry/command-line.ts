// Runs `moldau schemas`, `produce` and `consume` as processes, against `moldau serve --secure`. The commands
// use only the profile that the broker writes.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { BrokerProcess } from '../../harness/broker-process.ts';
import { CLI } from '../../harness/serve-command.ts';

const avro = (...fields: readonly object[]): string =>
  JSON.stringify({ type: 'record', name: 'Order', fields: [{ name: 'id', type: 'long' }, ...fields] });

const FILES = {
  'key.avsc': '"string"',
  'order.avsc': avro(),
  'order-v2.avsc': avro({ name: 'note', type: 'string' }),
  'money.proto': 'syntax = "proto3"; package shop; message Money { uint64 cents = 1; }',
  'payment.proto':
    'syntax = "proto3"; package shop; import "money.proto"; message Refund {} message Payment { Money total = 1; } // A comment.',
  'click.json': '{"title":"Click","type":"object","properties":{"at":{"type":"number"}}}',
};

/** Runs a command, checks its exit code, and returns standard output followed by standard error. */
type Moldau = (
  line: string,
  options?: { readonly input?: string; readonly exitCode?: number },
) => Promise<string>;

export async function run(): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-schemas-cli-'));
  for (const [name, text] of Object.entries(FILES)) writeFileSync(join(directory, name), text);
  const broker = new BrokerProcess(join(directory, 'data'), 0, ['--secure', '--http', '127.0.0.1:0']);
  const env = { PATH: process.env.PATH, MOLDAU_CONFIG: join(directory, 'data/security/profiles.json') };
  const moldau: Moldau = (line, { input = '', exitCode = 0 } = {}) =>
    new Promise((resolve, reject) => {
      const options = { cwd: directory, env, timeout: 120_000 };
      const child = execFile(process.execPath, [CLI, ...line.split(' ')], options, (_, stdout, stderr) =>
        child.exitCode === exitCode
          ? resolve(stdout + stderr)
          : reject(
              new Error(`moldau ${line} exited with ${child.exitCode}, not ${exitCode}:\n${stdout}${stderr}`),
            ),
      );
      child.stdin!.on('error', () => {}).end(input);
    });
  try {
    await broker.start();
    await moldau('topics create orders payments clicks copy mixed');
    await avroRecords(moldau);
    await Promise.all([evolution(moldau), protobufRecords(moldau)]);
    await Promise.all([jsonRecords(moldau), badRecords(moldau)]);
    await deletion(moldau);
  } finally {
    await broker.stop();
    rmSync(directory, { recursive: true, force: true });
  }
}

async function avroRecords(moldau: Moldau): Promise<void> {
  const input = 'o-1|{"id":9223372036854775807}\n\n7|{"id":2}\no-3|{"id":"x"}\n';
  assert.match(
    await moldau('produce orders -K | --key-schema key.avsc --schema order.avsc', { input, exitCode: 4 }),
    /2 records stored.*line 4 .*order\.avsc.*Field "id"/s,
  );
  const lines = await moldau('consume orders -e -d --decode-key -o json');
  assert.match(lines, /"key":"o-1","value":\{"id":9223372036854775807\}.*\n.*"key":"7"/);
  await moldau('produce copy -F json --key-schema orders-key -s orders-value@1', { input: lines });
  assert.equal(
    await moldau('consume copy -e -d --decode-key --filter json.id=2 -f %k,%{json:id},%S,%{value:hex}'),
    '"7",2,6,000000000204',
  );
}

async function evolution(moldau: Moldau): Promise<void> {
  const reason = /Order\.note: .*default/;
  assert.match(await moldau('schemas check orders-value order-v2.avsc', { exitCode: 6 }), reason);
  assert.match(await moldau('schemas register orders-value order-v2.avsc', { exitCode: 1 }), reason);
  assert.match(await moldau('schemas compatibility orders-value --set forward'), /level +FORWARD/);
  assert.match(await moldau('schemas register orders-value order-v2.avsc'), /is now .* orders-value@2/);
  assert.match(
    await moldau('schemas diff orders-value --exit-code', { exitCode: 6 }),
    /^\+ +"name": "note"/m,
  );
  assert.match(
    await moldau('schemas types orders-value'),
    /interface Order \{\n {2}id: bigint;\n {2}note: string;/,
  );
}

async function protobufRecords(moldau: Moldau): Promise<void> {
  await moldau('schemas register money money.proto');
  await moldau('schemas register payments-value payment.proto --reference money.proto=money');
  assert.match(await moldau('schemas diff payments-value payment.proto --exit-code'), /are the same/);
  const input = '{"total":{"cents":18446744073709551615}}\n';
  await moldau('produce payments -s payments-value --message Payment', { input });
  assert.equal(await moldau('consume payments -e -d'), input);
}

async function jsonRecords(moldau: Moldau): Promise<void> {
  // The header would make consumers decode the value with another schema.
  const input =
    '{"value":"{\\n \\"at\\": 1.10000000000000000001}","headers":{"__value_schema_id":{"base64":"AAAAAAE="}}}\n{"value":{"at":"x"}}\n{"key":"a"}';
  assert.match(
    await moldau('produce clicks -F json -s click.json --skip-bad-lines', { input }),
    /line 2: .*#\/at/,
  );
  assert.equal(await moldau('consume clicks -e -d'), '{"at":1.10000000000000000001}\n\n');
  assert.match(await moldau('consume clicks -e -d -o yaml'), /^ {2}at: 1\.10000000000000000001$/m);
  assert.match(await moldau('schemas register clicks-value click.json'), /is already/);
  assert.match(await moldau('schemas check new-value click.json -o json'), /"newSubject": true/);
}

async function badRecords(moldau: Moldau): Promise<void> {
  // An id in a header, text without an id, an unknown id, and an id in the value.
  const input = [
    '{"value":{"base64":"Ag=="},"headers":{"__value_schema_id":{"base64":"AAAAAAI="}}}',
    '{"value":"text"}',
    '{"value":{"base64":"AAAAAGMC"}}',
    '{"value":{"base64":"AAAAAAIE"}}',
  ].join('\n');
  await moldau('produce mixed -F json', { input });
  for (let attempt = 0; attempt < 2; attempt++)
    assert.match(
      await moldau('consume mixed -e -d -g billing', { exitCode: 1 }),
      /value at offset 1 of mixed-0/,
    );
  assert.match(
    await moldau('consume mixed -e -d --skip-bad-records'),
    /^\{"id":1\}\n\{"id":2\}\n.*offset 1 .*\n.*offset 2 .*99/,
  );
  await moldau('consume mixed -e -d --skip-bad-records -r http://127.0.0.1:1 --timeout 10s', { exitCode: 5 });
}

async function deletion(moldau: Moldau): Promise<void> {
  assert.match(await moldau('schemas delete orders-value', { exitCode: 2 }), /2 versions.*--yes/s);
  assert.match(
    await moldau('schemas delete orders-value@latest money -y', { exitCode: 4 }),
    /orders-value@2 soft-deleted/,
  );
  assert.match(await moldau('schemas versions orders-value --deleted'), /^ +2 .* yes/m);
  await moldau('schemas delete clicks-value -y');
  assert.match(await moldau('schemas list click --deleted'), /^clicks-value +JSON .* yes$/m);
  await moldau('schemas delete clicks-value orders-value --permanent -y');
  await moldau('schemas get orders-value@1 --deleted', { exitCode: 3 });
  assert.equal(await moldau('schemas list -q --deleted'), 'money\norders-key\npayments-value\n');
}
