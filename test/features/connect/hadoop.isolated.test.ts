// Tier: wide, because it needs HDFS, and a compiler for the package kerberos.
//
// Runs the store of a table, and the blocks of docs/guides/connect/hadoop.md, against a real HDFS. It
// replaces only addresses and paths, and makes the sinks write each record at once.

import assert from 'node:assert/strict';
import { copyFileSync, mkdirSync, mkdtempDisposableSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir, userInfo } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import tls from 'node:tls';
import { readFile } from 'node:fs/promises';
import { connect } from '@moldau/client';
import { createLogger } from '@moldau/client/logger';
import { openStoreFromUrl } from '@moldau/connect/store';
import { storeContract } from '@moldau/connect/test-support';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { eventually, freePort, ProgramProcess, waitUntil } from '@moldau/runtime/test-support';
import { guideBlock } from '../../harness/guides/guide-blocks.ts';
import { KillableService } from '../../harness/killable-service.ts';
import { isSkippable } from '../../harness/missing-tool.ts';
import { readArchive } from '../../harness/guides/read-archive.ts';
import { runCommand } from '../../harness/run-command.ts';
import { CLI } from '../../harness/serve-command.ts';
import { installKerberos } from './install-kerberos.ts';

const GUIDE = 'connect/hadoop.md';
/** This only ends a step that hangs. */
const WAIT = { timeoutMs: 240_000, intervalMs: 100 };
const COMMIT_AT_ONCE = '    commit.interval.ms: 1\n';
/** The files are then in one directory. */
const EXPORT_AT_ONCE = '    flush.size: 1\n    partitioner.class: none\n';

const open = (url: string) =>
  openStoreFromUrl(url, { clock: new NodeClock(), random: new NodeRandom(), logger: createLogger(() => {}) });

test('with permissions and two NameNodes, writing continues after a failover and a failure', async () => {
  await using stack = new AsyncDisposableStack();
  const hdfs = await startHdfs(stack, 'ha');
  const hosts = [hdfs.port, hdfs.port + 2].map((port) => `127.0.0.1:${port}`);
  const table = open(`webhdfs://${hosts.join()}/archive/shop`);
  await table.checkWritable();
  assert.deepEqual(await open(`webhdfs://${hosts.join()}/archive`).store.list(''), []);
  await storeContract(table);
  assert.equal(await table.location(), 'hdfs://shop/archive/shop');
  await assert.rejects(
    open(`webhdfs://${hosts[1]}/archive`).store.list('shop'),
    /^RetriableError: .*"url".* is a standby/,
  );

  const broker = await startBroker(stack, 'moldau serve');
  const readBlock = (name: string): string =>
    guideBlock(GUIDE, 'yaml', name)
      .replace('namenode1.example:9870', hosts[0]!)
      .replace('namenode2.example:9870', hosts[1]!);
  const archive = readBlock('url: webhdfs:') + COMMIT_AT_ONCE;
  const exporter = readBlock('hdfs.url') + EXPORT_AT_ONCE;
  for (const [denied, configs] of [
    [archive.replace('/archive', '/shop'), /"url"[^]*"hadoop.user"/],
    [exporter.replace('/topics/shop', '/shop'), /"topics.dir"[^]*"hadoop.user"/],
  ] as const)
    await assert.rejects(broker.apply(denied), ({ message }: Error) => {
      const remedy = `hdfs dfs -mkdir -p /shop && hdfs dfs -chown ${userInfo().username} /shop`;
      assert.ok(message.replaceAll(/\s+/g, ' ').includes(remedy), message);
      return configs.test(message);
    });
  await broker.apply(archive + exporter.replace('connectors:\n', ''));
  const urls = [`webhdfs://${hosts.join()}/archive`, `webhdfs://${hosts.join()}/topics/shop`] as const;
  await broker.sendAndWait(...urls, 1);
  for (const [index, command] of (['failover', 'stop-active'] as const).entries()) {
    await hdfs.failOver(command);
    assert.equal(await table.store.claim(`metadata/${command}`, Buffer.of(1)), true);
    assert.equal(await table.location(), 'hdfs://shop/archive/shop');
    await broker.sendAndWait(...urls, index + 2);
  }
});

test('with Kerberos and HTTPS, a worker logs in with its keytab, and again when it has no ticket', async (t) => {
  await using stack = new AsyncDisposableStack();
  try {
    await provideKerberos();
  } catch (error) {
    if (!isSkippable(error)) throw error;
    return t.skip((error as Error).message);
  }
  const hdfs = await startHdfs(stack, 'kerberos');
  const host = `localhost:${hdfs.port}`;
  const tickets = hdfs.path('tickets');
  Object.assign(process.env, { KRB5_CONFIG: hdfs.path('krb5.conf'), KRB5CCNAME: `FILE:${tickets}` });
  const table = open(`swebhdfs://${host}/archive/shop`);
  await assert.rejects(table.checkWritable(), /certificate that is not trusted/);
  tls.setDefaultCACertificates([await readFile(hdfs.path('cert.pem'), 'utf8')]);
  await assert.rejects(table.checkWritable(), /"url".*Run kinit, or set KRB5_CLIENT_KTNAME/);
  process.env['KRB5_CLIENT_KTNAME'] = hdfs.path('moldau.keytab');
  await storeContract(table);
  rmSync(tickets);
  assert.match(await table.location(), new RegExp(`^hdfs://[\\w.]+:${hdfs.port + 1}/archive/shop$`));
  await assert.rejects(open(`swebhdfs://${host}/shop`).checkWritable(), /-chown moldau \/shop$/);
  // The cache now has tickets, as after kinit.
  delete process.env['KRB5_CLIENT_KTNAME'];
  assert.deepEqual(await open(`swebhdfs://${host}/archive/shop`).store.list('metadata'), ['v1']);

  const localize = (text: string): string =>
    text.replace('namenode.example:9871', host).replace('/etc/moldau/moldau.keytab', '"$KEYTAB"');
  const broker = await startBroker(stack, localize(guideBlock(GUIDE, 'sh')), {
    KEYTAB: hdfs.path('moldau.keytab'),
  });
  copyFileSync(hdfs.path('cert.pem'), join(broker.directory, 'ca.pem'));
  const archive = localize(guideBlock(GUIDE, 'yaml', 'ca.pem'));
  const exporter = archive
    .replace(/^[^]*class: archive/, '  export:\n    connector.class: hdfs')
    .replace(/url: .*/, `hdfs.url: https://${host}`);
  await broker.apply(archive + COMMIT_AT_ONCE + exporter + EXPORT_AT_ONCE);
  await broker.sendAndWait(`swebhdfs://${host}/archive`, `swebhdfs://${host}/topics`, 1);
});

async function startHdfs(stack: AsyncDisposableStack, hdfsMode: 'ha' | 'kerberos'): Promise<KillableService> {
  return stack.adopt(await KillableService.start('hdfs', { hdfsMode }), (service) => service.stop());
}

async function provideKerberos(): Promise<void> {
  const directory = await installKerberos();
  if (!CLI.endsWith('.js')) return;
  // In CI, the broker is the release, which must not be changed. It also finds a package above itself.
  const link = join(CLI, '../../../../../node_modules/kerberos');
  mkdirSync(dirname(link), { recursive: true });
  rmSync(link, { force: true });
  symlinkSync(directory, link);
}

/** @param script shell commands that end with `moldau serve` and its flags */
async function startBroker(stack: AsyncDisposableStack, script: string, variables: NodeJS.ProcessEnv = {}) {
  const directory = stack.use(mkdtempDisposableSync(join(tmpdir(), 'moldau hadoop '))).path;
  const brokers = `127.0.0.1:${await freePort()}`;
  const flags = `--data data --listen ${brokers} --http 127.0.0.1:${await freePort()}`;
  let output = '';
  const program = new ProgramProcess({
    name: 'broker',
    command: ['bash', '-c', `${script.trim().replace('moldau serve', 'exec "$NODE" "$CLI" serve')} ${flags}`],
    cwd: directory,
    env: { ...process.env, ...variables, NODE: process.execPath, CLI, NODE_TEST_CONTEXT: undefined },
    group: true,
    onOutput: (text) => (output += text),
  });
  stack.defer(() => program.kill());
  await waitUntil(() => output.includes('READY') || program.exit !== undefined, WAIT);
  assert.equal(program.exit, undefined, output);
  const kafka = stack.use(connect({ brokers: [brokers] }));
  await kafka.admin.topics.create({ topic: 'clicks', partitions: 1 });
  const producer = kafka.producer();
  return {
    directory,
    apply(project: string): Promise<string> {
      writeFileSync(join(directory, 'moldau.yaml'), project);
      const options = { cwd: directory, env: { MOLDAU_BROKERS: brokers }, deadlineMs: WAIT.timeoutMs };
      return runCommand(process.execPath, [CLI, 'apply', '--yes', '--no-env-dir', '--wait', '4m'], options);
    },
    /** Sends a click, and waits until the archive has `count` records, and the export as many files. */
    async sendAndWait(archiveUrl: string, exportUrl: string, count: number): Promise<void> {
      await producer.sendMany('clicks', [{ value: Buffer.from('{"visitor":"ada"}') }]);
      await eventually(
        async () => assert.equal((await readArchive(archiveUrl, 'clicks')).length, count),
        WAIT,
      );
      const { store } = open(exportUrl);
      await eventually(async () => assert.equal((await store.list('clicks')).length, count), WAIT);
    },
  };
}
