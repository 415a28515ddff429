// Steps for group configs. Every change is reverted.
import type { RunState, Step } from '../step.ts';
import {
  APPEND,
  changeConfig,
  DELETE,
  describeConfigs,
  group,
  GROUP,
  replaceConfigs,
  resourceNamed,
  SET,
} from './requests.ts';

const groupResource = (m: RunState) => ({ resourceType: GROUP, resourceName: `${group(m)}-settings` });

const change = (name: string, key: string, value: string | null, operation = SET): Step =>
  changeConfig(`group configs, ${name}`, groupResource, key, value, operation);

const describe = (name: string, keys: string[] | null, resource = groupResource): Step =>
  describeConfigs(`group configs, ${name}`, resource, keys);

const NAMES = ['consumer.session.timeout.ms', 'consumer.heartbeat.interval.ms'];

export const groupConfigs: Step[] = [
  describe('nothing set', NAMES),
  change('one', 'consumer.session.timeout.ms', '50000'),
  describe('one set', NAMES),
  ...[1, 2, 3].map((version) => ({ ...describe(`version ${version}`, NAMES), version })),
  change('unknown', 'no.such', '1'),
  change('unknown removed', 'no.such', null, DELETE),
  change('non-numeric', 'consumer.session.timeout.ms', 'x'),
  change('below the bound', 'consumer.session.timeout.ms', '1'),
  change('above the bound', 'consumer.session.timeout.ms', '99999999'),
  change('heartbeats slower than sessions', 'consumer.heartbeat.interval.ms', '14000'),
  change('append', 'consumer.session.timeout.ms', '1', APPEND),
  changeConfig('group configs, no name', resourceNamed(GROUP, ''), 'consumer.session.timeout.ms', '50000'),
  describe('no name', null, resourceNamed(GROUP, '')),
  replaceConfigs('group configs', groupResource, { 'consumer.heartbeat.interval.ms': '6000' }),
  describe('replaced', NAMES),
  replaceConfigs('group configs, none', groupResource, {}),
  describe('none', NAMES),
  {
    name: 'config resources: an unknown type and a known type',
    api: 'ListConfigResources',
    fields: () => ({ resourceTypes: [GROUP, 3] }),
  },
];
