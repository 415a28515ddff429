import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join, posix } from 'node:path';
import { test } from 'node:test';
import { findFiles } from '../tools/find-files.ts';
import { selectAffectedSteps, selectSteps } from './tiers/tiers.ts';
import { SUITES } from './suites.ts';

const root = join(import.meta.dirname, '..');

test('every suite runs before a merge', () => {
  const inCi = new Set(selectSteps(SUITES, 'ci').map(({ suite }) => suite));
  assert.deepEqual([...inCi].sort(), Object.keys(SUITES).sort());
});

test('every main.ts under test/ is a suite', () => {
  const programs = new Set(Object.values(SUITES).map(({ program }) => posix.join('test', program)));
  assert.deepEqual(
    findFiles(root, 'test/*/**/main.ts').filter((file) => !programs.has(file)),
    [],
  );
});

for (const [file, reason] of [
  ['core/client/src/service/sink-history.ts', 'sinks store this format through every restore and failover'],
  ['core/client/src/consumer/position/log-position.ts', 'sinks find a rewind with it'],
  ['services/connect/src/connectors/http/parse-event.ts', 'it has the hostile visitor'],
  ['services/connect/src/connectors/search/write-fence.ts', 'it has a former owner on a real search engine'],
])
  test(`a change of ${file} selects the suite application, because ${reason}`, () => {
    assert.ok(existsSync(join(root, 'packages', file!)), 'the file has moved, so adapt this test');
    const steps = selectAffectedSteps(SUITES, [`packages/${file}`], new Set());
    assert.ok(steps.some(({ suite }) => suite === 'application'));
  });
