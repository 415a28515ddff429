// Steps for client metrics subscriptions (KIP-714) and for a client that matches one.
import type { RunState, Step } from '../step.ts';
import {
  APPEND,
  changeConfig,
  DELETE,
  describeConfigs,
  list,
  replaceConfigs,
  resourceNamed,
  SET,
} from './requests.ts';

const CLIENT_METRICS = 16;

const subscription = (m: RunState): string => `oracle-metrics-${m.run}`;
const resource = (m: RunState) => ({ resourceType: CLIENT_METRICS, resourceName: subscription(m) });
/** Matches only this client. */
const clientSelector = (m: RunState): string => `client_software_name=oracle-${m.run}`;

const change = (name: string, key: string, value: string | null, configOperation = SET): Step =>
  changeConfig(`client metrics, ${name}`, resource, key, value, configOperation);

const describe = (name: string, keys: string[] | null, getResource = resource): Step =>
  describeConfigs(`client metrics, ${name}`, getResource, keys);

const replace = (name: string, configs: Record<string, string | null>): Step =>
  replaceConfigs(`client metrics, ${name}`, resource, configs);

/** Compares only the subscriptions of this suite, because the server may have others. */
const resources = (name: string, fields: Record<string, unknown>, version?: number): Step => ({
  name: `config resources: ${name}`,
  api: 'ListConfigResources',
  version,
  fields: () => fields,
  compared: (response) => ({
    ...response,
    configResources: list(response['configResources'] ?? []).filter(({ resourceName }) =>
      String(resourceName).startsWith('oracle-metrics-'),
    ),
  }),
});

const configSteps: Step[] = [
  change('interval', 'interval.ms', '200'),
  change('interval too short', 'interval.ms', '99'),
  change('interval too long', 'interval.ms', '3600001'),
  change('non-numeric interval', 'interval.ms', 'x'),
  change('unknown config', 'no.such', '1'),
  change('unknown config removed', 'no.such', null, DELETE),
  change('append to metrics', 'metrics', 'org.a', APPEND),
  change('metrics with an empty one', 'metrics', 'org.a,,org.b'),
  change('metrics', 'metrics', 'org.a, org.b'),
  change('match unknown selector', 'match', 'no_such=1'),
  change('match without pattern', 'match', 'client_id'),
  change('match bad pattern', 'match', 'client_id=['),
  change('match with two equals signs', 'match', 'client_id=a=b'),
  change('match nothing', 'match', ' '),
  describe('all', null),
  describe('one and an unknown one', ['match', 'no.such']),
  describe('unknown subscription', null, resourceNamed(CLIENT_METRICS, 'no-such')),
  describe('no name', null, resourceNamed(CLIENT_METRICS, '')),
  changeConfig('client metrics, no name', resourceNamed(CLIENT_METRICS, ''), 'interval.ms', '100'),
  resources('client metrics', { resourceTypes: [CLIENT_METRICS] }),
  resources('first version', {}, 0),
  replace('null', { match: null }),
  replace('all', { metrics: '*' }),
  describe('replaced', null),
  replace('none', {}),
  describe('none', null),
];

const push = (name: string, fields: (m: RunState) => Record<string, unknown>): Step => ({
  name: `telemetry: push ${name}`,
  api: 'PushTelemetry',
  fields: (m) => ({
    clientInstanceId: m.clientInstanceId,
    subscriptionId: m.subscriptionId,
    terminating: false,
    compressionType: 0,
    metrics: new Uint8Array(0),
    ...fields(m),
  }),
});

const getSubscriptions = (name: string): Step => ({
  name: `telemetry: get subscriptions ${name}`,
  api: 'GetTelemetrySubscriptions',
  fields: (m) => ({ clientInstanceId: m.clientInstanceId }),
  save: (response, m) => {
    if (response['errorCode'] !== 0) return;
    m.clientInstanceId = response['clientInstanceId'] as Uint8Array;
    m.subscriptionId = response['subscriptionId'] as number;
  },
});

const INTERVAL_MS = 500;
/** Makes the next step wait for one push interval. */
const thenWait = (step: Step): Step => ({ ...step, elapseMs: INTERVAL_MS + 100 });

const clientSteps: Step[] = [
  {
    name: 'versions: with a name for telemetry',
    api: 'ApiVersions',
    version: 4,
    fields: (m) => ({ clientSoftwareName: `oracle-${m.run}`, clientSoftwareVersion: '1' }),
    compared: ({ errorCode }) => errorCode,
  },
  {
    name: 'replace configs: client metrics, for this client',
    api: 'AlterConfigs',
    propagates: true,
    fields: (m) => ({
      resources: [
        {
          ...resource(m),
          configs: [
            { name: 'metrics', value: 'org.a.,org.b.' },
            { name: 'interval.ms', value: String(INTERVAL_MS) },
            { name: 'match', value: clientSelector(m) },
          ],
        },
      ],
    }),
  },
  getSubscriptions('for the first time'),
  getSubscriptions('again immediately'),
  push('immediately', () => ({})),
  push('too early', () => ({})),
  push('without an id', () => ({ clientInstanceId: new Uint8Array(16) })),
  thenWait(push('too early, again', () => ({}))),
  thenWait(push('with another id', (m) => ({ subscriptionId: m.subscriptionId ^ 1 }))),
  getSubscriptions('after an unknown id'),
  thenWait(push('with an unknown compression', () => ({ compressionType: 9 }))),
  getSubscriptions('after an unknown compression'),
  thenWait(push('too large', () => ({ metrics: new Uint8Array(1_048_577) }))),
  thenWait(push('in time', () => ({}))),
  push('terminating, early', () => ({ terminating: true })),
  thenWait(push('after terminating', () => ({ terminating: true }))),
  replace('cleared', {}),
];

export const clientMetrics: Step[] = [...configSteps, ...clientSteps];
