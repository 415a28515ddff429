// Compares the consumer group scenarios with their golden file.
import { CoordinatorWorld } from '../coordinator-world.ts';
import { testStories } from '../../golden-stories.ts';
import { DEFAULT_CONSUMER_SETTINGS } from './consumer-settings.ts';
import { CONSUMER_SCENARIO_SETTINGS, CONSUMER_SCENARIOS } from './consumer-scenarios.ts';
import { ConsumerTranscript } from './consumer-transcript.ts';

await testStories(
  new URL('consumer-scenarios.golden.txt', import.meta.url),
  Object.keys(CONSUMER_SCENARIOS),
  async (name) => {
    const world = await CoordinatorWorld.start({
      initialRebalanceDelayMs: 0,
      minSessionTimeoutMs: 100,
      consumer: { ...DEFAULT_CONSUMER_SETTINGS, of: () => CONSUMER_SCENARIO_SETTINGS },
    });
    const transcript = new ConsumerTranscript(world.consumerStage());
    await CONSUMER_SCENARIOS[name]?.(transcript);
    return transcript.read();
  },
);
