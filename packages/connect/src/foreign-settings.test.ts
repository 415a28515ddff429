// Settings as people really have them for Kafka Connect's connectors: they are taken as they stand.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { trustedAccess } from './connector-access.ts';
import { planConnectors } from './planned-connectors.ts';
import type { GivenSettings, SettingsError } from './settings/check-settings.ts';

type Planned = Awaited<ReturnType<typeof planConnectors>>[number];

async function plan(settings: GivenSettings): Promise<Planned> {
  const [planned] = await planConnectors({ shop: settings }, { access: trustedAccess({}) });
  return planned!;
}

const problems = async (settings: GivenSettings): Promise<readonly string[]> =>
  plan(settings).then(
    () => [],
    (error: unknown) => (error as SettingsError).problems,
  );

const INDEX = {
  'connector.class': 'io.confluent.connect.elasticsearch.ElasticsearchSinkConnector',
  topics: 'shop.public.orders, shop.public.users',
  'connection.url': 'http://localhost:9200',
};

void test('what is not known here is passed over and told, as far as the connector has a name of Kafka Connect', async () => {
  const settings = {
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
  assert.deepEqual((await plan(settings)).passedOver, [
    '"index.name" does nothing here.',
    '"behaviour.on.null.values" does nothing here. Is "behavior.on.null.values" meant?',
    '"transforms.old.type" does nothing: old is none of its "transforms".',
    '"key.converter.schemas.enable" has no effect: only the JSON converter has an envelope.',
  ]);
  assert.equal((await problems({ ...settings, 'connector.class': 'search' })).length, 4);
  // An unknown config of a transform could change the data, so it is always rejected.
  assert.equal((await problems({ ...settings, 'transforms.key.feild': 'id' })).length, 1);
});

void test('what forms send without a value is as if it were not there', async () => {
  const planned = await plan({
    ...INDEX,
    transforms: '',
    'topics.regex': '',
    'connection.password': '',
    'errors.deadletterqueue.topic.name': '',
  });
  assert.deepEqual(planned.settings.transforms, []);
  assert.equal(planned.settings['connection.password'], undefined);
  assert.match((await problems({ ...INDEX, 'connection.url': '' }))[0]!, /"connection.url"/);
});

void test('a group and where it begins have the names of consumers, too', async () => {
  const { settings } = await plan({
    ...INDEX,
    'consumer.override.group.id': 'indexers',
    'consumer.override.auto.offset.reset': 'latest',
  });
  assert.deepEqual([settings['group.id'], settings['auto.offset.reset']], ['indexers', 'latest']);
});

void test('files end when either interval says so, and never by time when both are -1', async () => {
  const BUCKET = { 'connector.class': 'S3SinkConnector', topics: 'x', 's3.bucket.name': 'x' };
  const off = { 'rotate.interval.ms': '-1', 'rotate.schedule.interval.ms': '-1' };
  assert.deepEqual(await problems({ ...BUCKET, ...off, 's3.compression.type': 'gzip' }), []);
});

void test('secrets lie in files, and are in no message', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'moldau-'));
  try {
    writeFileSync(
      join(folder, 'shop.properties'),
      '# of the shop\nurl = http://localhost:9200\npassword=a=b\n',
    );
    writeFileSync(join(folder, 'user'), 'shop');
    const { settings } = await plan({
      ...INDEX,
      'connection.url': `\${file:${folder}/shop.properties:url}`,
      'connection.username': `\${directory:${folder}:user}`,
      'connection.password': `\${file:${folder}/shop.properties:password}`,
    });
    assert.deepEqual(settings['connection.url'], ['http://localhost:9200']);
    assert.deepEqual([settings['connection.username'], settings['connection.password']], ['shop', 'a=b']);
    const told = await problems({
      ...INDEX,
      'connection.url': `\${file:${folder}/shop.properties:password}`,
      'connection.username': `\${file:${folder}/shop.properties:user}`,
      'connection.password': `\${file:${folder}/none:user}`,
      'topics.regex': '${vault:shop:topics}',
    });
    for (const each of [
      /"connection.url" cannot be used; it has to be/,
      /"connection.username": Cannot resolve .* has no property "user"/,
      /"connection.password": Cannot resolve .* cannot be read \(ENOENT\)/,
      /no config provider named "vault" \(configured providers: env, file, directory\)/,
    ])
      assert.match(told.join('\n'), each);
  } finally {
    rmSync(folder, { recursive: true });
  }
});
