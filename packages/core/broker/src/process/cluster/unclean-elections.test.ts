import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { parseBrokerConfig } from '../../config/broker-config.ts';
import { silentLogger } from '../../instrumentation/logger.ts';
import { applyChanges, emptyImage } from '../../metadata-image/apply-change.ts';
import { MetadataError } from '../../metadata/metadata-store.ts';
import { UncleanElections } from './unclean-elections.ts';

const INTERVAL_MS = 6000;
const CONFIG = 'unclean.leader.election.enable';
const TOPICS = { plain: {}, consenting: { [CONFIG]: 'true' }, refusing: { [CONFIG]: 'false' } };

/** Every partition is in doubt. This process leads partition 0 of each topic. */
function start(brokerConfigs: readonly string[]) {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const partitions = [0, 1].map((leader) => ({ leader, leaderEpoch: 0, replicas: [leader], isr: [leader] }));
  const image = applyChanges(
    emptyImage(),
    Object.entries(TOPICS).map(([name, configs]) => {
      return { kind: 'topic-created', name, id: name, internal: false, partitions, configs };
    }),
  );
  let doubts = [...Object.keys(TOPICS), 'deleted'].flatMap((topicId) =>
    [0, 1].map((partition) => ({ topicId, partition })),
  );
  const state = { scheduler, accepted: [] as string[], failures: 0 };
  const elections = new UncleanElections({
    clock: scheduler.clock,
    logger: silentLogger(),
    config: parseBrokerConfig('', brokerConfigs).config,
    intervalMs: INTERVAL_MS,
    brokerIds: [0],
    image: () => image,
    doubts: () => doubts,
    async accept(keys) {
      if (state.failures-- > 0) throw new MetadataError('UNAVAILABLE', 'down');
      state.accepted.push(...keys.map(({ topicId, partition }) => `${topicId}-${partition}`));
      doubts = doubts.filter(({ topicId, partition }) => !state.accepted.includes(`${topicId}-${partition}`));
    },
  });
  return Object.assign(state, { elections });
}

describe('UncleanElections', () => {
  it('waits for evidence, and then accepts the loss of its own partitions whose topic consents', async () => {
    const { scheduler, accepted, elections } = start([]);
    await scheduler.runFor(1.5 * INTERVAL_MS);
    assert.equal(accepted.length, 0);
    await scheduler.runFor(5 * INTERVAL_MS);
    assert.deepEqual([accepted, elections.count], [['consenting-0'], 1]);
  });

  it("applies the broker's default, and retries after an outage", async () => {
    const state = start([`${CONFIG}=true`]);
    state.failures = 2;
    await state.scheduler.runFor(10 * INTERVAL_MS);
    assert.deepEqual([state.accepted, state.elections.count], [['plain-0', 'consenting-0'], 2]);
  });
});
