import assert from 'node:assert/strict';
import { test } from 'node:test';
import { cdcConnectors } from '@moldau/cdc';
import { defineSink } from '../api/connector.ts';
import { trustedAccess } from './connector-access.ts';
import { planConnectors } from './connector-plan.ts';
import { maskSecrets, ConfigError, type RawConfig } from '../config/parse-config.ts';
import { optional, secret, nonEmptyString, url, integer } from '../config/config-def.ts';

const hook = defineSink({
  name: 'hook',
  doc: 'for the test',
  configDef: {
    url: url('the destination URL'),
    size: integer('how many', { default: 10, min: 1 }),
    password: optional(secret(integer('a number that is secret'))),
  },
  open: () => ({ write: () => Promise.resolve() }),
});

const plan = (
  connectors: Readonly<Record<string, RawConfig>>,
  environment = {},
): ReturnType<typeof planConnectors> =>
  planConnectors(connectors, {
    directory: '.',
    access: trustedAccess(environment),
    plugins: [hook, ...cdcConnectors],
  });

async function validationErrors(connectors: Readonly<Record<string, RawConfig>>): Promise<readonly string[]> {
  try {
    await plan(connectors);
  } catch (error) {
    assert.ok(error instanceof ConfigError);
    return error.errors;
  }
  return [];
}

const HOOK = { 'connector.class': 'hook', topics: 'clicks', url: 'http://localhost' };

void test('parses configs to their types, applies defaults and resolves environment variables', async () => {
  const [planned] = await plan(
    { a: { ...HOOK, topics: ['a', 'b'], url: '${env:WHERE}' } },
    { WHERE: 'http://x:1/' },
  );
  assert.equal(planned!.config.url, 'http://x:1');
  assert.equal(planned!.config.size, 10);
  assert.deepEqual(planned!.config.topics, ['a', 'b']);
});

void test('reports all validation errors together, each with the config name and a fix', async () => {
  assert.deepEqual(
    await validationErrors({
      a: { 'connector.class': 'hok' },
      b: { ...HOOK, topics: undefined, url: undefined, sise: 3, size: 'many', password: 'hidden', zzzzzz: 1 },
      c: { topics: 'x' },
    }).then((all) => all.map((item) => item.replace(/Valid configs: connector.*/, 'Valid configs: …'))),
    [
      'a: "connector.class" is "hok", which is not a known connector. Did you mean "hook"?',
      'b: "sise" is not a known config. Did you mean "size"?',
      'b: "zzzzzz" is not a known config. Valid configs: …',
      'b: "url" is missing (the destination URL). It must be a URL such as http://host:port.',
      'b: "size" is "many". It must be an integer of 1 or more.',
      'b: "password" is invalid. It must be an integer of 0 or more.',
      'c: "connector.class" is missing. Set it to the name of a connector, such as "files".',
    ],
  );
});

void test('rejects invalid combinations of configs', async () => {
  const deadLetterConfig = { 'errors.deadletterqueue.topic.name': 'letters' };
  const [none, ...more] = await validationErrors({
    a: { 'connector.class': 'hook', url: 'http://x' },
    b: { ...HOOK, ...deadLetterConfig },
    c: {
      'connector.class': 'files',
      topics: 'x',
      directory: 'x',
      'format.class': 'csv',
      'value.converter': 'json',
      'partitioner.class': 'time',
      'path.format': 'QQ',
    },
  });
  assert.match(none!, /a: Set exactly one of "topics" and "topics.regex"/);
  assert.match(more[0]!, /b: "errors.deadletterqueue.topic.name" requires errors.tolerance=all/);
  assert.match(more[1]!, /c: "columns" is missing/);
  assert.match(more[2]!, /c: "path.format": "QQ" is not supported/);
});

void test('masks secrets, including undeclared configs whose names suggest a secret', () => {
  const shown = maskSecrets(
    { pin: secret(nonEmptyString('')), url: nonEmptyString('') },
    { pin: '1', url: 'u', pasword: '2', dbpassword: '3', 'value.converter.basic.auth.user.info': 'me:4' },
  );
  assert.deepEqual(shown, {
    pin: '********',
    url: 'u',
    pasword: '2',
    dbpassword: '********',
    'value.converter.basic.auth.user.info': '********',
  });
});

void test('keeps a password in a URL out of error messages', async () => {
  const [first, second] = await validationErrors({
    a: { ...HOOK, url: 'http://shop:hidden@localhost' },
    b: {
      'connector.class': 'postgres',
      topics: 'x',
      'connection.url': 'jdbc:postgresql://localhost/shop?user=shop&password=hidden&sslmode=no',
    },
  });
  assert.match(first!, /a: "url" is invalid. It must be/);
  assert.match(second!, /b: "connection.url" is invalid. The parameter sslmode/);
  assert.doesNotMatch(`${first} ${second}`, /hidden/);
});

void test('only a sink for events with a Moldau name has dead letters by default', async () => {
  const search = { 'connector.class': 'search', 'connection.url': 'http://x' };
  const postgres = { 'connector.class': 'postgres', 'connection.url': 'postgres://x/shop' };
  const events = [
    search,
    postgres,
    { 'connector.class': 'files', directory: 'x' },
    { 'connector.class': 's3', 's3.bucket.name': 'shop' },
    { 'connector.class': 'hdfs', 'hdfs.url': 'http://x' },
    { 'connector.class': 'webhook', 'http.url': 'http://x' },
  ];
  const others = [
    HOOK,
    { ...search, 'errors.tolerance': 'none' },
    { ...search, 'write.method': 'replica' },
    { ...search, 'connector.class': 'ElasticsearchSinkConnector' },
    { ...postgres, 'insert.mode': 'upsert', 'pk.mode': 'record_key' },
    { ...postgres, 'connector.class': 'debezium-postgres' },
  ];
  for (const [configs, topic] of [
    [events, 'dlq.connect-my-shop-16931e04'],
    [others, undefined],
  ] as const)
    for (const config of configs) {
      const [sink] = await plan({ 'my shop': { ...config, topics: 'clicks' } });
      assert.ok(sink?.kind === 'sink');
      assert.equal(sink.common['errors.deadletterqueue.topic.name'], topic);
      assert.equal(sink.common['errors.tolerance'] === 'all', topic !== undefined);
    }
});
