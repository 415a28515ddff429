// `npm run bench -- compressed`: measures a broker-bound load of compressed batches, on one core and on two.
//
// The generator replays precompressed batches, so it needs little CPU time. It runs on the second core. The
// one-core broker therefore has a core to itself, and the two-core broker shares its second core.
// By default the data is in memory, because two cores can outrun a disk.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { CODEC_NAMES, type CodecName } from '@moldau/protocol/compression';
import { serveCommand } from '../../test/harness/serve-command.ts';
import { WireClient } from '../../test/harness/wire-client.ts';
import { run } from '../child.ts';
import { UsageError } from '../options.ts';
import { cpuSeconds, memory } from '../process-tree.ts';
import { number } from '../report.ts';
import { createTopics } from '../scale/populate.ts';
import { LOAD_CORE, type Server, startServer } from '../systems/system.ts';
import { buildRequests, RECORD_BYTES, replay } from './replay.ts';

export const COMPRESSED_USAGE = `npm run bench -- compressed [options]

Replays compressed batches of 1 KB JSON records against a broker on one core, and then on two.

  --codecs LIST      default: gzip,snappy,lz4,zstd
  --recompress CODEC the topic's compression.type (default: producer)
  --records N        records per batch (default: 200)
  --connections N    each writes to its own partition, with 5 requests in flight (default: 8)
  --seconds N        the length of each measurement (default: 3)
  --data DIR         where the broker's data is stored (default: /dev/shm, which needs 4 GB)
  --before DIR       also measure another checkout
  --out DIR          where the report is written (default: bench/results)
`;

const root = resolve(import.meta.dirname, '..', '..');
/** Long enough for a worker thread to start, and for the compiler to optimize both threads. */
const WARMUP_MS = 1500;
const CORE_SETS = ['0', '0,1'] as const;

function parse(args: readonly string[]) {
  const { values } = parseArgs({
    args: [...args],
    options: {
      codecs: { type: 'string', default: 'gzip,snappy,lz4,zstd' },
      recompress: { type: 'string', default: 'producer' },
      records: { type: 'string', default: '200' },
      connections: { type: 'string', default: '8' },
      seconds: { type: 'string', default: '3' },
      data: { type: 'string', default: '/dev/shm' },
      before: { type: 'string' },
      out: { type: 'string', default: join(root, 'bench', 'results') },
    },
  });
  const positive = (flag: 'records' | 'connections' | 'seconds'): number => {
    if (!/^[1-9]\d*$/.test(values[flag]))
      throw new UsageError(`--${flag} ${values[flag]}: expected a positive integer`);
    return Number(values[flag]);
  };
  const codecs = values.codecs.split(',').map((name): CodecName => {
    const codec = CODEC_NAMES.find((known) => known === name);
    if (codec === undefined) throw new UsageError(`--codecs ${name}: one of ${CODEC_NAMES.join(', ')}`);
    return codec;
  });
  const [records, connections, seconds] = [positive('records'), positive('connections'), positive('seconds')];
  return { ...values, codecs, records, connections, seconds };
}

type Options = ReturnType<typeof parse>;

async function measure(server: Server, codec: CodecName, options: Options) {
  const port = Number(server.address.split(':')[1]);
  const admin = await WireClient.open(port);
  await createTopics(admin, [codec], options.connections).finally(() => admin.close());
  const requests = await buildRequests(codec, codec, options.connections, options.records);
  await replay(port, requests, WARMUP_MS);
  const pids = server.pids();
  const [cpuBefore, startMs] = [cpuSeconds(pids), performance.now()];
  const latencies = Float64Array.from(await replay(port, requests, options.seconds * 1000)).sort();
  const [cpu, seconds] = [cpuSeconds(pids) - cpuBefore, (performance.now() - startMs) / 1000];
  const records = latencies.length * options.records;
  const percentile = (rank: number): string => number(latencies[Math.floor(latencies.length * rank)]!, 0);
  return {
    recordsPerSecond: records / seconds,
    cells: [
      number(cpu / ((records * RECORD_BYTES) / 1e9), 2),
      number(cpu / seconds, 2),
      `${percentile(0.5)} / ${percentile(0.99)}`,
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
  const server = await startServer('Moldau', {
    // The inner taskset replaces the single core that `startServer` selects.
    command: (port) => [
      'taskset',
      '-c',
      cores,
      ...serveCommand(checkout),
      '--listen',
      `127.0.0.1:${port}`,
      ...flags,
    ],
    cwd: checkout,
    timeoutMs: 30_000,
  });
  try {
    return await measure(server, codec, options);
  } finally {
    await server.stop();
    rmSync(dataDir, { recursive: true, force: true });
  }
}

/** Returns the path of the report. */
export async function compressedBench(args: readonly string[]): Promise<string> {
  const options = parse(args);
  const dataDir = mkdtempSync(join(options.data, 'moldau-bench-'));
  process.on('exit', () => rmSync(dataDir, { recursive: true, force: true }));
  await run(['taskset', '-acp', LOAD_CORE, String(process.pid)], { timeoutMs: 10_000 });
  const checkouts = new Map([['moldau', root]]);
  if (options.before !== undefined) checkouts.set('before', resolve(options.before));
  const date = new Date().toISOString().slice(0, 10);
  const lines = [
    `# Compressed batches on one core and on two (${date})`,
    '',
    `${options.connections} connections, ${options.records} records of 1 KB per batch, acks=all, ` +
      `compression.type=${options.recompress}, data in ${options.data}. Sizes are before compression.`,
    '',
    '| Codec | Broker | Cores | Records/s | Gain | CPU s/GB | Busy cores | p50 / p99, ms | Memory, MB |',
    '|---|---|---|---|---|---|---|---|---|',
  ];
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
        lines.push(
          `| ${[codec, name, index + 1, number(recordsPerSecond, 0), gain, ...cells].join(' | ')} |`,
        );
        process.stderr.write(`${lines.at(-1)}\n`);
      }
    }
  }
  mkdirSync(options.out, { recursive: true });
  const file = join(options.out, `${date}-compressed.md`);
  writeFileSync(file, `${lines.join('\n')}\n`);
  return file;
}
