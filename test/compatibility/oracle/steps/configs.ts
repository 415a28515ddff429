// Steps that set and describe configs, including invalid requests.
import type { RunState, Step } from '../step.ts';
import {
  alter,
  APPEND,
  BROKER,
  changeConfig,
  describeConfigs,
  GROUP,
  group,
  resourceNamed,
  SET,
  TOPIC,
  topicResource,
} from './requests.ts';

const RETENTION = 'retention.ms';
const groupResource = (m: RunState) => ({ resourceType: GROUP, resourceName: group(m) });

export const configs: Step[] = [
  changeConfig('set', topicResource, RETENTION, '86400000'),
  changeConfig('set, unknown', topicResource, 'no.such', '1'),
  changeConfig('set, bad value', topicResource, RETENTION, 'x'),
  changeConfig('append to a non-list', topicResource, RETENTION, '1', APPEND),
  changeConfig('unknown operation', topicResource, RETENTION, '1', 9),
  alter('duplicate key', [
    { name: RETENTION, configOperation: SET, value: '1' },
    { name: RETENTION, configOperation: SET, value: '2' },
  ]),
  changeConfig('set null', topicResource, RETENTION, null),
  changeConfig('unknown topic', resourceNamed(TOPIC, 'no-such'), RETENTION, '1'),
  changeConfig('unknown broker', resourceNamed(BROKER, '99'), 'log.retention.ms', '1'),
  changeConfig('non-numeric broker ID', resourceNamed(BROKER, 'x'), 'log.retention.ms', '1'),
  changeConfig('unknown resource type', resourceNamed(77, 'x'), RETENTION, '1'),
  changeConfig('group', groupResource, 'consumer.session.timeout.ms', '50000'),
  alter('validate only', [{ name: RETENTION, configOperation: SET, value: '5' }], topicResource, true),
  describeConfigs('one of the topic', topicResource, [RETENTION, 'no.such']),
  describeConfigs('all of the topic', topicResource, null, false),
  describeConfigs('unknown topic', resourceNamed(TOPIC, 'no-such'), null, false),
  describeConfigs('unknown resource type', resourceNamed(77, 'x'), null, false),
  { name: 'config resources', api: 'ListConfigResources', fields: () => ({ resourceTypes: [99] }) },
];
