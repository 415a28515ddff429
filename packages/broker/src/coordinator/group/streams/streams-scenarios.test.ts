// Compares the streams group scenarios with their golden file.
import { testStories } from '../../golden-stories.ts';
import { CoordinatorWorld } from '../coordinator-world.ts';
import { DEFAULT_STREAMS_SETTINGS } from './streams-groups.ts';
import { STREAMS_SCENARIO_SETTINGS, STREAMS_SCENARIOS } from './streams-scenarios.ts';
import { StreamsTranscript } from './streams-transcript.ts';

await testStories(
  new URL('streams-scenarios.golden.txt', import.meta.url),
  Object.keys(STREAMS_SCENARIOS),
  async (name) => {
    const world = await CoordinatorWorld.start({
      streams: { ...DEFAULT_STREAMS_SETTINGS, storesDescriptions: true, of: () => STREAMS_SCENARIO_SETTINGS },
    });
    const transcript = new StreamsTranscript(world.streamsStage());
    await STREAMS_SCENARIOS[name]?.(transcript);
    return transcript.read();
  },
);
