// Tests config providers in a running broker, with static and dynamic configs.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type TestContext } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import type { MetadataImage } from '../metadata-image/image.ts';
import { createTopic } from '../../test-support/requests/topics.ts';
import { getConfig, setConfig, topicResource } from '../../test-support/requests/configs.ts';
import { authenticate, handshake } from '../../test-support/requests/sasl.ts';
import { simulate, type SimulatedCluster } from '../../test-support/simulation/simulated-cluster.ts';
import { BROKER_CONFIG_DEFS } from './definitions/all-configs.ts';
import { validateDynamicBrokerConfig } from './dynamic-broker-config.ts';
import { parseBrokerConfig } from './broker-config.ts';
import { ConfigResourceType } from './config-resource.ts';

const MODULE = 'org.apache.kafka.common.security.plain.PlainLoginModule required';
const JAAS = 'listener.name.sasl_plaintext.plain.sasl.jaas.config';
const SERVER_PROPERTIES = `
listeners=SASL_PLAINTEXT://:9092
config.providers=env
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
sasl.enabled.mechanisms=PLAIN
${JAAS}=${MODULE} \\
  user_single='s3cret' \\
  user_odd="a;b=c,d \\\\"q\\\\" \\\\\\\\ \\u00fc" \\
  user_svc-a.b="x" \\
  user_admin="\${env:ADMIN_PASSWORD}";
`;

test("resolves a JAAS password from the environment, and follows Java's quoting rules", () => {
  const { config, errors, warnings } = parseBrokerConfig(SERVER_PROPERTIES, [], {
    ADMIN_PASSWORD: 'real-one',
  });
  assert.deepEqual([errors, warnings], [[], []]);
  assert.deepEqual(Object.fromEntries(config.listeners[0]!.sasl!.plainUsers!), {
    single: 's3cret',
    odd: 'a;b=c,d "q" \\ ü',
    'svc-a.b': 'x',
    admin: 'real-one',
  });
});

test('reports an unresolved or invalid placeholder without revealing its value', () => {
  const staticErrors = (...sets: string[]) =>
    parseBrokerConfig('', sets, { SECRET: 'planted' }).errors.join('\n');
  assert.match(parseBrokerConfig(SERVER_PROPERTIES, []).errors.join(), /ADMIN_PASSWORD is not set/);
  assert.match(staticErrors('broker.rack=${env:SECRET}'), /no config provider named "env"/);
  assert.match(staticErrors('config.providers=vault'), /Cannot create config provider "vault"/);
  const invalid = staticErrors('config.providers=env', 'num.partitions=${env:SECRET}');
  assert.match(invalid, /num\.partitions.*not a valid INT/);
  assert.doesNotMatch(invalid, /planted/);
});

test('the error for a dynamic config never contains the value of a placeholder', () => {
  const { config } = parseBrokerConfig(SERVER_PROPERTIES, [], { ADMIN_PASSWORD: 'planted' });
  const placeholder = '${env:ADMIN_PASSWORD}';
  const dynamicError = (configs: Record<string, string>, defaults: Record<string, string> = {}) => {
    const brokerConfigs = new Map([['', new Map(Object.entries(defaults))]]);
    const image = { brokerConfigs } as unknown as MetadataImage;
    return validateDynamicBrokerConfig(image, config, '1', new Map(Object.entries(configs))) ?? '';
  };
  for (const name of BROKER_CONFIG_DEFS.keys())
    for (const prefix of ['', 'listener.name.sasl_plaintext.'])
      assert.doesNotMatch(dynamicError({ [prefix + name]: placeholder }), /planted/i, prefix + name);
  const mechanisms = { 'sasl.enabled.mechanisms': placeholder };
  assert.match(dynamicError(mechanisms), /sasl\.enabled\.mechanisms.*hidden/);
  assert.doesNotMatch(dynamicError({}, mechanisms), /planted/i);
  // An error that does not depend on a resolved value keeps its text.
  assert.match(dynamicError({ 'broker.rack': placeholder }), /Cannot update these configs dynamically/);
  assert.match(dynamicError({ unknown: placeholder, 'sasl.enabled.mechanisms': 'NONE' }), /is NONE/);
});

/** Creates a directory of secrets, and returns the broker configs that allow reading it. */
function secrets(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-providers-'));
  t.after(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'retention'), '12345');
  writeFileSync(join(directory, 'password'), 'from-file');
  const config = [
    'listeners=PLAINTEXT://broker:9092,SASL_PLAINTEXT://broker:9093',
    'sasl.enabled.mechanisms=PLAIN',
    `${JAAS}=${MODULE} user_admin="static";`,
    'node.id=1',
    'config.providers=directory',
    `config.providers.directory.param.allowed.paths=${directory}`,
  ];
  return { directory, config, placeholder: (name: string) => `\${directory:${directory}:${name}}` };
}

const broker = (resourceName: string) => ({ resourceType: ConfigResourceType.BROKER, resourceName });

async function canAuthenticate(cluster: SimulatedCluster, password: string): Promise<boolean> {
  const client = await cluster.connect(1);
  await handshake(client, 'PLAIN');
  return (await authenticate(client, `\0admin\0${password}`)).errorCode === 0;
}

test('a dynamic config is stored as its placeholder, applied as its value, and never described', (t) => {
  const { config, placeholder } = secrets(t);
  return simulate({ config }, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'orders');
    assert.equal(await setConfig(client, broker(''), 'log.retention.ms', placeholder('retention')), 0);
    const { brokerConfigs } = cluster.running.brokers[0]!.context.metadata.image;
    assert.equal(brokerConfigs.get('')?.get('log.retention.ms'), placeholder('retention'));
    assert.equal((await getConfig(client, topicResource('orders'), 'retention.ms'))?.[0], '12345');
    for (const name of ['', '1'])
      assert.equal((await getConfig(client, broker(name), 'log.retention.ms'))?.[0], null);
  });
});

test('a client can neither store an unresolvable config nor change the providers', (t) => {
  const { config, placeholder } = secrets(t);
  return simulate({ config }, async (cluster) => {
    const client = await cluster.connect();
    for (const [name, value] of [
      ['log.retention.ms', placeholder('missing')],
      ['log.retention.ms', placeholder('password')],
      ['unknown', '${directory:/etc:passwd}'],
      ['config.providers', 'env'],
      ['config.providers.directory.param.allowed.paths', '/'],
      [JAAS, `${MODULE} user_admin;`],
    ] as const)
      assert.equal(
        await setConfig(client, broker('1'), name, value),
        ErrorCode.INVALID_REQUEST,
        `${name}=${value}`,
      );
  });
});

test('a dynamic JAAS config applies after a restart, and stops startup if it no longer resolves', (t) => {
  const { directory, config, placeholder } = secrets(t);
  return simulate({ config }, async (cluster) => {
    const jaas = `${MODULE} user_admin="${placeholder('password')}";`;
    assert.equal(await setConfig(await cluster.connect(), broker('1'), JAAS, jaas), 0);
    await cluster.stop();
    await cluster.start();
    const accepted: boolean[] = [];
    for (const password of ['from-file', 'static', placeholder('password')])
      accepted.push(await canAuthenticate(cluster, password));
    assert.deepEqual(accepted, [true, false, false]);
    await cluster.stop();
    rmSync(join(directory, 'password'));
    await assert.rejects(cluster.start(), /dynamic broker config cannot be applied.*ENOENT/);
  });
});

test('a URL is described only if it has no query and no user info', async () => {
  const name = 'moldau.metrics.otlp.endpoint';
  for (const [url, isShown] of [
    ['http://otel:4318/v1/metrics', true],
    ['http://otel:4318/v1/metrics?api-key=planted', false],
    ['http://ada:planted@otel:4318/v1/metrics', false],
  ] as const)
    await simulate({ config: ['node.id=1', `${name}=${url}`] }, async (cluster) => {
      assert.equal((await getConfig(await cluster.connect(), broker('1'), name))?.[0], isShown ? url : null);
    });
});
