import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { applyChanges, emptyImage } from '../metadata-image/apply-change.ts';
import { parseBrokerConfig } from './broker-config.ts';
import { ConfigResourceType, ConfigSource, type DescribedConfig } from './config-resource.ts';
import { BROKER_CONFIG_DEFS } from './definitions/all-configs.ts';
import { describeConfigs, type DescribedResource } from './describe-configs.ts';

/**
 * Kafka 4.4.0's description of a topic with retention.ms=1000 and cleanup.policy=compact,delete. Each row has
 * the name, type, value, source and synonym names.
 */
// oxfmt-ignore
const KAFKA_TOPIC_CONFIGS: readonly (readonly [string, number, string, keyof typeof ConfigSource, readonly string[]])[] = [
  ['cleanup.policy', 7, 'compact,delete', 'DYNAMIC_TOPIC_CONFIG', ['cleanup.policy', 'log.cleanup.policy']],
  ['compression.gzip.level', 3, '-1', 'DEFAULT_CONFIG', ['compression.gzip.level']],
  ['compression.lz4.level', 3, '9', 'DEFAULT_CONFIG', ['compression.lz4.level']],
  ['compression.type', 2, 'producer', 'DEFAULT_CONFIG', ['compression.type']],
  ['compression.zstd.level', 3, '3', 'DEFAULT_CONFIG', ['compression.zstd.level']],
  ['delete.retention.ms', 5, '86400000', 'DEFAULT_CONFIG', ['log.cleaner.delete.retention.ms']],
  // Added in Kafka 4.4.
  ['errors.deadletterqueue.group.enable', 1, 'false', 'DEFAULT_CONFIG', []],
  ['file.delete.delay.ms', 5, '60000', 'DEFAULT_CONFIG', ['log.segment.delete.delay.ms']],
  ['flush.messages', 5, '9223372036854775807', 'DEFAULT_CONFIG', ['log.flush.interval.messages']],
  ['flush.ms', 5, '9223372036854775807', 'DEFAULT_CONFIG', []],
  ['follower.replication.throttled.replicas', 7, '', 'DEFAULT_CONFIG', []],
  ['index.interval.bytes', 3, '4096', 'DEFAULT_CONFIG', ['log.index.interval.bytes']],
  ['leader.replication.throttled.replicas', 7, '', 'DEFAULT_CONFIG', []],
  ['local.retention.bytes', 5, '-2', 'DEFAULT_CONFIG', ['log.local.retention.bytes']],
  ['local.retention.ms', 5, '-2', 'DEFAULT_CONFIG', ['log.local.retention.ms']],
  ['max.compaction.lag.ms', 5, '9223372036854775807', 'DEFAULT_CONFIG', ['log.cleaner.max.compaction.lag.ms']],
  ['max.decompressed.message.bytes', 3, '2147483639', 'DEFAULT_CONFIG', ['max.decompressed.message.bytes']],
  ['max.message.bytes', 3, '1048588', 'DEFAULT_CONFIG', ['message.max.bytes']],
  ['message.timestamp.after.max.ms', 5, '3600000', 'DEFAULT_CONFIG', ['log.message.timestamp.after.max.ms']],
  ['message.timestamp.before.max.ms', 5, '9223372036854775807', 'DEFAULT_CONFIG', ['log.message.timestamp.before.max.ms']],
  ['message.timestamp.type', 2, 'CreateTime', 'DEFAULT_CONFIG', ['log.message.timestamp.type']],
  ['min.cleanable.dirty.ratio', 6, '0.5', 'DEFAULT_CONFIG', ['log.cleaner.min.cleanable.ratio']],
  ['min.compaction.lag.ms', 5, '0', 'DEFAULT_CONFIG', ['log.cleaner.min.compaction.lag.ms']],
  ['min.insync.replicas', 3, '1', 'DEFAULT_CONFIG', ['min.insync.replicas']],
  ['preallocate', 1, 'false', 'DEFAULT_CONFIG', ['log.preallocate']],
  ['remote.copy.lag.bytes', 5, '-1', 'DEFAULT_CONFIG', ['log.remote.copy.lag.bytes']],
  ['remote.copy.lag.ms', 5, '0', 'DEFAULT_CONFIG', ['log.remote.copy.lag.ms']],
  ['remote.log.copy.disable', 1, 'false', 'DEFAULT_CONFIG', []],
  ['remote.log.delete.on.disable', 1, 'false', 'DEFAULT_CONFIG', []],
  ['remote.storage.enable', 1, 'false', 'DEFAULT_CONFIG', []],
  ['retention.bytes', 5, '-1', 'DEFAULT_CONFIG', ['log.retention.bytes']],
  ['retention.ms', 5, '1000', 'DYNAMIC_TOPIC_CONFIG', ['retention.ms']],
  ['segment.bytes', 3, '1073741824', 'DEFAULT_CONFIG', ['log.segment.bytes']],
  ['segment.index.bytes', 3, '10485760', 'DEFAULT_CONFIG', ['log.index.size.max.bytes']],
  ['segment.jitter.ms', 5, '0', 'DEFAULT_CONFIG', []],
  ['segment.ms', 5, '604800000', 'DEFAULT_CONFIG', []],
  ['unclean.leader.election.enable', 1, 'false', 'DEFAULT_CONFIG', ['unclean.leader.election.enable']],
];

const image = applyChanges(emptyImage(), [
  {
    kind: 'topic-created',
    name: 't',
    id: 'id',
    internal: false,
    partitions: [{ leader: 0, leaderEpoch: 0, replicas: [0], isr: [0] }],
    configs: { 'retention.ms': '1000', 'cleanup.policy': 'compact,delete' },
  },
  { kind: 'configs-changed', resource: 'broker', name: '', configs: { 'message.max.bytes': '5' } },
  { kind: 'configs-changed', resource: 'client-metrics', name: 'm', configs: { metrics: 'a, b' } },
]);

function describeResource(
  kind: keyof typeof ConfigResourceType,
  resourceName: string,
  file = '',
  names: readonly string[] | null = null,
): DescribedResource {
  const { config } = parseBrokerConfig(file, []);
  return describeConfigs(
    image,
    { resourceType: ConfigResourceType[kind], resourceName, names },
    { config, brokerId: 0 },
  );
}

function describeOne(
  kind: keyof typeof ConfigResourceType,
  resource: string,
  name: string,
  file = '',
): DescribedConfig {
  const { configs } = describeResource(kind, resource, file, [name]);
  assert.equal(configs.length, 1);
  return configs[0] as DescribedConfig;
}

describe('DescribeConfigs', () => {
  it('describes a topic as Kafka does', () => {
    const { configs } = describeResource('TOPIC', 't');
    const seen = configs
      .filter(({ name }) => name !== 'max.message.bytes')
      .map(({ name, configType, value, configSource, synonyms }) => [
        name,
        configType,
        value,
        configSource,
        synonyms.map((synonym) => synonym.name),
      ]);
    const expected = KAFKA_TOPIC_CONFIGS.filter(([name]) => name !== 'max.message.bytes').map(
      ([name, type, value, source, synonyms]) => [name, type, value, ConfigSource[source], synonyms],
    );
    assert.deepEqual(seen, expected);
  });

  it('reports a cluster-wide default, with the values that it overrides as synonyms', () => {
    const { value, configSource, synonyms } = describeOne(
      'TOPIC',
      't',
      'max.message.bytes',
      'message.max.bytes=7',
    );
    assert.deepEqual([value, configSource], ['5', ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG]);
    assert.deepEqual(
      synonyms.map((synonym) => [synonym.value, synonym.source]),
      [
        ['5', 3],
        ['7', 4],
        ['1048588', 5],
      ],
    );
  });

  it('converts a static value in hours to ms, and reports its source', () => {
    const { value, configSource, synonyms } = describeOne('TOPIC', 't', 'segment.ms', 'log.roll.hours=2');
    assert.deepEqual(
      [value, configSource, synonyms],
      ['7200000', ConfigSource.STATIC_BROKER_CONFIG, [{ name: 'log.roll.hours', value: '2', source: 4 }]],
    );
  });

  it('hides passwords and the values of unknown configs', () => {
    for (const name of ['ssl.key.password', 'my.secret']) {
      const { value, isSensitive, synonyms } = describeOne('BROKER', '0', name, `${name}=geheim`);
      assert.deepEqual(
        [value, isSensitive, synonyms.map((synonym) => synonym.value)],
        [null, true, [null]],
        name,
      );
    }
  });

  it('describes every config of the receiving broker, including its id', () => {
    const { configs } = describeResource('BROKER', '0');
    // An extension is listed only if it is set.
    const listed = [...BROKER_CONFIG_DEFS.values()].filter(
      ({ internal, extension }) => !internal && extension !== true,
    );
    assert.equal(configs.length, listed.length);
    assert.equal(configs.find(({ name }) => name === 'node.id')?.value, '0');
    assert.deepEqual(
      configs.map(({ name }) => name),
      configs.map(({ name }) => name).sort(),
    );
  });

  it('describes only the dynamic defaults for the default broker resource', () => {
    assert.deepEqual(
      describeResource('BROKER', '').configs.map(({ name, value, synonyms }) => [
        name,
        value,
        synonyms.length,
      ]),
      [['message.max.bytes', '5', 1]],
    );
  });

  it('falls back to the broker config for a group without overrides', () => {
    const { value, configSource } = describeOne(
      'GROUP',
      'g',
      'consumer.session.timeout.ms',
      'group.consumer.session.timeout.ms=50000',
    );
    assert.deepEqual([value, configSource], ['50000', ConfigSource.STATIC_BROKER_CONFIG]);
  });

  it('documents every config, and says which have no effect', () => {
    for (const [kind, name] of [
      ['BROKER', '0'],
      ['TOPIC', 't'],
      ['GROUP', 'g'],
      ['CLIENT_METRICS', 'm'],
    ] as const) {
      const { configs } = describeResource(kind, name);
      assert.deepEqual(
        configs.filter(({ documentation }) => documentation.length < 20).map((config) => config.name),
        [],
      );
    }
    const { documentation } = describeOne('BROKER', '0', 'zookeeper.nothing', 'zookeeper.nothing=1');
    assert.equal(documentation, '');
    assert.match(describeOne('BROKER', '0', 'ssl.protocol').documentation, /but it has no effect/);
  });

  it('describes a client metrics subscription, with only its own value as a synonym', () => {
    const { configs } = describeResource('CLIENT_METRICS', 'm');
    assert.deepEqual(
      configs.map(({ name, value, configSource, synonyms }) => [name, value, configSource, synonyms]),
      [
        ['interval.ms', '300000', ConfigSource.DEFAULT_CONFIG, []],
        ['match', '', ConfigSource.DEFAULT_CONFIG, []],
        [
          'metrics',
          'a,b',
          ConfigSource.CLIENT_METRICS_CONFIG,
          [{ name: 'metrics', value: 'a,b', source: ConfigSource.CLIENT_METRICS_CONFIG }],
        ],
      ],
    );
  });

  const invalidCases: readonly [
    keyof typeof ConfigResourceType,
    string,
    keyof typeof ErrorCode,
    string | null,
  ][] = [
    ['TOPIC', 'none', 'UNKNOWN_TOPIC_OR_PARTITION', null],
    ['TOPIC', '..', 'INVALID_TOPIC_EXCEPTION', "Topic name is invalid: '..' is not allowed"],
    ['BROKER', '9', 'INVALID_REQUEST', 'Unexpected broker id, expected 0 or empty string, but received 9'],
    ['BROKER', 'x', 'INVALID_REQUEST', 'Broker id must be an integer, but it is: x'],
    ['GROUP', '', 'INVALID_REQUEST', 'Group name must not be empty'],
    ['BROKER_LOGGER', '1', 'INVALID_REQUEST', 'Unexpected broker id, expected 0 but received 1'],
    ['CLIENT_METRICS', '', 'INVALID_REQUEST', 'Client metrics subscription name must not be empty'],
    ['UNKNOWN', 'x', 'INVALID_REQUEST', 'Unsupported resource type: 0'],
  ];
  for (const [kind, name, code, message] of invalidCases) {
    it(`rejects ${kind} '${name}'`, () => {
      const { errorCode, errorMessage, configs } = describeResource(kind, name);
      assert.deepEqual([errorCode, errorMessage, configs], [ErrorCode[code], message, []]);
    });
  }
});

describe('a listener-prefixed config', () => {
  const described = (name: string, file: string) => describeResource('BROKER', '0', file, [name]).configs[0];

  it('has the type, value and synonyms of the config that it overrides', () => {
    const name = 'listener.name.outer.ssl.keystore.type';
    const config = described(name, `${name}=PEM`);
    assert.deepEqual([config?.value, config?.isSensitive, config?.configType], ['PEM', false, 2]);
    assert.deepEqual(
      config?.synonyms.map((synonym) => `${synonym.name}=${synonym.value}`),
      [`${name}=PEM`, 'ssl.keystore.type=JKS'],
    );
  });

  it('hides secrets, also in its synonyms', () => {
    for (const suffix of ['ssl.key.password', 'plain.sasl.jaas.config', 'unknown.config']) {
      const name = `listener.name.outer.${suffix}`;
      const config = described(name, `${name}=hunter2\nssl.key.password=hunter2`);
      assert.equal(config?.isSensitive, true);
      assert.doesNotMatch(JSON.stringify(config), /hunter2/);
    }
  });
});
