import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import type { TypedSource } from './analyzer.ts';
import { createWorkerAnalyzer } from './worker-analyzer.ts';

const json = (text: string): TypedSource => ({ type: 'JSON', text, references: [] });

void test('analyzes and compares schemas in a worker thread', async (context) => {
  const analyzer = createWorkerAnalyzer({ clock: new SimulatedClock() });
  context.after(() => analyzer.close());
  assert.deepEqual(await analyzer.analyze(json('{"type": "null", "title": "A"}'), { isNew: true }), {
    canonical: '{"type":"null","title":"A"}',
    normalized: '{"title":"A","type":"null"}',
    recordNames: ['A'],
    fieldNames: [],
  });
  // The cached result of the lenient parse must not be used for a new schema.
  await analyzer.analyze(json('{"type":1}'), { isNew: false });
  await assert.rejects(analyzer.analyze(json('{"type":1}'), { isNew: true }), { name: 'InvalidSchemaError' });

  const violations = await analyzer.compare({
    next: json('{"type":"number"}'),
    previous: [json('{"type":"integer"}'), { type: 'AVRO', text: '"int"', references: [] }],
    directions: ['BACKWARD', 'FORWARD'],
    policy: 'STRICT',
  });
  assert.deepEqual(
    violations.map(({ previousIndex, direction, code }) => `${previousIndex} ${direction} ${code}`),
    ['0 FORWARD TYPE_NARROWED', '1 BACKWARD SCHEMA_TYPE_CHANGED', '1 FORWARD SCHEMA_TYPE_CHANGED'],
  );
});

void test('rejects with AnalyzerBusyError if the queue is full', async () => {
  const analyzer = createWorkerAnalyzer({ clock: new SimulatedClock(), limits: { maxQueuedJobs: 0 } });
  await assert.rejects(analyzer.format(json('{}'), 'serialized'), { name: 'AnalyzerBusyError' });
});
