// Reports on a replica of the bank stay right through every kind of fault. Two workers run the source and the
// sink's three tasks, and each topic has three partitions.
//
// Invariant: after each fault, the reports reach a transfer that came after it.
import assert from 'node:assert/strict';
import { cp, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { eventually, freePort, type ProgramProcess } from '@moldau/runtime/test-support';
import type { BrokerProcess } from '../../../harness/broker-process.ts';
import { PostgresServer } from '../../../harness/postgres-server.ts';
import { startWorker } from '../command-cases.ts';
import { type Fixture, type Json, QUERY_WAIT } from '../fixture.ts';
import { type BankState, checkReport, openBank, type Report, REPORT, SMALLER_UNIT } from './bank.ts';
import { Reports } from './reports.ts';

const UNDEFINED_TABLE = '42P01';
const DEADLOCK_DETECTED = '40P01';

const FAULTS: Readonly<Record<string, (site: Site) => Promise<unknown>>> = {
  'a kill of the sink': async (site) => site.restartWorker(await site.findSink(), 'kill'),
  'a kill of the broker': ({ broker }) => broker.kill().then(() => broker.start()),
  'a requested repair': (site) =>
    site.expectCopies(2, () =>
      site.call('PATCH', 'source/config', {
        'snapshot.request.tables': 'public.checking,public.transfers',
        'snapshot.request.id': String(site.reports.count),
      }),
    ),
  'a rebalance': async (site) => site.restartWorker(await site.findSink(), 'terminate'),
  'a lost slot': (site) => site.expectCopies(3, () => loseSlot(site)),
  "a restart of the replica's server": (site) => site.restartReplica(),
  'a restore of the broker': restoreBroker,
  'a kill of the source': async (site) => site.restartWorker(await site.findSource(), 'kill'),
  'a migration': (site) => site.expectCopies(2, () => site.f.sql(SMALLER_UNIT)),
};

export async function checkTransfers(f: Fixture): Promise<string> {
  const [cycles, reportCount] = f.options.short ? [1, 1000] : [2, 100_000];
  const faults = Array.from({ length: cycles }, () => Object.entries(FAULTS)).flat();
  const directory = f.options.scratch();
  const [broker, replica] = await Promise.all([
    f.startBroker(join(directory, 'data')),
    PostgresServer.start().then((server) => f.cleanup.use(server)),
  ]);
  await f.useBroker(broker);
  const stopTransfers = await openBank(f);
  const site = f.cleanup.use(new Site(f, { directory, broker, replica }));
  await site.start();
  await site.waitForProgress();
  for (const [index, [name, inject]] of faults.entries()) {
    try {
      await inject(site);
      await site.waitForProgress();
      const share = Math.ceil((reportCount * (index + 1)) / faults.length);
      await site.reports.waitForMore(share - site.reports.count);
    } catch (cause) {
      throw new Error(`After ${name}, with the logs in ${directory}: ${String(cause)}`, { cause });
    }
  }
  await stopTransfers();
  const last = await site.readSource();
  await site.reports.until(() => site.seen?.transfer === last.transfer);
  await site.reports.stop();
  assert.deepEqual(site.seen, last);
  return `${site.reports.count} right reports saw ${site.states} states of ${last.transfer} transfers, through ${faults.length} faults, and ${site.deadlocks} ended in a deadlock`;
}

async function loseSlot(site: Site): Promise<void> {
  const { f, reports } = site;
  await site.call('PUT', 'source/stop');
  await reports.until(async () => (await f.readSlot('active')) === false);
  const { transfer } = await site.readSource();
  await reports.until(async () => (await site.readSource()).transfer > transfer + 20);
  await f.sql(`select pg_drop_replication_slot('${f.slot}')`);
  await site.call('PUT', 'source/resume');
}

/** The replica is then ahead of the topics. */
async function restoreBroker(site: Site): Promise<void> {
  const { broker, directory, f } = site;
  const [data, backup] = [join(directory, 'data'), join(directory, 'backup')];
  await broker.kill();
  await cp(data, backup, { recursive: true });
  await broker.start();
  await site.waitForProgress();
  await broker.kill();
  await rm(data, { recursive: true });
  await cp(backup, data, { recursive: true });
  await rm(backup, { recursive: true });
  await broker.start();
  await f.takeOver();
}

interface Servers {
  readonly directory: string;
  readonly broker: BrokerProcess;
  readonly replica: PostgresServer;
}

class Site implements AsyncDisposable {
  readonly f: Fixture;
  readonly directory: string;
  readonly broker: BrokerProcess;
  readonly reports: Reports;
  /** The state of the latest report. */
  seen: BankState | undefined;
  states = 0;
  deadlocks = 0;
  readonly #replica: PostgresServer;
  /** By `host:port`. */
  readonly #workers = new Map<string, ProgramProcess>();
  /** From a kill of the replica's server until the first report after it. */
  #replicaState: 'up' | 'restarting' = 'up';

  constructor(f: Fixture, { directory, broker, replica }: Servers) {
    this.f = f;
    this.directory = directory;
    this.broker = broker;
    this.#replica = replica;
    this.reports = new Reports({
      server: replica,
      database: 'postgres',
      query: REPORT,
      pauseMs: f.options.short ? 10 : 0,
      check: (report: Report) => this.#check(report),
      isExpected: ({ code }) => {
        if (code === DEADLOCK_DETECTED) this.deadlocks++;
        if (code === UNDEFINED_TABLE) return this.seen === undefined;
        return code === DEADLOCK_DETECTED || (code !== 'ERR_ASSERTION' && this.#replicaState !== 'up');
      },
    });
  }

  async start(): Promise<void> {
    const { f } = this;
    for (let count = 0; count < 2; count++) this.#startWorker(`127.0.0.1:${await freePort()}`);
    for (const address of this.#workers.keys()) await this.#waitForWorker(address);
    await this.call('PUT', 'source/config', f.config({ 'topic.creation.default.partitions': '3' }));
    await this.call('PUT', 'sink/config', {
      'connector.class': 'debezium-postgres',
      'connection.url': this.#replica.url(),
      'topics.regex': `${f.name}\\.public\\..*`,
      'collection.name.format': '${source.table}',
      'insert.mode': 'upsert',
      'schema.evolution': 'full',
      'tasks.max': '3',
    });
  }

  /** Retries while the workers rebalance. */
  call(method: string, path: string, body?: object): Promise<Json> {
    const [address] = this.#workers.keys();
    const headers = { 'content-type': 'application/json' };
    return eventually(async () => {
      const request = { method, headers, body: body === undefined ? null : JSON.stringify(body) };
      const response = await fetch(`http://${address}/connectors/${path}`, request);
      const text = await response.text();
      assert.ok(response.ok, text);
      return text === '' ? undefined : JSON.parse(text);
    }, QUERY_WAIT);
  }

  /** Returns the worker that runs the source. */
  findSource(): Promise<string> {
    return eventually(async () => {
      const [task] = (await this.call('GET', 'source/status')).tasks;
      assert.equal(task?.state, 'RUNNING');
      return task.worker_id as string;
    }, QUERY_WAIT);
  }

  /** Returns the worker whose task has the sink's partitions. */
  async findSink(): Promise<string> {
    return await eventually(async () => {
      const { members } = await this.f.kafka.admin.groups.describe('connect-sink');
      const active = members.filter(({ assignment }) => assignment.length > 0);
      assert.deepEqual([members.length, active.length, active[0]?.assignment.length], [3, 1, 9]);
      return active[0]!.clientId;
    }, QUERY_WAIT);
  }

  async restartWorker(address: string, how: 'kill' | 'terminate'): Promise<void> {
    await this.#workers.get(address)![how]();
    this.#startWorker(address);
    await this.#waitForWorker(address);
  }

  async restartReplica(): Promise<void> {
    this.#replicaState = 'restarting';
    await this.#replica.kill();
    await this.#replica.restart();
    await this.reports.waitForMore(2);
    this.#replicaState = 'up';
  }

  /** Waits until the source has copied this many tables because of `cause`. */
  async expectCopies(count: number, cause: () => Promise<unknown>): Promise<void> {
    const countCopies = async (): Promise<number> =>
      (await readFile(this.#log, 'utf8')).split('table was copied').length;
    const before = await countCopies();
    await cause();
    await this.reports.until(async () => (await countCopies()) >= before + count);
  }

  async readSource(): Promise<BankState> {
    const [report] = await this.f.sql(REPORT);
    return checkReport(report as unknown as Report);
  }

  /** Waits for a report of a transfer that has not happened yet. */
  async waitForProgress(): Promise<void> {
    const { transfer } = await this.readSource();
    await this.reports.until(
      () => (this.seen?.transfer ?? 0) > transfer + 20,
      () => `the reports stay at transfer ${this.seen?.transfer}, and not beyond ${transfer}`,
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.reports[Symbol.asyncDispose]();
    for (const worker of this.#workers.values()) await worker.kill();
  }

  get #log(): string {
    return join(this.directory, 'workers.log');
  }

  #check(report: Report): void {
    const [previous, next] = [this.seen ?? { transfer: -1, unit: 1 }, checkReport(report)];
    if (next.transfer < previous.transfer || next.unit < previous.unit)
      assert.fail(`The replica went back from ${JSON.stringify(previous)} to ${JSON.stringify(next)}.`);
    if (next.transfer > previous.transfer) this.states++;
    this.seen = next;
  }

  #startWorker(address: string): void {
    this.#workers.set(address, startWorker(`http://${address}`, this.broker.bootstrap, this.#log));
  }

  async #waitForWorker(address: string): Promise<void> {
    const options = { ...QUERY_WAIT, awaitsReadiness: true };
    await eventually(async () => await (await fetch(`http://${address}/connectors`)).text(), options);
  }
}
