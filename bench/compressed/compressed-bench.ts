// `npm run bench -- compressed`: measures a broker-bound load of compressed batches, on one core and on two.
//
// The generator replays precompressed batches, so it needs little CPU time. It runs on the second core. The
// one-core broker therefore has a core to itself, and the two-core broker shares its second core.
// By default the data is in memory, because two cores can outrun a disk.
import { mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { CODEC_NAMES, type CodecName } from '@moldau/protocol/compression';
import { flag, type FlagValues } from '../../test/harness/flags.ts';
import { root } from '../../test/harness/install-cache.ts';
import { WireClient } from '../../test/harness/wire-client.ts';
import { run } from '../child.ts';
import { percentile } from '../measurement.ts';
import { OUT_FLAG, readOptions } from '../options.ts';
import { cpuSeconds, memory } from '../../test/harness/process-tree.ts';
import { type Cells, log, number, page, table, today, writeReport } from '../report.ts';
import { createTopics } from '../scale/populate.ts';
import { startMoldauServer } from '../systems/moldau.ts';
import { LOAD_CORE, type Server } from '../systems/system.ts';
import { buildRequests, RECORD_BYTES, replay } from './replay.ts';

const FLAGS = {
  codecs: flag.choices('the codecs', CODEC_NAMES, ['gzip', 'snappy', 'lz4', 'zstd']),
  recompress: flag.choice("the topic's compression.type", [
    'producer',
    'uncompressed',
    'gzip',
    'snappy',
    'lz4',
    'zstd',
  ]),
  records: flag.integer('the records of 1 KB in each batch', 200),
  connections: flag.integer('each writes to its own partition, with 5 requests in flight', 8),
  seconds: flag.integer('the length of each measurement', 3),
  data: flag.text("the broker's data directory (default: /dev/shm, which needs 4 GB)", 'DIR'),
  before: flag.text('also measure this checkout', 'DIR'),
  out: OUT_FLAG,
};

/** Long enough for a worker thread to start, and for the compiler to optimize both threads. */
const WARMUP_MS = 1500;
const COLUMNS = ['CPU s/GB', 'Busy cores', 'p50 / p99, ms', 'Memory, MB'];
const CORE_SETS = ['0', '0,1'] as const;

/** Returns the path of the report. */
export async function compressedBench(args: readonly string[]): Promise<string> {
  const options = readOptions('npm run bench -- compressed [FLAG...]', FLAGS, args);
  const { data = '/dev/shm' } = options;
  const dataDir = mkdtempSync(join(data, 'moldau-bench-'));
  process.on('exit', () => rmSync(dataDir, { recursive: true, force: true }));
  await run(['taskset', '-acp', LOAD_CORE, String(process.pid)], { timeoutMs: 10_000 });
  const checkouts = new Map([['moldau', root]]);
  if (options.before !== undefined) checkouts.set('before', resolve(options.before));
  const rows: Cells[] = [];
  for (const codec of options.codecs) {
    for (const [name, checkout] of checkouts) {
      let oneCore: number | undefined;
      for (const [index, cores] of CORE_SETS.entries()) {
        const { recordsPerSecond, cells } = await measureOn(
          checkout,
          cores,
          join(dataDir, 'broker'),
          codec,
          options,
        );
        const gain = oneCore === undefined ? '' : `${number(recordsPerSecond / oneCore, 2)}x`;
        oneCore ??= recordsPerSecond;
        rows.push([codec, name, index + 1, number(recordsPerSecond, 0), gain, ...cells]);
        log(rows.at(-1)!.join(' | '));
      }
    }
  }
  const md = page(
    `# Compressed batches on one core and on two (${today()})`,
    `${options.connections} connections, ${options.records} records of 1 KB per batch, acks=all, ` +
      `compression.type=${options.recompress}, data in ${data}. Sizes are before compression.`,
    table(['Codec', 'Broker', 'Cores', 'Records/s', 'Gain', ...COLUMNS], rows),
  );
  return writeReport(options.out, `${today()}-compressed`, { md });
}

type Options = FlagValues<typeof FLAGS>;

async function measure(server: Server, codec: CodecName, options: Options) {
  const { port } = server;
  const admin = await WireClient.open(port);
  await createTopics(admin, [codec], options.connections).finally(() => admin.close());
  const requests = await buildRequests(codec, codec, options.connections, options.records);
  await replay(port, requests, WARMUP_MS);
  const pids = server.pids();
  const [cpuBefore, startMs] = [cpuSeconds(pids), performance.now()];
  const latencies = await replay(port, requests, options.seconds * 1000);
  const [cpu, seconds] = [cpuSeconds(pids) - cpuBefore, (performance.now() - startMs) / 1000];
  const records = latencies.length * options.records;
  return {
    recordsPerSecond: records / seconds,
    cells: [
      number(cpu / ((records * RECORD_BYTES) / 1e9), 2),
      number(cpu / seconds, 2),
      [0.5, 0.99].map((fraction) => number(percentile(latencies, fraction), 0)).join(' / '),
      number(memory(pids).resident / 2 ** 20, 0),
    ],
  };
}

/** Measures one codec on a new broker with an empty data directory. */
async function measureOn(
  checkout: string,
  cores: string,
  dataDir: string,
  codec: CodecName,
  options: Options,
) {
  const flags = ['--data', dataDir, '--set', `compression.type=${options.recompress}`];
  const server = await startMoldauServer(checkout, flags, { cores });
  try {
    return await measure(server, codec, options);
  } finally {
    await server.stop();
    rmSync(dataDir, { recursive: true, force: true });
  }
}
