// Compares the transaction scenarios with their golden file.
import assert from 'node:assert/strict';
import { testGoldenScenarios } from '../golden-stories.ts';
import { TransactionCoordinatorFixture } from './transaction-world.ts';
import { SCENARIOS, SCENARIO_CONFIG } from './transaction-scenarios.ts';
import { TransactionTranscript } from './transaction-transcript.ts';

const GOLDEN = new URL('transaction-scenarios.golden.txt', import.meta.url);

await testGoldenScenarios(GOLDEN, Object.keys(SCENARIOS), async (name) => {
  const fixture = await TransactionCoordinatorFixture.start(SCENARIO_CONFIG);
  const transcript = new TransactionTranscript(fixture.scenarioEnv());
  await SCENARIOS[name]?.(transcript);
  assert.deepEqual(fixture.errors, []);
  return transcript.read();
});
