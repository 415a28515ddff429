// The rows that measure what reading costs a single broker.
import { join } from 'node:path';
import { connect } from '@moldau/client';
import { freePort } from '@moldau/runtime/test-support';
import { root } from '../../test/harness/install-cache.ts';
import { listThreads, startThreadMeter } from '../../test/harness/process-tree.ts';
import { run, startChild } from '../child.ts';
import {
  connectorConfigs,
  PARTITIONS as CLICK_PARTITIONS,
  postClicks,
  TOPIC,
  waitForCommit,
  waitForWorker,
  workerCommand,
} from '../connectors/pipeline.ts';
import { buildFranzGo, Readers } from '../load/readers.ts';
import { percentile, type Values } from '../measurement.ts';
import { onLoadCore } from '../systems/system.ts';
import type { Row, Session } from './session.ts';

const PARTITIONS = 12;
const SECONDS = 4;
const WIDE_RATE = 50;
const GROUPS = 20;
const GROUPS_RATE = 200;
/** A JIT compiler counts calls, so it would need many minutes at the measured rate. */
const WARM_UP_RATE = 1000;
/** The warm-up of a row whose code an earlier row has already run. */
const SHORT_WARM_UP_SECONDS = 24;
const REPLAY_BATCHES = 600_000;
const REPLAYS_PER_ROUND = 5;
const PIPELINE_RECORDS = 100_000;
const TIMEOUT_MS = 300_000;

const replay: Row = {
  id: 'replay',
  title: 'Replay of batches with one 300 B record',
  async measure(session) {
    const topic = await session.createTopic('replay', PARTITIONS);
    const [program, batches] = [await buildFranzGo(), session.scaled(REPLAY_BATCHES)];
    const load = (mode: string): Promise<string> =>
      run(onLoadCore(program, mode, session.address, topic, batches), { timeoutMs: TIMEOUT_MS });
    await load('fill');
    await session.whenWarm(() =>
      session.withCores(async () => {
        const cpuSeconds = session.startCpuMeter();
        let seconds = 0;
        for (let count = 0; count < REPLAYS_PER_ROUND; count++) seconds += Number(await load('replay'));
        const total = REPLAYS_PER_ROUND * batches;
        return { recordsPerSecond: total / seconds, cpuMicrosPerBatch: (1e6 * cpuSeconds()) / total };
      }),
    );
  },
};

const groups: Row = {
  id: `groups-${GROUPS}`,
  title: `${GROUPS} franz-go groups on one topic at ${GROUPS_RATE} records/s`,
  async measure(session) {
    const { address } = session;
    const topic = await session.createTopic('groups', PARTITIONS);
    const command = [await buildFranzGo(), 'follow', address, topic, GROUPS];
    await using readers = new Readers({ address, topic, command, consumers: GROUPS });
    await follow(session, readers, GROUPS_RATE, PARTITIONS);
  },
};

const pipeline: Row = {
  id: 'pipeline',
  title: 'HTTP source to OpenSearch and files',
  async measure(session) {
    const { address, setup, system } = session;
    await session.createTopic(TOPIC, CLICK_PARTITIONS);
    const port = await freePort();
    const directory = join(setup.dataDir, `export-${system.name}`);
    const configs = connectorConfigs({
      directory,
      searchPort: await setup.startSearch(),
      index: system.name,
    });
    await using kafka = connect({ brokers: [address] });
    const worker = startChild(onLoadCore(...workerCommand(setup.checkoutOf(system), address, configs, port)));
    const records = session.scaled(PIPELINE_RECORDS);
    let total = 0;
    const load = async (): Promise<Values> => {
      const [brokerSeconds, workerSeconds] = [session.startCpuMeter(), startMeter([worker.pid])];
      await postClicks(port, records);
      total += records;
      for (const sink of ['search', 'files']) await waitForCommit(kafka, `connect-${sink}`, total, worker);
      return {
        cpuMicrosPerRecord: (1e6 * brokerSeconds()) / records,
        workerMicrosPerRecord: (1e6 * workerSeconds()) / records,
      };
    };
    try {
      await waitForWorker(worker);
      await session.whenWarm(load, load, 2 * SHORT_WARM_UP_SECONDS);
    } finally {
      await worker.stop(0);
    }
  },
};

export const READ_ROWS: readonly Row[] = [replay, groups, pipeline];

export const WIDE_ROWS: readonly Row[] = [PARTITIONS, 1000, 5000].flatMap((partitions) => [
  wideRow(partitions, 'franz-go'),
  wideRow(partitions, 'Moldau'),
]);

function wideRow(partitions: number, client: 'franz-go' | 'Moldau'): Row {
  return {
    id: `wide-${partitions}${client === 'Moldau' ? '-moldau' : ''}`,
    title: `${partitions.toLocaleString('en')} partitions at ${WIDE_RATE} records/s, ${client}'s consumer`,
    async measure(session) {
      const { address, setup, system } = session;
      const topic = await session.createTopic(`wide${partitions}`, partitions);
      const script = join(root, 'bench/load/moldau-reader.ts');
      const command =
        client === 'Moldau'
          ? [process.execPath, script, setup.checkoutOf(system), address, topic, partitions]
          : [await buildFranzGo(), 'follow', address, topic, 0];
      await using readers = new Readers({ address, topic, command, consumers: 1 });
      await follow(session, readers, WIDE_RATE, partitions);
    },
  };
}

async function follow(
  session: Session,
  readers: Readers,
  perSecond: number,
  partitions: number,
): Promise<void> {
  const count = (rate: number): number => Math.ceil(rate * SECONDS * session.setup.scale);
  const measure = async (): Promise<Values> => {
    const [brokerSeconds, consumerSeconds] = [startMeter(session.server.pids()), startMeter([readers.pid])];
    const startMs = performance.now();
    const latencies = await readers.send(count(perSecond), perSecond, partitions);
    const seconds = (performance.now() - startMs) / 1000;
    return {
      brokerCpu: (100 * brokerSeconds()) / seconds,
      consumerCpu: (100 * consumerSeconds()) / seconds,
      endToEndP50: percentile(latencies, 0.5),
    };
  };
  // Writing quickly to all partitions would leave thousands of files to be created during the rounds.
  const warmUp = async (): Promise<Values> => {
    await readers.send(count(WARM_UP_RATE), WARM_UP_RATE, PARTITIONS);
    return { recordsPerSecond: WARM_UP_RATE };
  };
  // The start of the consumers does not count as warm-up.
  await readers.send(1, perSecond, partitions);
  const isFirst = (await session.once('first readers', () => Promise.resolve(readers))) === readers;
  await session.whenWarm(measure, warmUp, isFirst ? undefined : SHORT_WARM_UP_SECONDS);
}

/** Measures CPU seconds more precisely than the clock ticks of `Session.startCpuMeter`. */
function startMeter(pids: readonly number[]): () => number {
  return startThreadMeter(listThreads(pids));
}
