// Compares the classic group scenarios with their golden file.
import assert from 'node:assert/strict';
import { testGoldenScenarios } from '../../../../test-support/coordinator/golden-scenarios.ts';
import { GroupCoordinatorFixture } from '../../../../test-support/coordinator/group/group-coordinator-fixture.ts';
import { SCENARIOS, SCENARIO_CONFIG } from '../../../../test-support/coordinator/group/classic-scenarios.ts';
import { GroupTranscript } from '../../../../test-support/coordinator/group/classic-transcript.ts';

const GOLDEN = new URL(
  '../../../../test-support/coordinator/group/classic-scenarios.golden.txt',
  import.meta.url,
);

await testGoldenScenarios(GOLDEN, Object.keys(SCENARIOS), async (name) => {
  const fixture = await GroupCoordinatorFixture.start(SCENARIO_CONFIG);
  const transcript = new GroupTranscript(fixture.classicEnv());
  await SCENARIOS[name]?.(transcript);
  assert.deepEqual(fixture.errors, []);
  return transcript.read();
});
