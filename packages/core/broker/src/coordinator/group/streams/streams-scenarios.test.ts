// Compares the streams group scenarios with their golden file.
import { testGoldenScenarios } from '../../../../test-support/coordinator/golden-scenarios.ts';
import { GroupCoordinatorFixture } from '../../../../test-support/coordinator/group/group-coordinator-fixture.ts';
import { DEFAULT_STREAMS_COORDINATOR_CONFIG } from './streams-group-store.ts';
import {
  STREAMS_SCENARIO_CONFIG,
  STREAMS_SCENARIOS,
} from '../../../../test-support/coordinator/group/streams-scenarios.ts';
import { StreamsTranscript } from '../../../../test-support/coordinator/group/streams-transcript.ts';

await testGoldenScenarios(
  new URL('../../../../test-support/coordinator/group/streams-scenarios.golden.txt', import.meta.url),
  Object.keys(STREAMS_SCENARIOS),
  async (name) => {
    const fixture = await GroupCoordinatorFixture.start({
      streams: {
        ...DEFAULT_STREAMS_COORDINATOR_CONFIG,
        storesDescriptions: true,
        forGroup: () => STREAMS_SCENARIO_CONFIG,
      },
    });
    const transcript = new StreamsTranscript(fixture.streamsEnv());
    await STREAMS_SCENARIOS[name]?.(transcript);
    return transcript.read();
  },
);
