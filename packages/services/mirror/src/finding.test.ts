import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KafkaError } from '@moldau/client';
import { describeError, finding, invalidRequest, limitFindings, listSome, toDiscarded } from './finding.ts';

test('a report has at most 1,000 findings of 1,000 characters, and the blocking ones come first', () => {
  const notes = Array.from({ length: 1000 }, () => finding('note', 'x'.repeat(1000)));
  assert.deepEqual(limitFindings(notes), notes);
  const limited = limitFindings([...notes, finding('note', ''), finding('not-copied', 'x'.repeat(1001))]);
  assert.deepEqual(
    [limited.length, limited[0]!.message, limited[1]!.message, limited.at(-1)!.message],
    [1001, `${'x'.repeat(1000)}…`, 'x'.repeat(1000), '2 further findings are not shown.'],
  );
});

test('discarding unblocks only the findings about divergent data', () => {
  const kinds = ['divergent-records', 'divergent-entry', 'source-error'] as const;
  assert.deepEqual(
    kinds.map((kind) => toDiscarded(finding(kind, ''))).map(({ kind, isBlocking }) => [kind, isBlocking]),
    [
      ['discarded-records', false],
      ['discarded-entry', false],
      ['source-error', true],
    ],
  );
});

test('marks an error that no request or storage operation has caused', () => {
  const errors = [invalidRequest('a'), new KafkaError('TIMED_OUT', {}), new TypeError('b')];
  assert.deepEqual(errors.map(describeError), ['a', errors[1]!.message, 'Unexpected error: TypeError: b']);
});

test('lists three names, and counts the others', () => {
  assert.deepEqual(
    [listSome(['a', 'b', 'c']), listSome(['a', 'b', 'c', 'd'])],
    ['a, b, c', 'a, b, c and 1 more'],
  );
});
