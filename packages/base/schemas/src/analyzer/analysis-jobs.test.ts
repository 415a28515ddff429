import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { protobufLanguage } from '../protobuf/protobuf-language.ts';
import { AnalysisJobs } from './analysis-jobs.ts';

const SCHEMAS = 10;
/** The texts alone fill 95% of the cache. */
const PADDING = ' '.repeat(100_000);

/** Analyzes SCHEMAS schemas, and returns whether the first is still cached. */
function keepsFirstSchema(t: TestContext, imports: string): boolean {
  const jobs = new AnalysisJobs();
  const analyze = (n: number): void => {
    const text = `syntax = "proto3"; ${imports} message M${n} {${PADDING}}`;
    const schema = { type: 'PROTOBUF', text, references: [] } as const;
    assert.ok('result' in jobs.run({ kind: 'analyze', schema, isNew: false }));
  };
  for (let n = 0; n < SCHEMAS; n++) analyze(n);
  const parse = t.mock.method(protobufLanguage, 'parse');
  analyze(0);
  return parse.mock.callCount() === 0;
}

test('keeps schemas that fit in the cache with their built-in imports', (t) => {
  assert.equal(keepsFirstSchema(t, 'import "google/protobuf/timestamp.proto";'), true);
});

test('evicts a schema when the copies of descriptor.proto exceed the limit', (t) => {
  assert.equal(keepsFirstSchema(t, 'import "confluent/meta.proto";'), false);
});

test('reports a stack overflow as an invalid schema, and throws any other RangeError', (t) => {
  const schema = { type: 'PROTOBUF', text: '', references: [] } as const;
  const analyze = () => new AnalysisJobs().run({ kind: 'analyze', schema, isNew: false });
  const recurse = (): never => recurse();
  const parse = t.mock.method(protobufLanguage, 'parse', recurse);
  assert.match(JSON.stringify(analyze()), /^{"invalid":"The schema is nested too deeply/);
  parse.mock.mockImplementation(() => {
    throw new RangeError('Invalid array length');
  });
  assert.throws(analyze, /Invalid array length/);
});
