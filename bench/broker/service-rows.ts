// The rows in which many small services use a single broker.
import { memory } from '../../test/harness/process-tree.ts';
import { SERVICE_RECORD_BYTES, Services } from '../load/services.ts';
import type { Values } from '../measurement.ts';
import type { Row, Session } from './session.ts';
import { startTlsListener } from './tls-rows.ts';

const PARTITIONS = 12;
const SECONDS = 2;
/** V8 needs about this long on a fresh server, and its compiler's CPU time is not visible by itself. */
const FRESH_WARM_UP_MS = 20_000;
const PACED_SECONDS = 3;
const PACED_RATE = 5000;
/** More than any system writes in a round. */
const WARM_BYTES = 100_000 * SERVICE_RECORD_BYTES;

function serviceRow(
  {
    id,
    title,
    clients,
    needsFreshServer,
    usesTls = false,
  }: Pick<Row, 'id' | 'title' | 'needsFreshServer'> & { clients: number; usesTls?: boolean },
  load: (services: Services, session: Session) => Promise<Values>,
): Row {
  return {
    id,
    title,
    comparesDurability: true,
    ...(needsFreshServer && { needsFreshServer }),
    async measure(session) {
      const listener = usesTls ? await startTlsListener(session) : undefined;
      await using services = new Services(
        listener === undefined
          ? { brokers: [session.address] }
          : { brokers: [listener.address], tls: { ca: listener.ca } },
        await session.createTopic(id, PARTITIONS),
        clients,
      );
      if (needsFreshServer)
        for (
          const endMs = performance.now() + FRESH_WARM_UP_MS * session.setup.scale;
          performance.now() < endMs;
        )
          await load(services, session);
      await session.whenWarm(() => session.withWarmPages(WARM_BYTES, () => load(services, session)));
    },
  };
}

async function awaitRecords(services: Services, session: Session): Promise<Values> {
  const cpuSeconds = session.startCpuMeter();
  const { records, values } = await services.awaitRecords(SECONDS * session.setup.scale);
  const cpuMicrosPerRecord = (1e6 * cpuSeconds()) / records;
  return { ...values, cpuMicrosPerRecord, residentMegabytes: memory(session.server.pids()).resident / 1e6 };
}

function sendPaced(services: Services, { setup }: Session): Promise<Values> {
  return services.sendPaced(PACED_SECONDS * setup.scale, PACED_RATE, PARTITIONS);
}

export const SERVICE_ROWS: readonly Row[] = [
  // On a fresh server, the memory is that of this load, without the buffers that larger batches leave.
  serviceRow(
    {
      id: 'awaiting-64',
      title: '64 clients that each await one 300 B record',
      clients: 64,
      needsFreshServer: true,
    },
    awaitRecords,
  ),
  serviceRow(
    { id: 'awaiting-1', title: 'One client that awaits one 300 B record', clients: 1 },
    awaitRecords,
  ),
  serviceRow({ id: 'paced-32', title: '32 clients at 5,000 records/s', clients: 32 }, sendPaced),
  serviceRow(
    { id: 'transactions-16', title: '16 clients that commit transactions', clients: 16 },
    (services, { setup }) => services.commitTransactions(SECONDS * setup.scale),
  ),
];

/** Like the other rows with TLS, these replace the server. */
export const TLS_SERVICE_ROWS: readonly Row[] = [
  serviceRow(
    {
      id: 'tls-awaiting-64',
      title: 'TLS, 64 clients that each await one 300 B record',
      clients: 64,
      needsFreshServer: true,
      usesTls: true,
    },
    awaitRecords,
  ),
  serviceRow(
    {
      id: 'tls-paced-32',
      title: 'TLS, 32 clients at 5,000 records/s',
      clients: 32,
      needsFreshServer: true,
      usesTls: true,
    },
    sendPaced,
  ),
];
