import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { SchemaAnalyzer } from '@moldau/schemas/analyzer/analyzer';
import { createInThreadAnalyzer } from '@moldau/schemas/analyzer/in-thread-analyzer';
import { withCache } from './cached-analyzer.ts';

it('shares concurrent jobs, evicts the least recently used result, and does not cache a failure', async () => {
  const inner = createInThreadAnalyzer();
  const analyzed: string[] = [];
  const analyze: SchemaAnalyzer['analyze'] = (schema, options) => {
    analyzed.push(JSON.parse(schema.text) as string);
    return inner.analyze(schema, options);
  };
  const cache = withCache({ analyze } as SchemaAnalyzer, 900);
  const run = (type: string): Promise<unknown> =>
    cache.analyze({ type: 'AVRO', text: `"${type}"`, references: [] }, { isNew: true });
  await Promise.all([run('int'), run('int')]);
  for (const type of ['long', 'int', 'float', 'int', 'long']) await run(type);
  await assert.rejects(run('unknown'));
  await assert.rejects(run('unknown'));
  assert.deepEqual(analyzed, ['int', 'long', 'float', 'long', 'unknown', 'unknown']);
});
