import assert from 'node:assert/strict';
import { test } from 'node:test';
import { applyChanges, emptyImage } from '../metadata-image/apply-change.ts';
import type { ConfigResource } from '../metadata-image/change.ts';
import { parseBrokerConfig } from './broker-config.ts';
import { CONSUMER_GROUP_CONFIGS } from './definitions/group-configs.ts';
import { GroupConfigs } from './group-config.ts';

test("a group's cached config follows a change of the cluster's default and of its own override", () => {
  let image = emptyImage();
  const set = (resource: ConfigResource, name: string, configs: Record<string, string>): void => {
    image = applyChanges(image, [{ kind: 'configs-changed', resource, name, configs }]);
  };
  const groups = new GroupConfigs(() => image, parseBrokerConfig('', []).config, 0, CONSUMER_GROUP_CONFIGS);
  const intervals = () => ['billing', 'mail'].map((group) => groups.get(group).assignmentIntervalMs);

  assert.deepEqual(intervals(), [1000, 1000]);
  set('broker', '', { 'group.consumer.assignment.interval.ms': '2000' });
  assert.deepEqual(intervals(), [2000, 2000]);
  set('group', 'mail', { 'consumer.assignment.interval.ms': '3000' });
  assert.deepEqual(intervals(), [2000, 3000]);
});
