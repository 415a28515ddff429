import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseBoundaryFields, toBoundaryFields } from './boundary-fields.ts';

const BOUNDARY = { obstacles: [], timeMs: 5, heldTopics: [], differences: [] };

test('the fields are flat, and keep the state', () => {
  const differences = [
    { topic: 'a.b', sinceMs: 1 },
    { topic: 'c', sinceMs: 2 },
  ];
  for (const state of [
    BOUNDARY,
    { obstacles: ['copy', 'check'], timeMs: 5, heldTopics: ['d', 'e'], differences },
  ]) {
    const fields = toBoundaryFields(state);
    assert(Object.values(fields).every((value) => typeof value !== 'object'));
    assert.deepEqual(parseBoundaryFields(fields), state);
  }
});

test('a position without the fields, or with malformed ones, marks no boundary', () => {
  const fields = toBoundaryFields(BOUNDARY);
  for (const position of [
    undefined,
    { lsn: 1 },
    { ...fields, moldau_obstacles: [] },
    { ...fields, moldau_commit_ms: '5' },
  ])
    assert.equal(parseBoundaryFields(position), undefined);
});

test('a difference with a malformed time still counts, and has a valid one', () => {
  const { differences } = parseBoundaryFields({
    ...toBoundaryFields(BOUNDARY),
    moldau_differs: 'a,b:x,c:1e99',
  })!;
  assert.deepEqual(
    differences,
    ['a', 'b', 'c'].map((topic) => ({ topic, sinceMs: 0 })),
  );
});
