import assert from 'node:assert/strict';
import { test } from 'node:test';
import { migrateColumnsHeader } from './from-0.ts';

const migrate = (text: string | undefined): string | undefined =>
  migrateColumnsHeader({ text: (name) => (name === '__moldau.decimals' ? text : undefined) });

test("gives each decimal the modifier that PostgreSQL's catalog has", () => {
  assert.equal(
    migrate('{"price":[8,3],"ratio":[],"thousands":[2,-3]}'),
    '{"price":"numeric:524295","ratio":"numeric","thousands":"numeric:133121"}',
  );
});

test('ignores a missing or invalid header', () => {
  for (const text of [undefined, '', 'null', '{"price":7}']) assert.equal(migrate(text), undefined);
  assert.equal(migrate('{"price":[1e9,2]}'), '{"price":"numeric"}');
});
