import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join, posix } from 'node:path';
import { test } from 'node:test';
import { findFiles } from '../tools/find-files.ts';
import { PACKAGES } from '../tools/packages.ts';
import { selectSteps } from './harness/tiers.ts';
import { SUITES } from './suites.ts';

const root = join(import.meta.dirname, '..');
const covered = Object.values(SUITES).flatMap(({ covers }) => covers);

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

test('the paths that the suites cover exist, and include every package', () => {
  assert.deepEqual(
    covered.filter((path) => !existsSync(join(root, path))),
    [],
  );
  assert.deepEqual(
    [...PACKAGES.values()].filter((directory) => !covered.includes(`${directory}/`)),
    [],
  );
});
