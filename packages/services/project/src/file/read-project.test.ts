import assert from 'node:assert/strict';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import fc from 'fast-check';
import { SHOP } from '../../test-support/sample-project.ts';
import { ProjectError } from './project.ts';
import { readProject } from './read-project.ts';

const environment = { HOOK: 'hunter2', NESTED: '${env:hunter2}' };
const parse = (text: string) => readProject('f', { text, environment });

function readWith(files: Readonly<Record<string, string>>, text: string) {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'project '));
  for (const [name, content] of Object.entries(files)) writeFileSync(join(directory.path, name), content);
  return readProject(join(directory.path, 'moldau.yaml'), { text, environment });
}

void test('keeps scalars exactly as written', () => {
  for (const value of [
    '007',
    '1.0',
    '1e3',
    '0x1F',
    '-0',
    '.inf',
    'True',
    'no',
    '12',
    '9223372036854775807',
  ]) {
    const { topics, connectors } = parse(
      `topics: { "a": { configs: { x: [${value}, b] } }, 007: }\nconnectors: { a: { connector.class: ${value} } }`,
    );
    assert.deepEqual(topics, [
      { name: 'a', configs: { x: `${value},b` } },
      { name: '007', configs: {} },
    ]);
    assert.equal(connectors[0]!.config['connector.class'], value);
  }
});

void test('converts durations and sizes in every section', () => {
  const { topics, queues, connectors } = parse(`
topics: { a: { configs: { retention.ms: 7d, retention.bytes: 10GB, segment.ms: null } } }
queues: { b: { configs: { moldau.retention.finished.ms: 1h }, rateLimit: { max: 1, duration: 1m } } }
connectors: { c: { connector.class: 1d, flush.bytes: 1KiB } }`);
  assert.deepEqual(topics[0]!.configs, {
    'retention.ms': '604800000',
    'retention.bytes': '10000000000',
    'segment.ms': null,
  });
  assert.deepEqual(queues[0]!.configs, { 'moldau.retention.finished.ms': '3600000' });
  assert.equal(queues[0]!.rateLimit!.duration, 60_000);
  assert.deepEqual(connectors[0]!.config, { 'connector.class': '1d', 'flush.bytes': '1024' });
});

void test("compacts a captured table's topic only if its key identifies a row", () => {
  const findDefaults = (source: string, topic = 'db.public.users:') =>
    parse(`topics: { ${topic} }
connectors: { a: { connector.class: postgres-source, topic.prefix: db, ${source} } }`).topics[0]!
      .defaultConfigs;
  assert.equal(findDefaults('')!['cleanup.policy'], 'compact');
  assert.deepEqual(findDefaults('message.key.columns: a'), { 'retention.ms': '-1', 'retention.bytes': '-1' });
  assert.deepEqual(findDefaults('topic.creation.default.retention.ms: 1s'), { 'retention.ms': '1000' });
  assert.equal(findDefaults('', 'db.public.users: { configs: { retention.ms: 1d } }'), undefined);
  assert.equal(findDefaults('', 'other.public.users:'), undefined);
});

void test('merges the configs of an anchor', () => {
  const { connectors } = parse('connectors: { a: &a { connector.class: x, v: 1 }, b: { <<: *a, v: 2 } }');
  assert.deepEqual(connectors[1]!.config, { 'connector.class': 'x', v: '2' });
});

void test('resolves placeholders from the environment, .env and files, except for escaped ones', () => {
  const files = { '.env': 'HOOK=other\nA=a', b: 'b\n', 'c.properties': 'k=c' };
  const value = '${env:HOOK} ${env:A} ${file:b} ${file:c.properties:k} $${env:A} ${topic} ${directory:.:b}';
  const [connector] = readWith(files, `connectors: { a: { connector.class: x, v: "${value}" } }`).connectors;
  assert.equal(connector!.config.v, 'hunter2 a b c ${env:A} ${topic} b\n');
  assert.deepEqual([...connector!.secrets.keys()], ['v']);
});

void test('a default applies to an unset or empty variable, is no secret, and can omit its line', () => {
  const text = `
    name: shop-\${env:STAGE:-dev}
    topics: { a: { partitions: "\${env:COUNT:-1}", configs: { retention.ms: "\${env:KEEP:-}" } } }
    queues: { q: { rateLimit: { max: "\${env:COUNT:-2}", duration: 1s } } }
    services: { app: { produces: [a], password: "\${env:PASSWORD:-}" } }
    connectors:
      a: { connector.class: x, url: "\${env:URL:-http://localhost:1/a}", linger.ms: "\${env:KEEP:-}" }
      b: { connector.class: x, absent: "\${env:WITHOUT_B:-true}" }`;
  const summarize = (options: Parameters<typeof readProject>[1]) => {
    const { name, topics, queues, services, connectors } = readProject('f', { text, ...options });
    const { config, secrets } = connectors[0]!;
    const counts = [topics[0]!.partitions, queues[0]!.rateLimit!.max];
    return [
      name,
      counts,
      topics[0]!.configs,
      services[0]!.password,
      config,
      secrets.size,
      connectors[1]!.absent,
    ];
  };
  const laptop = { 'connector.class': 'x', url: 'http://localhost:1/a' };
  for (const skipSecrets of [false, true])
    assert.deepEqual(summarize({ environment: { COUNT: '' }, skipSecrets }), [
      'shop-dev',
      [1, 2],
      {},
      undefined,
      laptop,
      0,
      true,
    ]);
  const variables = { STAGE: 'live', COUNT: '12', KEEP: '1s', PASSWORD: 'p', URL: 'u', WITHOUT_B: 'false' };
  const live = { 'connector.class': 'x', url: 'u', 'linger.ms': '1000' };
  assert.deepEqual(summarize({ environment: variables }), [
    'shop-live',
    [12, 12],
    { 'retention.ms': '1000' },
    'p',
    live,
    2,
    false,
  ]);
});

void test("reads a connector in each of Kafka Connect's formats", () => {
  const files = {
    'post.json': '{ "name": "a", "config": { "connector.class": "files", "topics": "x,y" } }',
    'put.json': '{ "topics": "z", "connector.class": "files", "topics": "x,y" }',
    'a.properties': '# comment\nname=a\nconnector.class = files\ntopics: x,\\\n  y ',
  };
  for (const file of Object.keys(files)) {
    const [connector] = readWith(files, `connectors: { a: ${file} }`).connectors;
    assert.deepEqual(connector!.config, { 'connector.class': 'files', topics: 'x,y' });
  }
  // Under another name, the connector would lose its offsets.
  for (const file of ['post.json', 'a.properties'])
    assert.throws(() => readWith(files, `connectors: { b: ${file} }`), /another name, "a"/);
});

void test('reports the line and the reason of each problem, and no secret', () => {
  const cases = {
    '': /^f:1:1: the file: must be a map/,
    'topics:\n  a:\n    partition: 3': /^f:3:5: topics.a.partition: .*Did you mean "partitions"/,
    'topics:\n  a: { partitions: 0 }\n  b: { absent: yes }': /^f:2:8: .*positive.*\nf:3:8: .*true or false/,
    'topics:\n  a:\n  a:': /^f:\d.*unique/,
    'topics:\n  1:\n  "1":': /^f:\d.*unique/,
    'topics:\n  a b:': /^f:2:3: .*letters/,
    'topics:\n  __proto__:': /^f:2:3: .*__proto__/,
    'topics:\n---\ntopics:': /^f:2:1: .*multiple documents$/,
    'topics: { a: { configs: { retention: { ms: 1 } } } }': /retention: must be a single value/,
    'topics: { a: { configs: { x: "${env:HOOK}" } } }': /must hold a number, a duration/,
    'topics: { a: { partitions: "${env:DB_PASSWORD:-1}" } }': /^f:1:16: .*named like a secret/,
    'topics: { a: { partitions: "${file:count}" } }': /must be variables/,
    'topics: { a: { partitions: "${env:NONE}" } }': /partitions: .*NONE is not set/,
    'topics: { a: { partitions: "${env:NONE:-many}" } }': /must be a positive integer/,
    'connectors: { a: { connector.class: x, index: "${env:A:-{topic}}" } }': /default cannot contain/,
    'topics: { a: { configs: { retention.ms: 7 days } } }': /^f:1:27: .*retention.ms: must be a duration/,
    'connectors: { a: { connector.class: x, flush.bytes: "1${env:HOOK}" } }': /flush.bytes: must be a size/,
    'queues: { a: { rateLimit: { max: 1, duration: soon } } }': /duration: must be a duration/,
    'queues: { a.high: }': /must not end in/,
    'schemas: { a: { fil: x } }': /Did you mean "file"/,
    'schemas: { a: missing.avsc }': /schemas.a: Cannot read missing.avsc/,
    'schemas: { a: { type: AVRO, schema: x, references: { A: a } } }': /cycle: a → a/,
    'connectors: { a: { topics: x } }': /needs "connector.class"/,
    'connectors: { a: { x: ${env:HOOK} } }': /Put a placeholder in quotes/,
    'connectors:\n  a:\n    connector.class: ${env:NONE}': /^f:3:5: .*NONE is not set/,
    'connectors:\n  a:\n    connector.class: ${env:NESTED}': /resolve again/,
    'a: !hunter2': /invalid YAML/,
    'a: !hunter2!': /invalid YAML/,
    'a: *hunter2': /invalid YAML/,
    'a: |hunter2': /invalid YAML/,
  };
  for (const [text, message] of Object.entries(cases)) {
    assert.throws(() => parse(text), { message });
    assert.throws(
      () => parse(text),
      (error: Error) => !error.message.includes('hunter2'),
    );
  }
});

void test('throws only ProjectError for a damaged file', () => {
  const insertions = fc.string({ unit: fc.constantFrom(...'{}[]:,&*!?-<"\n a1'.split('')), maxLength: 4 });
  const property = fc.property(fc.nat(SHOP.length), fc.nat(20), insertions, (start, length, inserted) => {
    try {
      parse(SHOP.slice(0, start) + inserted + SHOP.slice(start + length));
    } catch (error) {
      if (!(error instanceof ProjectError)) throw error;
    }
  });
  fc.assert(property, { numRuns: 50 });
});

void test('rejects services whose names differ only in letter case', () => {
  assert.throws(() => parse('name: shop\nservices: { billing: , Billing: }'), /only in letter case/);
});
