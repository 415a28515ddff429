import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applyChanges, emptyImage } from '../image/apply-change.ts';
import { brokerSettingsFrom } from './broker-settings.ts';
import { topicConfigOf, type TopicConfig } from './topic-config.ts';

const HARMFUL = { 'cleanup.policy': 'delete', 'retention.ms': '1', 'max.message.bytes': '1' };

const PARTITION = { leader: 0, leaderEpoch: 0, replicas: [0], isr: [0] };

const configOf = (topic: string): TopicConfig => {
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
  return topicConfigOf(image, brokerSettingsFrom('', []).settings, topic);
};

describe('the configs of internal topics', () => {
  for (const topic of ['__consumer_offsets', '__transaction_state'])
    it(`keep ${topic} compacted and its batch limit usable, despite overrides`, () => {
      const { log, maxMessageBytes } = configOf(topic);
      assert.deepEqual([log.deletes, log.compacts, maxMessageBytes], [false, true, 1_048_588]);
    });

  it('never compact __share_group_state, whose records depend on earlier ones', () => {
    const { log } = configOf('__share_group_state');
    assert.deepEqual([log.deletes, log.compacts], [false, false]);
  });

  it('do not restrict other topics, and allow a larger batch limit', () => {
    const { log, maxMessageBytes } = configOf('t');
    assert.deepEqual([log.deletes, log.compacts, maxMessageBytes], [true, false, 1]);
    const image = applyChanges(emptyImage(), [
      { kind: 'configs-changed', resource: 'broker', name: '', configs: { 'message.max.bytes': '5000000' } },
    ]);
    const { settings } = brokerSettingsFrom('', []);
    assert.equal(topicConfigOf(image, settings, '__consumer_offsets').maxMessageBytes, 5_000_000);
  });
});
