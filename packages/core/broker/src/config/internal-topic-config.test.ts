import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applyChanges, emptyImage } from '../metadata-image/apply-change.ts';
import { parseBrokerConfig } from './broker-config.ts';
import { getTopicConfig, type TopicConfig } from './topic-config.ts';

const HARMFUL = { 'cleanup.policy': 'delete', 'retention.ms': '1', 'max.message.bytes': '1' };

const PARTITION = { leader: 0, leaderEpoch: 0, replicas: [0], isr: [0] };

const resolveWithHarmfulOverrides = (topic: string): TopicConfig => {
  const image = applyChanges(emptyImage(), [
    {
      kind: 'topic-created',
      name: topic,
      id: 'id',
      internal: true,
      partitions: [PARTITION],
      configs: HARMFUL,
    },
  ]);
  return getTopicConfig(image, parseBrokerConfig('', []).config, topic);
};

describe('the configs of internal topics', () => {
  for (const topic of ['__consumer_offsets', '__transaction_state'])
    it(`keep ${topic} compacted and its batch limit usable, despite overrides`, () => {
      const { log, maxMessageBytes } = resolveWithHarmfulOverrides(topic);
      assert.deepEqual([log.deletes, log.compacts, maxMessageBytes], [false, true, 1_048_588]);
    });

  it('never compact __share_group_state, whose records depend on earlier ones', () => {
    const { log } = resolveWithHarmfulOverrides('__share_group_state');
    assert.deepEqual([log.deletes, log.compacts], [false, false]);
  });

  it('do not restrict other topics, and allow a larger batch limit', () => {
    const { log, maxMessageBytes } = resolveWithHarmfulOverrides('t');
    assert.deepEqual([log.deletes, log.compacts, maxMessageBytes], [true, false, 1]);
    const image = applyChanges(emptyImage(), [
      { kind: 'configs-changed', resource: 'broker', name: '', configs: { 'message.max.bytes': '5000000' } },
    ]);
    const { config } = parseBrokerConfig('', []);
    assert.equal(getTopicConfig(image, config, '__consumer_offsets').maxMessageBytes, 5_000_000);
  });
});
