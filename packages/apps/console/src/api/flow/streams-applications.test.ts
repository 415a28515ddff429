import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { GroupDescription } from '@moldau/client/admin';
import { toStreamsApplication } from './streams-applications.ts';

function listOutputs(reports: readonly string[], assignor = 'moldau-streams'): readonly string[] {
  const members = reports.map((report) => ({ clientId: 'moldau', userData: Buffer.from(report) }));
  return toStreamsApplication({ assignor, members } as unknown as GroupDescription).outputs;
}

test('combines the outputs of all members, and ignores invalid user data', () => {
  const invalid = [
    '',
    '{',
    'null',
    '7',
    '{"outputs":"x"}',
    '{"outputs":{"length":1e9}}',
    '['.repeat(100_000),
  ];
  const tooLarge = JSON.stringify({ outputs: ['x'], padding: ' '.repeat(2 ** 20) });
  const valid = ['{"outputs":["a",1,null,["x"]]}', '{"outputs":["a","b"]}'];
  assert.deepEqual(listOutputs([...invalid, tooLarge, ...valid]), ['a', 'b']);
  assert.deepEqual(listOutputs(valid, 'range'), []);
});
