// Compares the transaction scenarios with their golden file.
import assert from 'node:assert/strict';
import { testGoldenScenarios } from '../../../test-support/coordinator/golden-scenarios.ts';
import { TransactionCoordinatorFixture } from '../../../test-support/coordinator/transaction/transaction-coordinator-fixture.ts';
import {
  SCENARIOS,
  SCENARIO_CONFIG,
} from '../../../test-support/coordinator/transaction/transaction-scenarios.ts';
import { TransactionTranscript } from '../../../test-support/coordinator/transaction/transaction-transcript.ts';

const GOLDEN = new URL(
  '../../../test-support/coordinator/transaction/transaction-scenarios.golden.txt',
  import.meta.url,
);

await testGoldenScenarios(GOLDEN, Object.keys(SCENARIOS), async (name) => {
  const fixture = await TransactionCoordinatorFixture.start(SCENARIO_CONFIG);
  const transcript = new TransactionTranscript(fixture.scenarioEnv());
  await SCENARIOS[name]?.(transcript);
  assert.deepEqual(fixture.errors, []);
  return transcript.read();
});
