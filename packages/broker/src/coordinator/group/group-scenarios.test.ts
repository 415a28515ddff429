// Compares the classic group scenarios with their golden file.
import assert from 'node:assert/strict';
import { testGoldenScenarios } from '../golden-stories.ts';
import { GroupCoordinatorFixture } from './coordinator-world.ts';
import { SCENARIOS, SCENARIO_CONFIG } from './group-scenarios.ts';
import { GroupTranscript } from './group-transcript.ts';

const GOLDEN = new URL('group-scenarios.golden.txt', import.meta.url);

await testGoldenScenarios(GOLDEN, Object.keys(SCENARIOS), async (name) => {
  const fixture = await GroupCoordinatorFixture.start(SCENARIO_CONFIG);
  const transcript = new GroupTranscript(fixture.classicEnv());
  await SCENARIOS[name]?.(transcript);
  assert.deepEqual(fixture.errors, []);
  return transcript.read();
});
