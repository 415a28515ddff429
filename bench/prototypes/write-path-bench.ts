// `npm run bench -- write-path`: compares ways of writing durably in a bare loop, in alternating bursts.
//
// It reports the busy time of the server's whole core. Asynchronous I/O and the page cache move work to
// kernel threads, which the CPU time of a process omits.
import { once } from 'node:events';
import { closeSync, fstatSync, mkdirSync, openSync, readSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { flag } from '../../test/harness/flags.ts';
import { pin } from '../../test/harness/process-tree.ts';
import { startChild } from '../child.ts';
import { startCoreMeter } from '../machine.ts';
import { median } from '../measurement.ts';
import { OUT_FLAG, readOptions } from '../options.ts';
import { warmPages } from '../page-warming.ts';
import { describeRatio, pairedRatio } from '../paired/paired-ratio.ts';
import { type Cells, log, number, page, table, today, writeReport } from '../report.ts';
import { LOAD_CORE, SERVER_CORE } from '../systems/system.ts';
import { METHODS } from './write-methods.ts';

interface Load {
  readonly title: string;
  readonly connections: number;
  readonly inFlight: number;
  readonly requestBytes: number;
  /** The number of requests in a burst. */
  readonly requests: number;
}

type Sample = Readonly<Record<'cpuMicros' | 'readMs', number>>;

const BEHIND_BYTES = 64 * 2 ** 20;
const LOADS: readonly Load[] = [
  { title: 'One awaiting client', connections: 1, inFlight: 1, requestBytes: 400, requests: 2000 },
  { title: '64 awaiting clients', connections: 64, inFlight: 1, requestBytes: 400, requests: 25_600 },
  { title: 'Java, one partition', connections: 1, inFlight: 5, requestBytes: 16_000, requests: 4000 },
  { title: 'Java, 12 partitions', connections: 1, inFlight: 5, requestBytes: 80_000, requests: 1500 },
  { title: 'librdkafka', connections: 1, inFlight: 8, requestBytes: 1_000_000, requests: 250 },
];
const FLAGS = { rounds: flag.integer('the number of bursts for each method', 5), out: OUT_FLAG };

/** Returns the path of the report. */
export async function writePathBench(args: readonly string[], dataDir: string): Promise<string> {
  const { rounds, out } = readOptions('npm run bench -- write-path [FLAG...]', FLAGS, args);
  pin([process.pid], LOAD_CORE);
  const names = Object.keys(METHODS);
  const rows: Cells[] = [];
  for (const load of LOADS) {
    await using servers = new AsyncDisposableStack();
    const ports: number[] = [];
    for (const name of names) ports.push(await startBareBroker(name, load, join(dataDir, name), servers));
    for (const port of ports) await sendBurst(port, load);
    const samples = names.map((): Sample[] => []);
    for (let round = 0; round < rounds; round++)
      for (const [index, name] of names.entries()) {
        const cpuMicros = await measureBurst(ports[index]!, load, dataDir);
        samples[index]!.push({
          cpuMicros,
          readMs: load === LOADS.at(-1) ? readBehind(join(dataDir, name, 'segment')) : 0,
        });
      }
    rows.push([
      `${load.title}: CPU µs per request of ${number(load.requestBytes, 0)} B`,
      ...compare(samples, 'cpuMicros'),
    ]);
    if (load === LOADS.at(-1))
      rows.push(['A reader that is 64 MB behind: ms to catch up', ...compare(samples, 'readMs')]);
    log(rows.at(-1)!.join(' | '));
  }
  const md = page(
    `# Ways of writing durably, in a bare loop (${today()})`,
    'The last three columns are ratios to the page cache, with their intervals. See [the method](../README.md#the-write-path).',
    table(['Load', ...names], rows),
  );
  return writeReport(out, `${today()}-write-path`, { md });
}

/** Returns the median of the first method, and then the ratio of each other method to it. */
function compare(samples: readonly Sample[][], key: keyof Sample): string[] {
  const [baseline = [], ...others] = samples.map((each) => each.map((sample) => sample[key]));
  const ratios = others.map((values) => pairedRatio(values.map((value, round) => value / baseline[round]!)));
  return [number(median(baseline), 0), ...ratios.map(describeRatio)];
}

/** Returns the time to read the end of a segment, in ms. */
function readBehind(path: string): number {
  const [file, block, startMs] = [openSync(path, 'r'), Buffer.alloc(2 ** 20, 1), performance.now()];
  const { size } = fstatSync(file);
  for (let at = size - BEHIND_BYTES; at < size;) at += readSync(file, block, 0, block.length, at);
  closeSync(file);
  return performance.now() - startMs;
}

/** Returns its port. */
async function startBareBroker(method: string, load: Load, directory: string, servers: AsyncDisposableStack) {
  mkdirSync(directory, { recursive: true });
  servers.defer(() => rmSync(directory, { recursive: true }));
  const listening = Promise.withResolvers<number>();
  const program = [
    process.execPath,
    '--no-warnings',
    '--v8-pool-size=0',
    join(import.meta.dirname, 'bare-broker.ts'),
  ];
  const child = startChild(
    ['taskset', '-c', SERVER_CORE, ...program, method, directory, String(load.requestBytes)],
    {
      onLine: (line) => listening.resolve(Number(line)),
    },
  );
  servers.defer(() => child.stop(0));
  void child.exited.then(() => listening.reject(new Error(`the bare loop has ended:\n${child.tail()}`)));
  return await listening.promise;
}

/** Returns the busy time of the server's core per request, in µs. */
function measureBurst(port: number, load: Load, dataDir: string): Promise<number> {
  return warmPages(
    dataDir,
    load.requests * load.requestBytes,
  )(async () => {
    const [busy, startMs] = [startCoreMeter(), performance.now()];
    await sendBurst(port, load);
    return (1000 * busy(SERVER_CORE) * (performance.now() - startMs)) / load.requests;
  });
}

async function sendBurst(
  port: number,
  { connections, inFlight, requestBytes, requests }: Load,
): Promise<void> {
  const request = Buffer.alloc(requestBytes, 1);
  const send = async (): Promise<void> => {
    const socket = connect({ port, host: '127.0.0.1', noDelay: true });
    let [unsent, unacknowledged] = [requests / connections, requests / connections];
    const write = (count: number): void => {
      for (; count > 0 && unsent > 0; count--, unsent--) socket.write(request);
    };
    socket.on('data', ({ length }: Buffer) =>
      (unacknowledged -= length) === 0 ? socket.destroy() : write(length),
    );
    write(inFlight);
    await once(socket, 'close');
  };
  await Promise.all(Array.from({ length: connections }, send));
}
