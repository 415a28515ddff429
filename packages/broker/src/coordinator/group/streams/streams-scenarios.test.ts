// Compares the streams group scenarios with their golden file.
import { testGoldenScenarios } from '../../golden-stories.ts';
import { GroupCoordinatorFixture } from '../coordinator-world.ts';
import { DEFAULT_STREAMS_COORDINATOR_CONFIG } from './streams-groups.ts';
import { STREAMS_SCENARIO_CONFIG, STREAMS_SCENARIOS } from './streams-scenarios.ts';
import { StreamsTranscript } from './streams-transcript.ts';

await testGoldenScenarios(
  new URL('streams-scenarios.golden.txt', import.meta.url),
  Object.keys(STREAMS_SCENARIOS),
  async (name) => {
    const fixture = await GroupCoordinatorFixture.start({
      streams: { ...DEFAULT_STREAMS_COORDINATOR_CONFIG, storesDescriptions: true, forGroup: () => STREAMS_SCENARIO_CONFIG },
    });
    const transcript = new StreamsTranscript(fixture.streamsEnv());
    await STREAMS_SCENARIOS[name]?.(transcript);
    return transcript.read();
  },
);
