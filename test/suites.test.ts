import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { test } from 'node:test';
import { findFiles } from '../tools/find-files.ts';
import { fileTier } from '../tools/test-runner/file-tier.ts';
import { SUITES } from './suites.ts';
import { selectSteps, type Tier } from './tiers/tiers.ts';

const root = join(import.meta.dirname, '..');
const suitesIn = (tier: Tier): Set<string> => new Set(selectSteps(SUITES, tier).map(({ suite }) => suite));
const tierOf = (file: string): string => fileTier(readFileSync(join(root, file), 'utf8'));

test('the wide tier runs every suite', () => {
  assert.deepEqual([...suitesIn('wide')].sort(), Object.keys(SUITES).sort());
});

test('the gate runs each suite, or the tests that guard its main promise', () => {
  const inGate = suitesIn('ci');
  for (const [name, { guardedBy = [] }] of Object.entries(SUITES)) {
    assert.notEqual(
      inGate.has(name),
      guardedBy.length > 0,
      `${name} needs a step in the gate, or else guardedBy`,
    );
    for (const guard of guardedBy)
      assert.ok(guard in SUITES ? inGate.has(guard) : tierOf(guard) !== 'wide', `the gate omits ${guard}`);
  }
});

test('each wide test file has a step', () => {
  const steps = selectSteps({ unit: SUITES['unit']! }, 'wide').filter(({ tier }) => tier === 'wide');
  const files = findFiles(root, '{packages,tools,bench,test,examples}/**/*.test.ts');
  assert.deepEqual(
    steps.map(({ command }) => command).sort(),
    files.filter((file) => tierOf(file) === 'wide').map((file) => `npm test -- ${file}`),
  );
});

test('every main.ts under test/ is a suite', () => {
  const programs = new Set(Object.values(SUITES).map(({ program }) => posix.join('test', program)));
  assert.deepEqual(
    findFiles(root, 'test/*/**/main.ts').filter((file) => !programs.has(file)),
    [],
  );
});

test('the paths in the table exist', () => {
  const paths = Object.values(SUITES).flatMap(({ owns = [], unaffectedBy = [] }) => [
    ...owns,
    ...unaffectedBy,
  ]);
  assert.deepEqual(
    paths.filter((path) => !existsSync(join(root, path))),
    [],
  );
});
