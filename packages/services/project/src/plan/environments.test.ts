// Tier: ci, because it starts brokers and workers.
// Follows docs/guides/environments.md.
import assert from 'node:assert/strict';
import { globSync, mkdtempDisposableSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { parseEnv } from 'node:util';
import { eventually } from '@moldau/runtime/test-support';
import { startTestTarget } from '../../test-support/test-target.ts';
import { applyPlan, planProject, readProject } from '../index.ts';

const GUIDE = readFileSync(join(import.meta.dirname, '../../../../../docs/guides/environments.md'), 'utf8');
const WAIT = { timeoutMs: 120_000 };
const readBlocks = (kind: string): string[] =>
  Array.from(GUIDE.matchAll(new RegExp(`^\`\`\`${kind}\n([^]*?)\n\`\`\`$`, 'gm')), ([, text]) => text!);

void test("a cluster accepts the guide's file with the variables of each environment", async (t) => {
  const { plan } = await startTestTarget(t);
  const [text = ''] = readBlocks('yaml');
  const summaries = [];
  for (const environment of [{}, ...readBlocks('ini').map((block) => parseEnv(block))]) {
    const { changes, notes } = await plan(text, environment);
    assert.deepEqual([changes.length, notes], [4, []]);
    const { topics, connectors } = readProject('moldau.yaml', { text, environment });
    const isDefault = changes[0]!.details.includes('partitions: ${env:CLICK_PARTITIONS:-1} (not set)');
    summaries.push([topics[0]!.partitions, isDefault, topics[0]!.configs, connectors[2]!.config.index]);
  }
  assert.deepEqual(summaries, [
    [1, true, {}, 'dev-{topic}'],
    [12, false, { 'retention.ms': '2592000000' }, 'production-{topic}'],
    [1, true, {}, 'staging-{topic}'],
  ]);
});

async function startCluster(t: TestContext, directory: string) {
  const { kafka, target } = await startTestTarget(t, [directory]);
  const api = await target.connect();
  return {
    kafka,
    api,
    plan: (text: string, takesOver = false) =>
      planProject(readProject('moldau.yaml', { text }), { ...target, probesConnectors: true, takesOver }),
    async send(value: object) {
      await using producer = kafka.producer();
      await producer.send('clicks', { value: JSON.stringify(value) });
    },
    waitForStatus: (expected: RegExp) =>
      eventually(
        async () => assert.match(JSON.stringify(await api.call('GET', '/connectors/keep/status')), expected),
        WAIT,
      ),
  };
}

for (const [kind, key, configs] of [
  ['archive', 'url', { 'connector.class': 'archive', 'commit.interval.ms': '100' }],
  ['export', 'directory', { 'connector.class': 'files', 'flush.size': '1' }],
] as const)
  void test(`apply and the sink refuse the ${kind} of another cluster`, async (t) => {
    const scratch = mkdtempDisposableSync(join(tmpdir(), 'environments '));
    const production = await startCluster(t, scratch.path);
    const staging = await startCluster(t, scratch.path);
    t.after(() => scratch.remove());
    const config = { ...configs, topics: 'clicks', [key]: scratch.path };
    const text = JSON.stringify({ topics: { clicks: { partitions: 1 } }, connectors: { keep: config } });
    const listFiles = (pattern: string) => globSync(pattern, { cwd: scratch.path }).sort();
    const waitForFiles = (count: number) =>
      eventually(async () => assert.equal(listFiles('clicks/**/*.{parquet,jsonl}').length, count), WAIT);
    const listOwners = () => listFiles('{clicks/_owner,_moldau/+owners/clicks}/*');
    await applyPlan(await production.plan(text));
    await production.send({ page: '/first' });
    await waitForFiles(1);

    await assert.rejects(staging.plan(text), ({ message }: Error) => {
      const expected =
        kind === 'archive' ? readBlocks('text')[0]!.replace('\n', ' ') : 'owns the export of clicks';
      assert.ok(message.replace(/(?<=with the id )[^,]+/, 'ID').includes(expected), message);
      return true;
    });
    await staging.kafka.admin.topics.create({ topic: 'clicks', partitions: 2 });
    await staging.send({ page: '/test' });
    await staging.api.call('PUT', '/connectors/keep/config', config);
    await staging.waitForStatus(/Another cluster/);
    await production.send({ page: '/second' });
    await waitForFiles(2);
    assert.equal(listOwners().length, 1);

    const takeover = await staging.plan(text.replace('"partitions":1', '"partitions":2'), true);
    assert.deepEqual(
      takeover.changes.map(({ risks }) => risks),
      [[`takes the ${kind} of clicks from another cluster`]],
    );
    assert.equal(listOwners().length, 1);
    await applyPlan(takeover);
    await waitForFiles(3);
  });
