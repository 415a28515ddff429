// Compares the consumer group scenarios with their golden file.
import { GroupCoordinatorFixture } from '../coordinator-world.ts';
import { testGoldenScenarios } from '../../golden-stories.ts';
import { DEFAULT_CONSUMER_COORDINATOR_CONFIG } from './consumer-settings.ts';
import { CONSUMER_SCENARIO_CONFIG, CONSUMER_SCENARIOS } from './consumer-scenarios.ts';
import { ConsumerTranscript } from './consumer-transcript.ts';

await testGoldenScenarios(
  new URL('consumer-scenarios.golden.txt', import.meta.url),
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
