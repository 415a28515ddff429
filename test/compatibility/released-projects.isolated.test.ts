// Tier: wide, because it needs OpenSearch and HDFS.
// Applies the README's project file of each earlier release, and sends its click. It replaces only ports.
import assert from 'node:assert/strict';
import { globSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { createLogger } from '@moldau/client/logger';
import { openStoreFromUrl } from '@moldau/connect/store';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { eventually, freePort } from '@moldau/runtime/test-support';
import { runCommands } from '../features/client/docs/commands.ts';
import { BrokerProcess } from '../harness/broker-process.ts';
import { parseFencedBlocks } from '../harness/guides/guide-blocks.ts';
import { readArchive } from '../harness/guides/read-archive.ts';
import { extractReleasedDocs, RELEASED_DOCS } from '../harness/guides/released-docs.ts';
import { KillableService } from '../harness/killable-service.ts';

interface Destinations {
  readonly searchPort: number;
  readonly hadoopPort: number;
  /** The broker's data directory. */
  readonly data: string;
}

/** This only ends a step that hangs. */
const WAIT = { timeoutMs: 240_000, intervalMs: 250 };

/** Each function returns the records that a class of sink has stored. */
const READERS: Readonly<Record<string, (destinations: Destinations) => Promise<string[]>>> = {
  search: async ({ searchPort }) => {
    const response = await fetch(`http://127.0.0.1:${searchPort}/clicks/_search`);
    const { hits } = (await response.json()) as { hits: { hits: { _source: unknown }[] } };
    return hits.hits.map(({ _source }) => JSON.stringify(_source));
  },
  archive: ({ hadoopPort }) => readArchive(`webhdfs://127.0.0.1:${hadoopPort}/archive`, 'clicks'),
  files: async ({ data }) =>
    globSync('**/archive/clicks/**/*.jsonl', { cwd: data }).flatMap((file) =>
      splitLines(readFileSync(join(data, file))),
    ),
  hdfs: async ({ hadoopPort }) => {
    const deps = { clock: new NodeClock(), random: new NodeRandom(), logger: createLogger(() => {}) };
    const opened = openStoreFromUrl(`webhdfs://127.0.0.1:${hadoopPort}/topics`, deps);
    await using _ = { [Symbol.asyncDispose]: () => opened.close() };
    const lines: string[] = [];
    for await (const file of opened.store.listTree('clicks'))
      lines.push(...splitLines((await opened.store.read(file))!));
    return lines;
  },
};

test("the README's project file of each earlier release delivers its click to every destination", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const [search, hadoop] = [
    cleanup.adopt(await KillableService.start('opensearch'), (service) => service.stop()),
    cleanup.adopt(await KillableService.start('hdfs'), (service) => service.stop()),
  ];
  for (const commit of RELEASED_DOCS)
    await t.test(commit, async () => {
      await followReadme(commit, search.port, hadoop.port);
      // The next broker is another cluster, which may not write to these.
      await fetch(`http://127.0.0.1:${search.port}/clicks`, { method: 'DELETE' });
      const query = 'op=DELETE&recursive=true&user.name=hdfs';
      await fetch(`http://127.0.0.1:${hadoop.port}/webhdfs/v1/archive/clicks?${query}`, { method: 'DELETE' });
    });
});

async function followReadme(commit: string, searchPort: number, hadoopPort: number): Promise<void> {
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'moldau released '));
  const directory = scratch.path;
  await extractReleasedDocs(commit, directory);
  const file = join(directory, 'examples/clicks/moldau.yaml');
  const project = readFileSync(file, 'utf8');
  writeFileSync(file, project.replace(':9200', `:${searchPort}`).replace(':9870', `:${hadoopPort}`));
  const blocks = parseFencedBlocks(readFileSync(join(directory, 'README.md'), 'utf8'));
  const [steps, printed] = blocks.slice(-2).map(({ text }) => text) as [string, string];

  const data = join(directory, 'data');
  const collector = `127.0.0.1:${await freePort()}`;
  await using broker = new BrokerProcess(data, 0, [
    '--http',
    `127.0.0.1:${await freePort()}`,
    '--collector',
    collector,
  ]);
  await broker.start();
  const script = steps.replaceAll('npm run -s moldau --', 'moldau').replace('127.0.0.1:9070', collector);
  const output = await runCommands(script, { directory, brokers: [broker.bootstrap] });
  assert.ok(output.endsWith(printed), output);

  const classes = Array.from(project.matchAll(/connector\.class: (?!http)(\w+)/g), ([, name]) => name!);
  assert.ok(classes.length >= 2);
  for (const name of classes)
    await eventually(async () => {
      const records = await READERS[name]!({ searchPort, hadoopPort, data });
      assert.equal(records.length, 1, `${name} has ${records.length} records`);
      assert.match(records[0]!, /"ada".*"\/checkout"/);
    }, WAIT);
}

function splitLines(bytes: Uint8Array): string[] {
  return Buffer.from(bytes).toString().trimEnd().split('\n');
}
