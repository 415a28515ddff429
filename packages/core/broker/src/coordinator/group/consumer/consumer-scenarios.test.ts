// Compares the consumer group scenarios with their golden file.
import { GroupCoordinatorFixture } from '../../../../test-support/coordinator/group/group-coordinator-fixture.ts';
import { testGoldenScenarios } from '../../../../test-support/coordinator/golden-scenarios.ts';
import { DEFAULT_CONSUMER_COORDINATOR_CONFIG } from '../group-coordinator-config.ts';
import {
  CONSUMER_SCENARIO_CONFIG,
  CONSUMER_SCENARIOS,
} from '../../../../test-support/coordinator/group/consumer-scenarios.ts';
import { ConsumerTranscript } from '../../../../test-support/coordinator/group/consumer-transcript.ts';

await testGoldenScenarios(
  new URL('../../../../test-support/coordinator/group/consumer-scenarios.golden.txt', import.meta.url),
  Object.keys(CONSUMER_SCENARIOS),
  async (name) => {
    const fixture = await GroupCoordinatorFixture.start({
      initialRebalanceDelayMs: 0,
      minSessionTimeoutMs: 100,
      consumer: { ...DEFAULT_CONSUMER_COORDINATOR_CONFIG, forGroup: () => CONSUMER_SCENARIO_CONFIG },
    });
    const transcript = new ConsumerTranscript(fixture.consumerEnv());
    await CONSUMER_SCENARIOS[name]?.(transcript);
    return transcript.read();
  },
);
