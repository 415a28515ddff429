import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseSourceTypes } from '@moldau/change-events/types';
import type { Change, ReplicaEvent } from '../changes.ts';
import { hasSameForm, isCurrentForm, omitRepeatedForms } from './event-form.ts';
import { advanceShape, createSourceShape } from './source-shape.ts';

const TYPES = parseSourceTypes('{"id":"int4!","name":"text"}');
const WIDER_TYPES = parseSourceTypes('{"id":"int8!","name":"text"}');
const readUnique = () => [];
const toColumns = (row: object) =>
  new Map(Object.entries(row).map(([name, value]) => [name, { schema: undefined, value }]));

function write(lsn: number, change: Partial<Change> = {}, event: Partial<ReplicaEvent> = {}): Change {
  const position = { previousLsn: 0, lsn, sentAtMs: 0 };
  return {
    table: 't',
    action: 'write',
    key: toColumns({ id: lsn }),
    fields: toColumns({ name: `row ${lsn}` }),
    types: TYPES,
    event: { source: 't', position, columns: ['id', 'name'], isCopy: false, readUnique, ...event },
    ...change,
  };
}

const listKept = (changes: readonly Change[]) =>
  omitRepeatedForms(changes).map(({ event }) => event!.position.lsn);

void test('keeps the first and the last change of each run with one form and rising positions', () => {
  assert.deepEqual(listKept([1, 2, 3, 4].map((lsn) => write(lsn))), [1, 4]);
  assert.deepEqual(listKept([5, 6, 9, 1, 2, 3].map((lsn) => write(lsn))), [5, 9, 1, 3]);
  const migrated = [4, 5, 6].map((lsn) => write(lsn, { types: WIDER_TYPES }));
  assert.deepEqual(listKept([write(1), write(2), write(3), ...migrated]), [1, 3, 4, 6]);
});

void test('distinguishes forms by everything that can change a shape', () => {
  assert.ok(hasSameForm(write(1), write(2)));
  const others = [
    write(2, { table: 'other' }),
    write(2, { action: 'update' }),
    write(2, { types: WIDER_TYPES }),
    write(2, { event: undefined }),
    write(2, { key: toColumns({ id: 'text' }) }),
    write(2, { key: toColumns({ name: 2 }) }),
    write(2, { key: new Map([['id', { schema: { type: 'int32' }, value: 2 }]]) }),
    write(2, { fields: toColumns({}) }),
    write(2, {}, { source: 'other' }),
    write(2, {}, { isCopy: true }),
    write(2, {}, { columns: ['name', 'id'] }),
    write(2, {}, { readUnique: () => [['name']] }),
  ];
  assert.deepEqual(
    others.filter((other) => hasSameForm(write(1), other)),
    [],
  );
  const undeclared = write(1, {}, { columns: ['id', 'note'] });
  assert.ok(!hasSameForm(undeclared, undeclared));
});

void test('a form is not current after a migration', () => {
  const latest = write(2, { types: WIDER_TYPES });
  const shape = createSourceShape(latest, latest.event!);
  advanceShape(shape, latest, latest.event!);
  assert.ok(isCurrentForm(shape, latest));
  assert.ok(!isCurrentForm(shape, write(1)));
  assert.ok(!isCurrentForm(shape, write(1, { types: WIDER_TYPES }, { columns: ['name', 'id'] })));
});
