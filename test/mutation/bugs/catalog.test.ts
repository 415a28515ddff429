// Tier: ci, because it needs git.
// The suite `bugs` runs rarely, so these tests report at once when a change makes a patch outdated.
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { SIMULATIONS } from '../../simulation/simulations.ts';
import { applyPatch, commandsOf, readCatalog, ROOT } from './catalog.ts';

const catalog = readCatalog();

test('every patch of the bug catalog applies', () => {
  const outdated = catalog.flatMap((bug) => {
    try {
      applyPatch(bug, ROOT, '--check');
      return [];
    } catch (error) {
      return `test/mutation/bugs/patches/${bug.name}.patch: ${(error as Error).message}`;
    }
  });
  const advice =
    'If a file has moved, correct its path in the patch. Otherwise stage your work, put the bug into the code ' +
    'by hand, replace the diff below the header with the output of "git diff -U1", and run "git restore .".';
  assert.ok(outdated.length === 0, `${outdated.join('')}\n${advice}`);
});

test('every detector and every excluded test of the bug catalog exists', () => {
  const suites = readFileSync(join(ROOT, 'test/main.ts'), 'utf8');
  for (const bug of catalog) {
    const advice = `Correct the header of test/mutation/bugs/patches/${bug.name}.patch.`;
    assert.match(bug.text, /^Bug: .+\nOrigin: .+\n(?:Excludes: .+\n)?Detectors: /, advice);
    for (const file of bug.excludes) assert.ok(existsSync(join(ROOT, file)), `${file} is missing. ${advice}`);
    for (const detector of bug.detectors) {
      const [type, name = ''] = detector.split(' ');
      let exists = commandsOf(detector, bug).length > 0;
      if (type === 'simulate') exists = name in SIMULATIONS;
      if (type === 'suite') exists = new RegExp(`^  '?${name}'?: `, 'm').test(suites);
      assert.ok(exists, `The detector "${detector}" is missing or excluded. ${advice}`);
    }
  }
});
