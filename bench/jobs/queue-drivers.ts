// Gives Moldau, BullMQ and pg-boss one interface. Each is used as its documentation recommends for speed.
//
// Invariant: `add` resolves after the server's acknowledgement, and `stop` after the jobs' completion.
import { connect, queue as openQueue } from '@moldau/client';

export interface QueueDriver {
  add(job: Payload, id?: string): Promise<unknown>;
  addMany(jobs: readonly Payload[]): Promise<unknown>;
  /** Starts a worker. Returns the function that stops it. */
  work(concurrency: number, handler: (job: Payload) => void): Promise<() => Promise<unknown>>;
  close(): Promise<unknown>;
}

export interface Payload {
  readonly sentAt: number;
  readonly padding: string;
}

/** Each creates an empty queue on the server at `port`. */
export const DRIVERS = { moldau, bullmq, 'pg-boss': pgBoss };

/** With smaller batches, pg-boss waits for its polling interval between jobs. */
const MIN_PG_BOSS_BATCH = 500;

/** The peers are installed on demand, so their types are unknown. */
// oxlint-disable-next-line typescript/no-explicit-any
const load = (name: string): Promise<any> => import(name);

async function moldau(port: number, topic: string): Promise<QueueDriver> {
  const kafka = connect({ brokers: [`127.0.0.1:${port}`] });
  const queue = openQueue<Payload>(kafka, topic);
  return {
    add: (job, id) => queue.add(job, { id }),
    addMany: (jobs) => queue.addMany(jobs.map((value) => ({ value }))),
    async work(concurrency, handler) {
      const run = queue.work(({ value }) => handler(value), { concurrency });
      return () => Promise.all([run.close(), run]);
    },
    async close() {
      await kafka.admin.topics.delete(topic, { purge: true });
      await kafka.close();
    },
  };
}

async function bullmq(port: number, name: string): Promise<QueueDriver> {
  const { Queue, Worker } = await load('bullmq');
  const connection = { host: '127.0.0.1', port };
  const queue = new Queue(name, { connection, defaultJobOptions: { removeOnComplete: true } });
  await queue.waitUntilReady();
  return {
    add: (data, jobId) => queue.add('job', data, { jobId }),
    addMany: (jobs) => queue.addBulk(jobs.map((data) => ({ name: 'job', data }))),
    async work(concurrency, handler) {
      const process = async ({ data }: { data: Payload }): Promise<void> => handler(data);
      const worker = new Worker(name, process, { connection, concurrency });
      return () => worker.close();
    },
    async close() {
      await queue.obliterate({ force: true, count: 10_000 });
      await queue.close();
    },
  };
}

async function pgBoss(port: number, name: string): Promise<QueueDriver> {
  const { PgBoss } = await load('pg-boss');
  const boss = new PgBoss({
    connectionString: `postgres://postgres@127.0.0.1:${port}/postgres`,
    useListenNotify: true,
  });
  await boss.start();
  await boss.createQueue(name, { notify: true, partition: true });
  return {
    add: (data, id) => boss.send(name, data, { id }),
    addMany: (jobs) =>
      boss.insert(
        name,
        jobs.map((data) => ({ data })),
      ),
    async work(concurrency, handler) {
      const batchSize = Math.max(MIN_PG_BOSS_BATCH, concurrency);
      const options = {
        batchSize,
        burstWhenBatchFull: true,
        pollingIntervalSeconds: 0.5,
        notifyPollingIntervalSeconds: 0.5,
      };
      await boss.work(name, options, async (jobs: { data: Payload }[]) =>
        jobs.forEach(({ data }) => handler(data)),
      );
      return () => boss.offWork(name, { wait: true });
    },
    async close() {
      await boss.deleteQueue(name);
      await boss.stop();
    },
  };
}
