// Runs the examples of docs/guides/sql/outgrowing.md in ClickHouse and Flink. Each must count the committed
// clicks, and then also the clicks that arrive later.
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect, json, string, topic } from '@moldau/client';
import { eventually, ProgramProcess } from '@moldau/runtime/test-support';
import { startBroker } from '@moldau/testing';
import {
  installJava,
  installPythonEnvironment,
  root,
  SHORT_LIVED_JVM,
} from '../../../harness/install-cache.ts';
import { findBlock, parseBlocks } from '../../../operations/procedures/blocks.ts';
import type { PartContext } from '../part.ts';

const BLOCKS = parseBlocks('', readFileSync(join(root, 'docs/guides/sql/outgrowing.md'), 'utf8'));
const POLLING = { timeoutMs: 180_000, intervalMs: 200 };
const CLICKS_PER_ROUND = 300;

export async function run({ test, directory }: PartContext): Promise<void> {
  await test("ClickHouse's Kafka engine", () => checkClickHouse(directory));
  await test('Flink SQL', () => checkFlink(directory));
}

async function checkClickHouse(cwd: string): Promise<void> {
  const python = await installPythonEnvironment('sql-outgrowing', here('requirements.txt'));
  await using shop = await startShop();
  const statements = [shop.example('#clickhouse CREATE'), shop.example('#clickhouse FINAL')];
  const command = [python, here('clickhouse.py'), ...statements];
  await followViews(
    shop,
    { name: 'ClickHouse', command, cwd },
    ({ lastLine }) => new Map(JSON.parse(lastLine)),
  );
}

async function checkFlink(cwd: string): Promise<void> {
  const { java, classPath } = await installFlink();
  await using shop = await startShop();
  writeFileSync(join(cwd, 'job.sql'), shop.example('#flink-sql INSERT'));
  // The SQL client runs the job in its own process.
  writeFileSync(
    join(cwd, 'config.yaml'),
    'execution.target: local\nexecution.attached: true\ntable.dml-sync: true\n',
  );
  const flags = [...SHORT_LIVED_JVM, `-Djava.io.tmpdir=${cwd}`, `-Duser.home=${cwd}`, '-cp', classPath];
  const command = [java, ...flags, 'org.apache.flink.table.client.SqlClient', '-f', 'job.sql'];
  const env = { ...process.env, FLINK_CONF_DIR: cwd };
  const pageViews = topic('page-views', { key: string(), value: json<{ views: number }>() });
  const views = new Map<string, number>();
  await using consumer = shop.kafka.consumer({ group: 'test', topics: [pageViews], from: 'earliest' });
  void (async () => {
    for await (const { key, value } of consumer) views.set(key, value.views);
  })();
  await followViews(shop, { name: 'Flink', command, cwd, env }, () => views);
}

async function startShop() {
  const broker = await startBroker({
    topics: { clicks: 3, 'page-views': { partitions: 1, configs: { 'cleanup.policy': 'compact' } } },
  });
  const kafka = connect({ brokers: broker.brokers });
  const producer = kafka.producer({ transactionalId: 'shop' });
  const views = new Map<string, number>();
  const click = (page: string, n: number) => ({
    key: `visitor-${n}`,
    value: JSON.stringify({ visitor: `visitor-${n}`, page }),
  });
  return {
    kafka,
    views,
    example: (reference: string) =>
      findBlock(reference, BLOCKS).text.replaceAll('127.0.0.1:9092', String(broker.brokers)),
    async sendClicks() {
      const aborted = producer.transaction(async (transaction) => {
        await transaction.send('clicks', click('/aborted', 0));
        throw new Error('abort');
      });
      await assert.rejects(aborted, /abort/);
      const pages = Array.from({ length: CLICKS_PER_ROUND }, (_, n) => `/메뉴/${(n * n) % 7}`);
      await producer.transaction((transaction) => transaction.sendMany('clicks', pages.map(click)));
      for (const page of pages) views.set(page, (views.get(page) ?? 0) + 1);
    },
    async [Symbol.asyncDispose]() {
      await kafka.close();
      await broker[Symbol.asyncDispose]();
    },
  };
}

/** Sends clicks while a program runs, and waits until `read` returns their counts. */
async function followViews(
  shop: Awaited<ReturnType<typeof startShop>>,
  options: ConstructorParameters<typeof ProgramProcess>[0],
  read: (program: ProgramProcess) => ReadonlyMap<string, number>,
): Promise<void> {
  let output = '';
  const program = new ProgramProcess({ ...options, onOutput: (text) => (output += text) });
  try {
    for (let round = 0; round < 2; round++) {
      await shop.sendClicks();
      await eventually(async () => program.exit ?? assert.deepEqual(read(program), shop.views), POLLING);
      assert.equal(program.exit, undefined, output.slice(-4000));
    }
  } finally {
    await program.kill();
  }
}

function here(name: string): string {
  return join(import.meta.dirname, name);
}

/** @throws MissingToolError if a JDK or Maven is not installed */
export function installFlink(): ReturnType<typeof installJava> {
  return installJava('flink-sql', here('pom.xml'), []);
}
