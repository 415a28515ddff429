import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ExactNumber } from '@moldau/schemas/data/exact-number';
import { toEventHeaders } from './headers.ts';
import { TypedChangeEvent } from './typed-change-event.ts';

function readColumns(header: string, text: string) {
  const value = { op: 'c', after: { price: '1.500', ratio: '0.25', note: '7' }, source: {} };
  const headers = toEventHeaders((name) => (name === header ? Buffer.from(text) : undefined));
  const event = new TypedChangeEvent({ schema: undefined, value }, headers);
  return ['price', 'ratio', 'note'].map((name) => event.readColumn(name));
}

test("the decimals of an earlier release's event have the types of a current one", () => {
  const earlier = readColumns('__moldau.decimals', '{"price":[8,3],"ratio":[]}');
  const current = readColumns(
    '__moldau.columns',
    '{"price":"numeric:524295","ratio":"numeric","note":"text"}',
  );
  assert.deepEqual(earlier, current);
  assert.deepEqual(earlier[0]!.value, new ExactNumber('1.500'));
  assert.equal(earlier[2]!.value, '7');
});
