// The application under test: producers, database transactions, a job worker and a stream application. It
// reads a `Request` from each line of stdin, and prints a `Notice` on each line of stdout. Its first argument
// is the version of the stream application. The second is its `Role`.
import { createInterface } from 'node:readline';
import { connect, json, queue, sendToOutbox, string, topic } from '@moldau/client';
import { createLogger, formatLogEvent } from '@moldau/client/logger';
import { SchemaRegistry } from '@moldau/registry';
import { streams } from '@moldau/streams';
import pg from 'pg';
import type { Kind } from './ledger.ts';
import { defineStream, type StreamVersion } from './stream-versions.ts';

/** `extra` works on no jobs, and `no-stream` omits the stream application. */
export type Role = 'all' | 'extra' | 'no-stream';

export interface Request {
  readonly kind: Kind;
  readonly id: number;
  /** The version of the events' schema. */
  readonly version: number;
}

export type Notice =
  | { readonly type: 'acknowledged'; readonly kind: Kind; readonly id: number; readonly atMs: number }
  | { readonly type: 'failed'; readonly kind: Kind; readonly id: number }
  | { readonly type: 'job-done'; readonly id: number };

const SHORT_DELAY_MS = 1000;
const LONG_DELAY_MS = 6 * 86_400_000;
const PLANNED_FAILURE = new Error('the first attempt fails');

const role = process.argv[3] as Role;
const isExtraInstance = role === 'extra';
const logger = createLogger((_, fields, message) => {
  if (fields.err !== PLANNED_FAILURE) console.error(formatLogEvent(fields, message));
});
const kafka = connect({ logger });
const registry = new SchemaRegistry();
const pool = new pg.Pool({ connectionString: process.env['DATABASE_URL'], max: 1 });
// The query that a broken connection interrupts reports the error.
pool.on('error', () => {}).on('connect', (client) => client.on('error', () => {}));
const producer = kafka.producer();

const notify = (notice: Notice): void => console.log(JSON.stringify(notice));
const jsonTopic = <T = { id: number }>(name: string) => topic(name, { key: string(), value: json<T>() });
const jobs = queue<{ id: number }>(kafka, 'jobs');
const payments = jsonTopic('payments');
const reminders = jsonTopic<{ id: number; dueMs: number }>('reminders');
const eventTopics: ReturnType<typeof defineEvents>[] = [];

/** Each version has a field of its own, which shows whether a sink has decoded with the right schema. */
function defineEvents(version: number) {
  const fields = ['id', 'version', `v${version}`].map((name) => ({ name, type: 'int', default: 0 }));
  const schema = { type: 'record', name: 'Event', fields };
  return topic('events', { key: string(), value: registry.avro<Record<string, number>>({ schema }) });
}

const SENDERS: Record<Kind, (request: Request) => Promise<unknown>> = {
  events({ id, version }) {
    eventTopics[version] ??= defineEvents(version);
    return producer.send(eventTopics[version], { key: `${id}`, value: { id, version, [`v${version}`]: id } });
  },
  jobs: ({ id }) => jobs.add({ id }, id % 2 === 0 ? { id: `job-${id}` } : {}),
  reminders({ id }) {
    const key = `${id}`;
    const dueMs = Date.now() + (id % 5 === 0 ? LONG_DELAY_MS : SHORT_DELAY_MS);
    return producer.send(reminders, {
      key,
      value: { id, dueMs },
      deliverAt: new Date(dueMs),
      scheduleId: key,
    });
  },
  async payments({ id }) {
    const client = await pool.connect();
    try {
      await client.query('begin');
      await client.query('insert into orders values ($1, 0)', [id]);
      // Some of these rows are from before the current operation, and some are only a second old.
      await client.query('update orders set total = total + $1 where id = $1 / 2', [id]);
      await client.query('delete from orders where id * 3 = $1 or (id % 4 = 0 and id + 3 = $1)', [id]);
      await sendToOutbox(client, payments, { key: `${id}`, value: { id } });
      await client.query('insert into payments values ($1, pg_current_wal_insert_lsn())', [id]);
      await client.query('commit');
      client.release();
    } catch (error) {
      client.release(true);
      throw error;
    }
  },
};

async function send(request: Request): Promise<void> {
  const { kind, id } = request;
  try {
    await SENDERS[kind](request);
    notify({ type: 'acknowledged', kind, id, atMs: Date.now() });
  } catch (error) {
    console.error(`${kind} ${id} was not sent: ${String(error)}`);
    notify({ type: 'failed', kind, id });
  }
}

const work = () =>
  jobs.work(
    ({ value: { id } }, { attempt }) => {
      if (id % 7 === 0 && attempt === 1) throw PLANNED_FAILURE;
      notify({ type: 'job-done', id });
    },
    { concurrency: 4, retry: { backoff: [SHORT_DELAY_MS] } },
  );

const app = streams(kafka, { id: 'stats', stateDirectory: 'state' });
defineStream(app, defineEvents(0), Number(process.argv[2]) as StreamVersion);
if (isExtraInstance) process.once('SIGTERM', () => void app.close().then(() => process.exit(0)));

createInterface({ input: process.stdin }).on('line', (line) => void send(JSON.parse(line) as Request));
console.error('READY shop');
try {
  await Promise.all([
    isExtraInstance || work(),
    app.stopped,
    role === 'no-stream' || app.start().then(() => console.error('STREAM STARTED')),
  ]);
} catch (error) {
  console.error(`STOPPED ${(error as { code?: string }).code}: ${String(error)}`);
  process.exit(1);
}
