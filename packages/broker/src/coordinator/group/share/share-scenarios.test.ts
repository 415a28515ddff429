// Compares the share group scenarios with their golden file.
import { testGoldenScenarios } from '../../golden-stories.ts';
import { GroupCoordinatorFixture } from '../coordinator-world.ts';
import { DEFAULT_SHARE_GROUP_COORDINATOR_CONFIG } from './share-groups.ts';
import { SHARE_SCENARIO_CONFIG, SHARE_SCENARIOS } from './share-scenarios.ts';
import { ShareTranscript } from './share-transcript.ts';

await testGoldenScenarios(
  new URL('share-scenarios.golden.txt', import.meta.url),
  Object.keys(SHARE_SCENARIOS),
  async (name) => {
    const fixture = await GroupCoordinatorFixture.start({
      share: { ...DEFAULT_SHARE_GROUP_COORDINATOR_CONFIG, forGroup: () => SHARE_SCENARIO_CONFIG },
    });
    const transcript = new ShareTranscript(fixture.shareEnv());
    await SHARE_SCENARIOS[name]?.(transcript);
    return transcript.read();
  },
);
