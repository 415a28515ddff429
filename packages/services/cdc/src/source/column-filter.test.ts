import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SourceOffset } from '@moldau/connect/toolkit';
import { ColumnFilter } from './column-filter.ts';
import { compilePatterns } from './postgres-source-configs.ts';

const exclude = (text: string) => compilePatterns([text])!.map((pattern) => ({ pattern }));
const PATTERNS = exclude('public.t.password');

/** A column `-` has been dropped. */
function catalog(columns: string, names = ['public.t']) {
  const all = columns.split(' ').map((name, index) => ({ name, number: index + 1 }));
  return { oid: 1, names, attributes: all.filter(({ name }) => name !== '-') };
}

function omitted(filter: ColumnFilter, streamed: string, now: string | undefined, name = 't'): string {
  const columns = streamed.split(' ').map((column) => ({ name: column }));
  const current = now === undefined ? undefined : catalog(now, [`public.${name}`]);
  const indexes = filter.findRules({ oid: 1, schema: 'public', name, columns, current }).keys();
  return Array.from(indexes, (index) => columns[index]!.name).join(' ');
}

function restarted(patterns = PATTERNS): ColumnFilter {
  const first = new ColumnFilter(PATTERNS);
  assert.deepEqual(first.check([catalog('id - password note')]), []);
  return new ColumnFilter(patterns, JSON.parse(JSON.stringify(first.toOffset())) as SourceOffset);
}

test('a pattern is a problem if it has never matched, and a warning if it no longer matches', () => {
  const tables = [catalog('id - secret note')];
  assert.match(new ColumnFilter(PATTERNS).check(tables).join(), /No column matches public.t.password/);
  assert.equal(restarted(exclude('t.secret')).check(tables).length, 1);
  const filter = restarted();
  assert.deepEqual(filter.check(tables), []);
  assert.match(filter.warnings.join(), /any more/);
});

test('an excluded column stays excluded under every name that the stream has for it', () => {
  for (const [streamed, now, expected] of [
    ['id password note', 'id - secret note', 'password'],
    ['id secret note', 'id - secret note', 'secret'],
    ['id between note', 'id - secret note', 'between'],
    ['id between note', 'id - password note', 'between'],
    ['id between note', 'id - - note', 'between'],
    ['id old note password', 'id - old note password', 'password old'],
    ['id note', 'id - - note', ''],
    ['id password note', undefined, 'password'],
    ['id secret note', undefined, 'id secret note'],
  ] as const)
    assert.equal(omitted(restarted(), streamed, now), expected, streamed);
  assert.equal(omitted(restarted(), 'id password note', 'id - password note', 'renamed'), 'password');
});

test('a column that only the stream has under the excluded name stays excluded', () => {
  const filter = new ColumnFilter(PATTERNS);
  assert.equal(omitted(filter, 'id password', 'id secret added'), 'password');
  assert.equal(omitted(filter, 'id secret added', 'id secret added'), 'secret');
});

test('removing a pattern publishes its column, and removes the stored state', () => {
  const filter = restarted([]);
  assert.equal(omitted(filter, 'id secret note', 'id - secret note'), '');
  assert.deepEqual([filter.toOffset(), filter.toOffset()], [{ rules: {} }, undefined]);
});
