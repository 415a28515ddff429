// Tier: ci, because it needs promtool.
import { test } from 'node:test';
import { isSkippable } from '../../harness/missing-tool.ts';
import { installPrometheus, promtool, RULES_FILE } from './prometheus.ts';

test('the alert rules are valid, and fire for the series of their unit tests', async (t) => {
  try {
    await installPrometheus();
  } catch (error) {
    if (isSkippable(error)) return t.skip((error as Error).message);
    throw error;
  }
  await promtool(['check', 'rules', '--lint-fatal', RULES_FILE]);
  await promtool(['test', 'rules', RULES_FILE.replace(/yml$/, 'test.yml')]);
});
