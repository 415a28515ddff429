// `npm run bench -- processes`: measures broker-bound loads on a cluster, with one core and with two.
//
// PostgreSQL, the object store and the generator run on the second core. The one-core broker therefore has a
// core to itself, and the two-core brokers share their second core. The report shows the CPU use of each.
// All setups run side by side and get short bursts in turn, because the machine's speed drifts.
import { connect } from 'node:net';
import { connect as connectKafka } from '@moldau/client';
import { ErrorCode, Reader } from '@moldau/protocol';
import {
  fetchRequest,
  fetchResponse,
  newFetchPartition,
  newFetchRequest,
  newFetchTopic,
} from '@moldau/protocol/messages/fetch';
import { encodeRequestFrame } from '@moldau/protocol/request-frame';
import { flag } from '../../test/harness/flags.ts';
import { Services } from '../../test/harness/services.ts';
import { buildRequests, replay } from '../compressed/replay.ts';
import { run } from '../child.ts';
import { OUT_FLAG, readOptions } from '../options.ts';
import { type Cells, number, page, table, today, writeReport } from '../report.ts';
import { LOAD_CORE } from '../systems/system.ts';
import { type CpuUse, Host } from './host.ts';

const FLAGS = {
  rounds: flag.integer('the bursts of 1.5 s for each setup and load, after one to warm up', 3),
  out: OUT_FLAG,
};

const SETUPS = [
  { processes: 1, cores: '0' },
  { processes: 1, cores: '0,1' },
  { processes: 2, cores: '0,1' },
] as const;
const BURST_MS = 1500;
const PRODUCE_PARTITIONS = 8;
const RECORDS_PER_BATCH = 200;
const PARTITIONS_PER_FETCH = 500;
const FETCHES_IN_FLIGHT = 8;
/** The last version whose response header has no tagged fields. */
const FETCH_VERSION = 11;

/** Sends load for a given time, and resolves to the number of records that were stored or read. */
type Load = (durationMs: number) => Promise<number>;

const LOADS: Readonly<Record<string, (host: Host) => Promise<Load>>> = {
  'tail reads of 100 B records': prepareTailReads,
  'lz4 batches, stored as gzip': prepareWrites,
};

const total = (counts: readonly number[]): number => counts.reduce((sum, count) => sum + count, 0);

/** Returns the path of the report. */
export async function processesBench(args: readonly string[], dataDir: string): Promise<string> {
  const { rounds, out } = readOptions('npm run bench -- processes [FLAG...]', FLAGS, args);
  const machineGain = await measureMachineGain();
  await using services = await Services.start({ standby: false });
  const rows: Cells[] = [];
  const hosts = await Promise.all(
    SETUPS.map(({ processes, cores }) => Host.start(services, dataDir, processes, cores)),
  );
  for (const host of hosts) host.pin(LOAD_CORE);
  for (const name of Object.keys(LOADS)) rows.push(...(await compare(name, hosts, rounds)));
  await Promise.all(hosts.map((host) => host.stop()));
  const results = ['Records/s', 'Gain (range of the rounds)', 'Predicted', 'Broker µs/record'];
  const parties = ['Brokers', 'Supervisor', 'PostgreSQL', 'Store', 'Generator'];
  const md = page(
    `# A cluster on one core and on two (${today()})`,
    `Writes are batches of 200 JSON records of 1 KB, with acks=all. PostgreSQL and the object store are on
loopback. They share the second core with the generator. The last five columns are busy cores. The
predicted gain is two cores divided by the busy cores of all parties in the one-core run.
Two independent compression loops did ${number(machineGain, 2)} times the work of one on this machine.`,
    table(['Load', 'Cores', 'Processes', ...results, ...parties], rows),
  );
  return writeReport(out, `${today()}-processes`, { md });
}

/** The topic's compression.type differs from the producer's, so the broker compresses each batch again. */
async function prepareWrites(host: Host): Promise<Load> {
  const topic = 'recompressed';
  const leaders = await host.createTopic(topic, PRODUCE_PARTITIONS);
  await using kafka = connectKafka({ brokers: [`127.0.0.1:${host.port}`] });
  await kafka.admin.configs.alter({ type: 'topic', name: topic, set: { 'compression.type': 'gzip' } });
  const frames = await buildRequests(topic, 'lz4', PRODUCE_PARTITIONS, RECORDS_PER_BATCH);
  return async (durationMs) => {
    const replays = [...leaders].map(([port, partitions]) =>
      replay(
        port,
        partitions.map((partition) => frames[partition]!),
        durationMs,
      ),
    );
    return (await Promise.all(replays)).flat().length * RECORDS_PER_BATCH;
  };
}

/** Many consumers read the newest record of each partition, which the leader has in memory. */
async function prepareTailReads(host: Host): Promise<Load> {
  const count = PARTITIONS_PER_FETCH * 2;
  const leaders = await host.createTopic('tail', count);
  await using kafka = connectKafka({ brokers: [`127.0.0.1:${host.port}`] });
  const records = Array.from({ length: count }, (_, partition) => ({ partition, value: 'x'.repeat(100) }));
  await kafka.producer().sendMany('tail', records);
  const readers = [...leaders].flatMap(([port, all]) =>
    Object.values(Object.groupBy(all, (_, i) => Math.floor(i / PARTITIONS_PER_FETCH))).map(
      (partitions) => (durationMs: number) => fetchRepeatedly(port, partitions!, durationMs),
    ),
  );
  return async (durationMs) => total(await Promise.all(readers.map((read) => read(durationMs))));
}

/** Decodes only the first response. The later ones must add up to multiples of its length. */
async function fetchRepeatedly(
  port: number,
  indexes: readonly number[],
  durationMs: number,
): Promise<number> {
  const partitions = indexes.map((partition) => newFetchPartition({ partition, partitionMaxBytes: 2 ** 20 }));
  const request = newFetchRequest({ topics: [newFetchTopic({ topic: 'tail', partitions })] });
  const frame = encodeRequestFrame(fetchRequest, request, FETCH_VERSION, 1, 'tail');
  const burst = Buffer.concat(Array.from({ length: FETCHES_IN_FLIGHT / 2 }, () => frame));
  const endMs = performance.now() + durationMs;
  const socket = connect({ host: '127.0.0.1', port, noDelay: true });
  socket.write(burst);
  socket.setTimeout(10_000, () =>
    socket.destroy(new Error('a fetch response is shorter than the first one')),
  );
  let [sent, receivedBytes, frameBytes] = [FETCHES_IN_FLIGHT / 2, 0, Infinity];
  let first: Buffer = Buffer.alloc(0);
  for await (const bytes of socket as AsyncIterable<Buffer>) {
    receivedBytes += bytes.length;
    if (frameBytes === Infinity) {
      first = Buffer.concat([first, bytes]);
      if (first.length >= 4 && first.length >= 4 + first.readInt32BE(0))
        frameBytes = checkFetchResponse(first);
    }
    const received = receivedBytes / frameBytes;
    if (sent - received <= FETCHES_IN_FLIGHT / 2 && performance.now() < endMs) {
      socket.write(burst);
      sent += FETCHES_IN_FLIGHT / 2;
    }
    if (received === sent) return received * indexes.length;
  }
  throw new Error('the broker closed the connection');
}

/** Returns the length of the frame. Throws unless it has records for every partition. */
function checkFetchResponse(frame: Buffer): number {
  const length = 4 + frame.readInt32BE(0);
  const { responses } = fetchResponse.decode(new Reader(frame, 8, length), FETCH_VERSION);
  for (const { errorCode, records } of responses[0]!.partitions)
    if (errorCode !== ErrorCode.NONE || !records?.length)
      throw new Error(`Fetch failed with code ${errorCode}`);
  return length;
}

/** Returns how much more work two independent loops do than one. Virtual cores often share a physical one. */
async function measureMachineGain(): Promise<number> {
  const loop = `const data = fs.readFileSync(process.execPath).subarray(2 ** 24, 2 ** 24 + 2 ** 16);
    let count = 0;
    for (const endMs = Date.now() + 1500; Date.now() < endMs; count++) zlib.gzipSync(data);
    console.log(String(count));`;
  const count = async (core: string): Promise<number> =>
    Number(await run(['taskset', '-c', core, process.execPath, '-e', loop], { timeoutMs: 60_000 }));
  const alone = await count('0');
  return total(await Promise.all([count('0'), count('1')])) / alone;
}

/** Runs one load on the hosts of all SETUPS. Returns their table rows. */
async function compare(name: string, hosts: readonly Host[], rounds: number): Promise<Cells[]> {
  const loads = await Promise.all(hosts.map(LOADS[name]!));
  for (const load of loads) await load(BURST_MS);
  const bursts = hosts.map(() => [] as { readonly rate: number; readonly cores: CpuUse }[]);
  for (let round = 0; round < rounds; round++) {
    for (const [i, host] of hosts.entries()) {
      const { result, seconds, cores } = await host.measure(() => loads[i]!(BURST_MS));
      bursts[i]!.push({ rate: result / seconds, cores });
    }
  }
  const oneCore = bursts[0]!;
  const oneCoreRate = total(oneCore.map(({ rate }) => rate)) / rounds;
  const oneCoreBusy = total(oneCore.flatMap(({ cores }) => Object.values(cores) as number[])) / rounds;
  return SETUPS.map(({ processes, cores: allowed }, i) => {
    const own = bursts[i]!;
    const rate = total(own.map((burst) => burst.rate)) / rounds;
    const busy = (party: keyof CpuUse): number => total(own.map(({ cores }) => cores[party])) / rounds;
    const gains = own.map((burst, round) => burst.rate / oneCore[round]!.rate);
    const range = [Math.min(...gains), Math.max(...gains)].map((gain) => number(gain, 2)).join(' to ');
    return [
      name,
      allowed.split(',').length,
      processes,
      number(rate, 0),
      i === 0 ? '' : `${number(rate / oneCoreRate, 2)}x (${range})`,
      processes === 1 ? '' : `${number(processes / Math.max(1, oneCoreBusy), 2)}x`,
      number((busy('brokers') / rate) * 1e6, 2),
      ...Object.keys(own[0]!.cores).map((party) => number(busy(party as keyof CpuUse), 2)),
    ];
  });
}
