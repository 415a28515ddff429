// Tests that real-world configs written for Kafka Connect's connectors are accepted unchanged.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { trustedAccess, workerAccess } from './connector-access.ts';
import { planConnectors } from './connector-plan.ts';
import type { RawConfig, ConfigError } from '../config/parse-config.ts';
import { maskConnectorConfig } from './secrets.ts';

type Planned = Awaited<ReturnType<typeof planConnectors>>[number];

async function plan(config: RawConfig): Promise<Planned> {
  const [planned] = await planConnectors({ shop: config }, { access: trustedAccess({}) });
  return planned!;
}

const validationErrors = async (config: RawConfig): Promise<readonly string[]> =>
  plan(config).then(
    () => [],
    (error: unknown) => (error as ConfigError).errors,
  );

const INDEX = {
  'connector.class': 'io.confluent.connect.elasticsearch.ElasticsearchSinkConnector',
  topics: 'shop.public.orders, shop.public.users',
  'connection.url': 'http://localhost:9200',
};

void test('warns about unknown configs under a Kafka Connect class name, and rejects them otherwise', async () => {
  const config = {
    ...INDEX,
    'index.name': 'orders',
    'behaviour.on.null.values': 'ignore',
    'key.converter': 'org.apache.kafka.connect.storage.StringConverter',
    'key.converter.schemas.enable': 'false',
    transforms: 'unwrap, key',
    'transforms.unwrap.type': 'io.debezium.transforms.ExtractNewRecordState',
    'transforms.unwrap.add.headers': 'db',
    'transforms.key.type': 'org.apache.kafka.connect.transforms.ExtractField$Key',
    'transforms.key.field': 'id',
    'transforms.old.type': 'org.apache.kafka.connect.transforms.Flatten$Value',
  };
  assert.deepEqual((await plan(config)).warnings, [
    '"index.name" is unknown and has no effect.',
    '"behaviour.on.null.values" is unknown and has no effect. Did you mean "behavior.on.null.values"?',
    '"transforms.old.type" has no effect: old is not listed in "transforms".',
    '"key.converter.schemas.enable" has no effect: only the JSON converter has an envelope.',
  ]);
  assert.equal((await validationErrors({ ...config, 'connector.class': 'search' })).length, 4);
  // An unknown config of a transform could change the data, so it is always rejected.
  assert.equal((await validationErrors({ ...config, 'transforms.key.feild': 'id' })).length, 1);
});

void test('treats an empty value, as web forms send it, as unset', async () => {
  const planned = await plan({
    ...INDEX,
    transforms: '',
    'topics.regex': '',
    'connection.password': '',
    'errors.deadletterqueue.topic.name': '',
  });
  assert.deepEqual(planned.config.transforms, []);
  assert.equal(planned.config['connection.password'], undefined);
  assert.match((await validationErrors({ ...INDEX, 'connection.url': '' }))[0]!, /"connection.url"/);
});

void test('accepts consumer.override.* for the group id and the offset reset policy', async () => {
  const { config } = await plan({
    ...INDEX,
    'consumer.override.group.id': 'indexers',
    'consumer.override.auto.offset.reset': 'latest',
  });
  assert.deepEqual([config['group.id'], config['auto.offset.reset']], ['indexers', 'latest']);
});

void test('accepts -1 for both rotation intervals', async () => {
  const BUCKET = { 'connector.class': 'S3SinkConnector', topics: 'x', 's3.bucket.name': 'x' };
  const off = { 'rotate.interval.ms': '-1', 'rotate.schedule.interval.ms': '-1' };
  assert.deepEqual(await validationErrors({ ...BUCKET, ...off, 's3.compression.type': 'gzip' }), []);
});

void test('resolves secrets from files and keeps them out of error messages', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-'));
  try {
    writeFileSync(
      join(directory, 'shop.properties'),
      '# of the shop\nurl = http://localhost:9200\npassword=a=b\n',
    );
    writeFileSync(join(directory, 'user'), 'shop');
    const { config } = await plan({
      ...INDEX,
      'connection.url': `\${file:${directory}/shop.properties:url}`,
      'connection.username': `\${directory:${directory}:user}`,
      'connection.password': `\${file:${directory}/shop.properties:password}`,
    });
    assert.deepEqual(config['connection.url'], ['http://localhost:9200']);
    assert.deepEqual([config['connection.username'], config['connection.password']], ['shop', 'a=b']);
    const messages = await validationErrors({
      ...INDEX,
      'connection.url': `\${file:${directory}/shop.properties:password}`,
      'connection.username': `\${file:${directory}/shop.properties:user}`,
      'connection.password': `\${file:${directory}/none:user}`,
      'topics.regex': '${vault:shop:topics}',
    });
    for (const item of [
      /"connection.url" is invalid. It must be/,
      /"connection.username": Cannot resolve .* has no property "user"/,
      /"connection.password": Cannot resolve .* cannot be read \(ENOENT\)/,
      /no config provider named "vault" \(configured providers: env, file, directory\)/,
    ])
      assert.match(messages.join('\n'), item);
  } finally {
    rmSync(directory, { recursive: true });
  }
});

void test("warns about a config that Kafka's transform ignores too, but not under our class names", async () => {
  const config = {
    ...INDEX,
    transforms: 'a',
    'transforms.a.type': 'org.apache.kafka.connect.transforms.Flatten$Value',
    'transforms.a.lowercase.output': 'true',
  };
  assert.deepEqual((await plan(config)).warnings, [
    '"transforms.a.lowercase.output" has no effect: Kafka Connect ignores it too.',
  ]);
  assert.equal((await validationErrors({ ...config, 'connector.class': 'search' })).length, 1);
  const debezium = { ...config, 'transforms.a.type': 'io.debezium.transforms.ExtractNewRecordState' };
  assert.equal((await validationErrors(debezium)).length, 1);
});

void test('warns if a runtime config requests different behaviour, and rejects an invalid value', async () => {
  const same = {
    name: 'shop',
    'errors.log.enable': 'true',
    'errors.log.include.messages': 'false',
    'config.action.reload': 'none',
  };
  assert.deepEqual((await plan({ ...INDEX, ...same })).warnings, []);
  const other = {
    name: 'x',
    'errors.log.enable': 'false',
    'errors.log.include.messages': 'true',
    'config.action.reload': 'restart',
  };
  assert.equal((await plan({ ...INDEX, ...other })).warnings.length, 4);
  assert.match((await validationErrors({ ...INDEX, 'errors.log.enable': 'yes' })).join(), /true or false/);
  const source = { 'connector.class': 'http', topic: 'a', 'tasks.max': 2 };
  assert.deepEqual((await plan(source)).warnings, ['"tasks.max" has no effect: a source has one task.']);
  const handler = { transforms: 'a', 'transforms.a.type': 'TombstoneHandler' };
  assert.match((await plan({ ...INDEX, ...handler })).warnings.join(), /"transforms.a.behavior" is warn/);
});

void test("rejects overrides of the consumer's brokers and credentials", async () => {
  for (const name of ['bootstrap.servers', 'sasl.jaas.config'])
    assert.match(
      (await validationErrors({ ...INDEX, [`consumer.override.${name}`]: 'x' })).join(),
      /not supported/,
    );
});

void test("checks a converter's truststore against the worker's allowed paths", async () => {
  const shop = {
    ...INDEX,
    'value.converter': 'avro',
    'value.converter.schema.registry.url': 'https://localhost',
    'value.converter.schema.registry.ssl.truststore.location': '/etc/ca.jks',
  };
  assert.deepEqual(await validationErrors(shop), []);
  await assert.rejects(planConnectors({ shop }, { access: workerAccess({}, {}, []) }), /--allow-path/);
});

void test('translates an HTTP Sink V2 config with one API, and rejects what it cannot translate', async () => {
  const config = {
    'connector.class': 'io.confluent.connect.http.sink.GenericHttpSinkConnector',
    topics: 'a,b',
    'http.api.base.url': 'http://localhost:9006',
    'api1.http.api.path': '/in/${topic}',
    'api1.topics': 'b, a',
    'api1.http.request.method': 'PUT',
    'api1.http.request.headers': 'x-key: 1',
    'connection.disallow.local.ips': 'false',
  };
  const { config: configs } = await plan(config);
  assert.deepEqual(
    ['http.api.url', 'request.method', 'headers', 'request.body.format'].map((name) => configs[name]),
    ['http://localhost:9006/in/${topic}', 'PUT', 'x-key: 1', 'json'],
  );
  assert.equal(maskConnectorConfig(config, [])['api1.http.request.headers'], '********');
  for (const [name, value] of Object.entries({
    'apis.num': '2',
    'api1.topics': 'a',
    'api1.test.api': 'true',
    'api1.http.request.body': '{}',
    'api1.http.request.headers': 'x-key: ${key}',
    'connection.disallow.local.ips': 'true',
  }))
    assert.ok((await validationErrors({ ...config, [name]: value })).join().includes(`"${name}"`), name);
});
