// Compares the share group scenarios with their golden file.
import { testGoldenScenarios } from '../../../../test-support/coordinator/golden-scenarios.ts';
import { GroupCoordinatorFixture } from '../../../../test-support/coordinator/group/group-coordinator-fixture.ts';
import { DEFAULT_SHARE_GROUP_COORDINATOR_CONFIG } from './share-group.ts';
import {
  SHARE_SCENARIO_CONFIG,
  SHARE_SCENARIOS,
} from '../../../../test-support/coordinator/group/share-scenarios.ts';
import { ShareTranscript } from '../../../../test-support/coordinator/group/share-transcript.ts';

await testGoldenScenarios(
  new URL('../../../../test-support/coordinator/group/share-scenarios.golden.txt', import.meta.url),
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
