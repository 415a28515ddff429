import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applyChanges, emptyImage } from '../metadata-image/apply-change.ts';
import type { MetadataChange } from '../metadata-image/change.ts';
import { parseBrokerConfig } from './broker-config.ts';
import { getTopicConfig, createTopicConfigLookup } from './topic-config.ts';

const created: MetadataChange = {
  kind: 'topic-created',
  name: 't',
  id: 'id',
  internal: false,
  partitions: [{ leader: 0, leaderEpoch: 0, replicas: [0], isr: [0] }],
  configs: {},
};
const set = (
  resource: 'topic' | 'broker',
  name: string,
  configs: Record<string, string>,
): MetadataChange => ({ kind: 'configs-changed', resource, name, configs });

describe('the topic config', () => {
  it('prefers topic, per-broker, cluster-wide, static and default values, in that order', () => {
    const { config } = parseBrokerConfig('log.retention.hours=1', []);
    const steps: readonly [MetadataChange | undefined, number][] = [
      [undefined, 3_600_000],
      [set('broker', '', { 'log.retention.ms': '4' }), 4],
      [set('broker', '0', { 'log.retention.ms': '3' }), 3],
      [set('topic', 't', { 'retention.ms': '2' }), 2],
    ];
    let image = applyChanges(emptyImage(), [created]);
    assert.equal(getTopicConfig(image, parseBrokerConfig('', []).config, 't').log.retentionMs, 604_800_000);
    for (const [change, expected] of steps) {
      image = applyChanges(image, change === undefined ? [] : [change]);
      assert.equal(getTopicConfig(image, config, 't').log.retentionMs, expected);
    }
  });

  it('is shared by topics with equal overrides', () => {
    const others = ['u', 'own'].map((name) => ({ ...created, name, id: name }));
    const image = applyChanges(emptyImage(), [
      created,
      ...others,
      set('topic', 'own', { 'retention.ms': '2' }),
    ]);
    const lookup = createTopicConfigLookup(image, parseBrokerConfig('', []).config);
    assert.equal(lookup('t'), lookup('u'));
    assert.equal(lookup('own').log.retentionMs, 2);
    assert.equal(lookup('__consumer_offsets').log.compacts, true);
  });

  it('prefers ms to minutes, and minutes to hours', () => {
    const resolve = (file: string): number =>
      getTopicConfig(emptyImage(), parseBrokerConfig(file, []).config, 't').log.retentionMs;
    assert.equal(resolve('log.retention.hours=1\nlog.retention.minutes=1\nlog.retention.ms=7'), 7);
    assert.equal(resolve('log.retention.hours=1\nlog.retention.minutes=1'), 60_000);
    assert.equal(resolve('log.retention.hours=-1'), -1);
    assert.equal(resolve('log.retention.ms=-5'), -1);
  });

  it('skips a stored value that does not parse', () => {
    const image = applyChanges(emptyImage(), [
      created,
      set('topic', 't', { 'retention.ms': 'rubbish', 'segment.bytes': '2097152' }),
    ]);
    const { log } = getTopicConfig(image, parseBrokerConfig('', []).config, 't');
    assert.deepEqual([log.retentionMs, log.segmentBytes], [604_800_000, 2_097_152]);
  });

  it('allows small segments through internal.segment.bytes', () => {
    const image = applyChanges(emptyImage(), [
      created,
      set('topic', 't', { 'internal.segment.bytes': '1000' }),
    ]);
    assert.equal(getTopicConfig(image, parseBrokerConfig('', []).config, 't').log.segmentBytes, 1000);
  });

  it('supports compact, delete, both or neither', () => {
    const resolve = (policy: string): [boolean, boolean] => {
      const { log } = getTopicConfig(
        emptyImage(),
        parseBrokerConfig(`log.cleanup.policy=${policy}`, []).config,
        't',
      );
      return [log.compacts, log.deletes];
    };
    assert.deepEqual(
      [resolve('compact'), resolve('delete'), resolve('compact,delete'), resolve('')],
      [
        [true, false],
        [false, true],
        [true, true],
        [false, false],
      ],
    );
  });
});
