// `npm run bench -- validation`: measures what schema validation costs a broker on one core.
//
// Each row alternates short bursts between a topic that validates and one that does not, on the same broker
// and with the same records. The generator replays encoded requests and the data is in memory, so the
// broker's CPU is the bottleneck. That is the worst case for validation.
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@moldau/client';
import type { CodecName } from '@moldau/protocol/compression';
import type { SchemaType } from '@moldau/schemas/language';
import { flag } from '../../test/harness/flags.ts';
import { root } from '../../test/harness/install-cache.ts';
import { configFlags } from '../../test/harness/serve-command.ts';
import { run } from '../child.ts';
import { buildRequests, RECORD_BYTES, replay } from '../compressed/replay.ts';
import { median } from '../measurement.ts';
import { OUT_FLAG, readOptions, rejectOptions } from '../options.ts';
import { inTurns, pairedRatio, type PairedRatio } from '../paired/paired-ratio.ts';
import { threadSeconds } from '../../test/harness/process-tree.ts';
import { type Cells, log, number, page, table, today, writeReport } from '../report.ts';
import { httpUrl, startMoldauServer } from '../systems/moldau.ts';
import { LOAD_CORE, type Server } from '../systems/system.ts';
import { ITEMS_PER_ORDER, ORDER_SCHEMAS, orderValues } from './orders.ts';

const FLAGS = {
  pairs: flag.integer('the pairs of bursts for each id row; a payload row has a quarter as many', 40),
  only: flag.text('only the rows whose name contains the text'),
  data: flag.text("the broker's data directory (default: /dev/shm, which needs 2 GB)", 'DIR'),
  out: OUT_FLAG,
};

const CONNECTIONS = 4;
const BURST_MS = 100;
const WARMUP_MS = 1000;
/** The compiler optimizes the code that runs once per request only after many requests. */
const WARMUP_REQUESTS = 50_000;
/** The share of the throughput that id validation must keep. */
const TARGET = 0.85;
/** Old segments are deleted at once, so that the data fits in memory. */
const BROKER_CONFIGS = [
  'log.segment.bytes=33554432',
  'log.retention.bytes=1',
  'log.retention.check.interval.ms=100',
  'log.segment.delete.delay.ms=0',
];

interface Row {
  readonly name: string;
  readonly type: SchemaType;
  readonly codec: CodecName;
  readonly recordsPerBatch: number;
  readonly decodes: boolean;
}

const idRow = (codec: CodecName, recordsPerBatch: number): Row => ({
  name: `id, ${recordsPerBatch} per batch, ${codec === 'none' ? 'uncompressed' : codec}`,
  type: 'AVRO',
  codec,
  recordsPerBatch,
  decodes: false,
});

const ROWS: readonly Row[] = [
  idRow('none', 1),
  idRow('none', 16),
  idRow('none', 200),
  idRow('lz4', 16),
  idRow('lz4', 200),
  idRow('zstd', 200),
  ...(['AVRO', 'PROTOBUF', 'JSON'] as const).map((type) => ({
    ...idRow('none', 200),
    name: `payload, ${type}, ${ITEMS_PER_ORDER[type]} items`,
    type,
    decodes: true,
  })),
];

/** Returns the path of the report. */
export async function validationBench(args: readonly string[]): Promise<string> {
  const options = readOptions('npm run bench -- validation [FLAG...]', FLAGS, args);
  const { pairs, only = '', data = '/dev/shm' } = options;
  const rows = ROWS.filter(({ name }) => name.includes(only));
  if (rows.length === 0) rejectOptions(`--only ${only}: no row has this text in its name`);
  const dataDir = mkdtempSync(join(data, 'moldau-bench-'));
  process.on('exit', () => rmSync(dataDir, { recursive: true, force: true }));
  await run(['taskset', '-acp', LOAD_CORE, String(process.pid)], { timeoutMs: 10_000 });
  const results: Cells[] = [];
  const flags = ['--data', dataDir, '--http', '127.0.0.1:0', ...configFlags(BROKER_CONFIGS)];
  const server = await startMoldauServer(root, flags);
  try {
    const ids: number[] = [];
    for (const [index, { type }] of rows.entries())
      ids.push(await register(server, `row${index}-value`, type));
    for (const [index, row] of rows.entries()) {
      results.push(await measureRow(server, row, `row${index}`, ids[index]!, pairs));
      log(results.at(-1)!.join(' | '));
    }
  } finally {
    await server.stop();
  }
  const cpu = ['CPU s/GB without', 'CPU s/GB with', 'Kept per CPU second'];
  const md = page(
    `# Schema validation on produce (${today()})`,
    `One broker on one core, data in ${data}, ${CONNECTIONS} connections, acks=all, records of 1 KB. Payload rows
have 200 uncompressed records per batch. Sizes are before compression. Values are medians of alternating
bursts of ${BURST_MS} ms: ${pairs} pairs for an id row, and a quarter as many for a payload row. "Kept" is the
median ratio of the pairs, with its 95% confidence interval. The target for ids is ${TARGET * 100} %.
On a busy machine, the throughput per CPU second is the more reliable ratio.`,
    table(['Validation', 'Records/s without', 'Records/s with', 'Kept', ...cpu, 'Target'], results),
  );
  return writeReport(options.out, `${today()}-validation`, { md });
}

interface Burst {
  readonly recordsPerSecond: number;
  readonly cpuSecondsPerGb: number;
}

async function register(server: Server, subject: string, schemaType: SchemaType): Promise<number> {
  const response = await fetch(`${httpUrl(server)}/schema-registry/subjects/${subject}/versions`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ schemaType, schema: ORDER_SCHEMAS[schemaType] }),
  });
  if (!response.ok) throw new Error(`the registration failed: ${await response.text()}`);
  return ((await response.json()) as { id: number }).id;
}

async function measureRow(
  server: Server,
  row: Row,
  topic: string,
  id: number,
  pairs: number,
): Promise<Cells> {
  const { type, codec, recordsPerBatch, decodes } = row;
  const { port } = server;
  await using kafka = connect({ brokers: [server.address] });
  const prepare = async (name: string, configs: Record<string, string>) => {
    await kafka.admin.topics.create({ topic: name, partitions: CONNECTIONS, configs });
    const frames = await buildRequests(name, codec, CONNECTIONS, recordsPerBatch, orderValues(type, id));
    await replay(port, frames, 0);
    let remaining = recordsPerBatch === 1 ? WARMUP_REQUESTS : 1;
    while (remaining > 0) remaining -= (await replay(port, frames, WARMUP_MS)).length;
    return async (): Promise<Burst> => {
      const pids = server.pids();
      const [cpuBefore, startMs] = [threadSeconds(pids), performance.now()];
      const records = (await replay(port, frames, BURST_MS)).length * recordsPerBatch;
      return {
        recordsPerSecond: (records / (performance.now() - startMs)) * 1000,
        cpuSecondsPerGb: (threadSeconds(pids) - cpuBefore) / ((records * RECORD_BYTES) / 1e9),
      };
    };
  };
  const bursts = {
    off: await prepare(`${topic}-plain`, {}),
    on: await prepare(topic, {
      'confluent.value.schema.validation': 'true',
      'moldau.value.payload.validation': decodes ? 'reject' : 'off',
    }),
  };
  const results: { on: Burst; off: Burst }[] = [];
  while (results.length < (decodes ? Math.ceil(pairs / 4) : pairs))
    results.push(await inTurns(results.length, ['on', 'off'], (side) => bursts[side]()));
  await kafka.admin.topics.delete([topic, `${topic}-plain`]);
  const kept = pairedRatio(results.map(({ on, off }) => on.recordsPerSecond / off.recordsPerSecond));
  const keptPerCpu = pairedRatio(results.map(({ on, off }) => off.cpuSecondsPerGb / on.cpuSecondsPerGb));
  const percent = ({ median: middle, lower, upper }: PairedRatio): string =>
    `${Math.round(middle * 100)} % (${Math.round(lower * 100)} to ${Math.round(upper * 100)})`;
  const medians = (field: keyof Burst, digits: number): string[] =>
    (['off', 'on'] as const).map((side) => number(median(results.map((pair) => pair[side][field])), digits));
  const verdict = kept.median >= TARGET ? 'met' : 'missed';
  return [
    row.name,
    ...medians('recordsPerSecond', 0),
    percent(kept),
    ...medians('cpuSecondsPerGb', 2),
    percent(keptPerCpu),
    decodes ? '' : verdict,
  ];
}
