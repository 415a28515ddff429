// Compares the share group scenarios with their golden file.
import { testStories } from '../../golden-stories.ts';
import { CoordinatorWorld } from '../coordinator-world.ts';
import { DEFAULT_SHARE_GROUP_SETTINGS } from './share-groups.ts';
import { SHARE_SCENARIO_SETTINGS, SHARE_SCENARIOS } from './share-scenarios.ts';
import { ShareTranscript } from './share-transcript.ts';

await testStories(
  new URL('share-scenarios.golden.txt', import.meta.url),
  Object.keys(SHARE_SCENARIOS),
  async (name) => {
    const world = await CoordinatorWorld.start({
      share: { ...DEFAULT_SHARE_GROUP_SETTINGS, of: () => SHARE_SCENARIO_SETTINGS },
    });
    const transcript = new ShareTranscript(world.shareStage());
    await SHARE_SCENARIOS[name]?.(transcript);
    return transcript.read();
  },
);
