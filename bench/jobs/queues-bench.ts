// `npm run bench -- queues`: compares Moldau as a job queue with BullMQ and pg-boss.
//
// Invariant: every server runs on the same core and disk, and its producer and worker share another core.
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { freePort, poll } from '@moldau/runtime/test-support';
import { flag } from '../../test/harness/flags.ts';
import { installNpmPackages, root } from '../../test/harness/install-cache.ts';
import { debianCommand } from '../../test/harness/missing-tool.ts';
import { pin, processTree } from '../../test/harness/process-tree.ts';
import { Services } from '../../test/harness/services.ts';
import { run, startChild } from '../child.ts';
import { machine } from '../machine.ts';
import { median } from '../measurement.ts';
import { OUT_FLAG, readOptions } from '../options.ts';
import { log, number, page, table, writeReport } from '../report.ts';
import { moldau } from '../systems/moldau.ts';
import { onLoadCore, SERVER_CORE } from '../systems/system.ts';
import type { DRIVERS } from './queue-drivers.ts';

const FLAGS = {
  rounds: flag.integer('the number of rounds', 3),
  seconds: flag.number('the length of each measurement', 1),
  out: OUT_FLAG,
};
const START_TIMEOUT_MS = 60_000;
const LOAD_TIMEOUT_MS = 600_000;

interface QueueSystem {
  readonly title: string;
  readonly driver: keyof typeof DRIVERS;
  start(dir: string): Promise<{ readonly port: number; stop(): Promise<void> }>;
}

const SYSTEMS: readonly QueueSystem[] = [
  { title: 'Moldau', driver: 'moldau', start: (dir) => moldau(root).start(dir) },
  {
    title: 'BullMQ, `appendfsync always`',
    driver: 'bullmq',
    start: (dir) => startRedis(dir, ['--appendonly', 'yes', '--appendfsync', 'always']),
  },
  { title: 'pg-boss', driver: 'pg-boss', start: startPostgres },
  { title: 'BullMQ as shipped', driver: 'bullmq', start: (dir) => startRedis(dir, []) },
];

/** Returns the path of the report. */
export async function queuesBench(args: readonly string[], dataDir: string): Promise<string> {
  const { rounds, seconds, out } = readOptions('npm run bench -- queues [FLAG...]', FLAGS, args);
  await debianCommand('redis-server');
  const redis = /v=(\S+)/.exec(
    await run(['redis-server', '--version'], { timeoutMs: START_TIMEOUT_MS }),
  )?.[1];
  await installNpmPackages('bench-queues', import.meta.dirname);
  const samples = new Map(SYSTEMS.map((system) => [system, [] as Record<string, number>[]]));
  for (let round = 1; round <= rounds; round++) {
    for (const system of round % 2 === 1 ? SYSTEMS : SYSTEMS.toReversed()) {
      const dir = join(dataDir, `${round}-${SYSTEMS.indexOf(system)}`);
      mkdirSync(dir, { recursive: true });
      const server = await system.start(dir);
      const load = [
        process.execPath,
        join(import.meta.dirname, 'queue-load.ts'),
        system.driver,
        server.port,
        seconds,
      ];
      const output = await run(onLoadCore(...load), { timeoutMs: LOAD_TIMEOUT_MS });
      await server.stop();
      log(`round ${round}/${rounds}, ${system.title}: ${output}`);
      samples.get(system)!.push(JSON.parse(output) as Record<string, number>);
    }
  }
  const rows = Object.keys(samples.get(SYSTEMS[0]!)![0]!).map((name) => {
    const values = SYSTEMS.map((system) => median(samples.get(system)!.map((sample) => sample[name]!)));
    const isLatency = name.endsWith('(ms)');
    const [ours, always, pgBoss, shipped] = values.map((value) => (isLatency ? 1 / value : value));
    const ratios = [ours! / Math.max(always!, pgBoss!), ours! / shipped!];
    return [
      name,
      ...values.map((value) => number(value, isLatency ? 1 : 0)),
      ...ratios.map((each) => number(each, 1)),
    ];
  });
  const header = [
    'Load',
    ...SYSTEMS.map(({ title }) => title),
    'Times the better durable peer',
    'Times BullMQ as shipped',
  ];
  const body = page(
    `No-op jobs of 200 bytes. Medians of ${rounds} rounds. Redis ${redis} as shipped does not sync a job to disk. ` +
      'See [the method](../README.md#job-queues).',
    table(header, rows),
  );
  return writeReport(out, { name: 'queues', args, machine: machine(dataDir) }, { title: 'Job queues', body });
}

async function startRedis(dir: string, flags: readonly string[]): ReturnType<QueueSystem['start']> {
  const port = await freePort();
  const command = ['redis-server', '--bind', '127.0.0.1', '--port', String(port), '--dir', dir, ...flags];
  const child = startChild(['taskset', '-c', SERVER_CORE, ...command]);
  if (
    (await poll(() => child.tail().includes('Ready to accept'), { timeoutMs: START_TIMEOUT_MS })) ===
    undefined
  )
    throw new Error(`Redis did not start. The end of its output:\n${child.tail()}`);
  return { port, stop: () => child.stop(0) };
}

async function startPostgres(): ReturnType<QueueSystem['start']> {
  const services = await Services.start({ store: false, standby: false });
  pin(processTree(services.readPid('primary')), SERVER_CORE);
  return { port: services.primaryPort, stop: () => services.stop() };
}
