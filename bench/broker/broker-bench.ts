// `npm run bench -- broker`: measures the same workloads on Moldau and on Kafka in one run.
//
//   for each topology:  start its systems --> for each row: warm up each, alternate the rounds --> stop
//
// Invariants:
// - The report is rewritten after every row, so an interrupted run keeps its results.
// - A failed row is reported, and the run continues. A server that has exited is replaced by a new one.
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Mutex } from '@moldau/primitives';
import { flag } from '../../test/harness/flags.ts';
import { root } from '../../test/harness/install-cache.ts';
import { KillableService } from '../../test/harness/killable-service.ts';
import { JavaLoad } from '../load/java.ts';
import { jsonEvents } from '../load/json-events.ts';
import { librdkafkaLoad } from '../load/librdkafka.ts';
import { LoadJvm } from '../load/load-jvm.ts';
import { coresInUse, machine } from '../machine.ts';
import type { Metric } from '../measurement.ts';
import { applyDefaults, comparisonFlags, type ComparisonOptions, readOptions, SYSTEMS } from '../options.ts';
import { pin } from '../../test/harness/process-tree.ts';
import { describeValue, log } from '../report.ts';
import { findKafka } from '../systems/kafka.ts';
import { moldauThroughNpm } from '../systems/moldau.ts';
import { selectSystems } from '../systems/select.ts';
import { isCluster, isKafka, isLoopback, LOAD_CORE, type System } from '../systems/system.ts';
import { DEFAULT_ROUNDS, ROW_IDS, type RunResult, writeBrokerReport } from './broker-report.ts';
import { CLUSTER_ROWS } from './cluster-rows.ts';
import { RECORD_BYTES } from './limits.ts';
import { type Row, Session, type Setup } from './session.ts';
import { SINGLE_NODE_ROWS } from './single-node-rows.ts';
import { warmUp } from './warm-up.ts';

const DEFAULTS = { rounds: DEFAULT_ROUNDS, systems: SYSTEMS } as const;
const FLAGS = {
  rows: flag.choices('only these rows', ROW_IDS, []),
  ...comparisonFlags(DEFAULTS),
  update: flag.text('start from these raw results, and replace the rows that are measured again', 'FILE'),
};
/** To save time, the loopback cluster runs other rows only if `--rows` names them. */
const LOOPBACK_ROWS = ['cluster-librdkafka', 'cluster-java', 'cold-read', 'cold-read-1000'];
const DURABILITY_ROWS = SINGLE_NODE_ROWS.filter((row) => row.comparesDurability).map(({ id }) => id);
const LOAD_TIMEOUT_MS = 90_000;
/** Enough that a batch rarely contains the same event twice. */
const EVENTS = 10_000;

/** Runs the benchmark and returns the path of its report. */
export async function brokerBench(args: readonly string[], dataDir: string): Promise<string> {
  const options = applyDefaults(readOptions('npm run bench -- broker [FLAG...]', FLAGS, args), DEFAULTS);
  const save = (result: RunResult): string => writeBrokerReport(result, options.out);
  if (options.render !== undefined) return save(readResult(options.render));

  const rowsOf = ({ name }: System): Row[] => {
    const comparesDurability = name === 'moldau-os' || name === 'kafka-fsync';
    const byDefault = isLoopback(name) ? LOOPBACK_ROWS : comparesDurability ? DURABILITY_ROWS : ROW_IDS;
    const wanted = options.rows.length > 0 ? options.rows : byDefault;
    return (isCluster(name) ? CLUSTER_ROWS : SINGLE_NODE_ROWS).filter(({ id }) => wanted.includes(id));
  };
  const home = await findKafka(root);
  // Kafka comes first, because its long warm-up also warms up the load JVM.
  const systems = selectSystems(root, home, options)
    .filter((system) => rowsOf(system).length > 0)
    .toSorted((a, b) => order(a) - order(b));
  const jvm = new LoadJvm(home, LOAD_TIMEOUT_MS);
  const checkouts: Partial<Record<System['name'], string | undefined>> = {
    moldau: root,
    'moldau-before': options.before,
  };
  let search: KillableService | undefined;
  const setup: Setup = {
    jvm,
    java: new JavaLoad(home, jvm),
    librdkafka: await librdkafkaLoad(LOAD_TIMEOUT_MS),
    eventsFile: join(dataDir, 'events.json'),
    dataDir,
    rounds: options.rounds,
    scale: options.scale,
    turn: new Mutex(),
    checkoutOf: ({ name }) => resolve(checkouts[name] ?? root),
    startSearch: async () => (search ??= await KillableService.start('opensearch', { jvmFlags: '' })).port,
    throughNpm: ({ name }) => (checkouts[name] === undefined ? undefined : moldauThroughNpm(checkouts[name])),
  };
  writeFileSync(setup.eventsFile, jsonEvents(EVENTS, RECORD_BYTES).join('\n'));
  const run = new BrokerRun(initialResult(options, systems, dataDir), setup, save);
  pin([process.pid], LOAD_CORE);
  try {
    await run.measure(
      systems.filter(({ name }) => !isCluster(name)),
      SINGLE_NODE_ROWS,
      rowsOf,
    );
    await run.measure(
      systems.filter(({ name }) => isCluster(name)),
      CLUSTER_ROWS,
      rowsOf,
    );
  } finally {
    await jvm.stop();
    await search?.stop();
  }
  if (run.result.failures.length > 0) process.exitCode = 1;
  return save(run.result);
}

class BrokerRun {
  result: RunResult;
  readonly #setup: Setup;
  readonly #save: (result: RunResult) => void;
  readonly #sessions = new Map<System, Session>();
  #isJvmWarm = false;

  constructor(result: RunResult, setup: Setup, save: (result: RunResult) => void) {
    this.result = result;
    this.#setup = setup;
    this.#save = save;
  }

  /** Runs the systems of one topology side by side. */
  async measure(
    systems: readonly System[],
    rows: readonly Row[],
    rowsOf: (system: System) => readonly Row[],
  ): Promise<void> {
    if (systems.length === 0) return;
    this.result = { ...this.result, otherWork: [...this.result.otherWork, await coresInUse()] };
    const unavailable = new Set<System>();
    for (const row of rows) {
      const sessions: Session[] = [];
      for (const system of systems.filter((each) => !unavailable.has(each) && rowsOf(each).includes(row)))
        try {
          sessions.push(this.#sessions.get(system) ?? (await this.#start(system)));
        } catch (error) {
          this.#fail(system, row.id, error as Error, undefined);
          // The remaining rows would fail in the same way.
          unavailable.add(system);
        }
      const measure = async (session: Session): Promise<void> => {
        try {
          if (row.needsFreshServer !== true)
            await this.#warmUp(
              session,
              rowsOf(session.system).some(({ usesJava }) => usesJava),
            );
          await this.#measureRow(session, row);
        } catch (error) {
          this.#fail(session.system, row.id, error as Error, session);
          if (!(await this.#recover(session))) await this.#stop(session);
        }
      };
      await Promise.all(sessions.map((session) => session.inTurns(() => measure(session))));
    }
    for (const session of this.#sessions.values()) await this.#stop(session);
  }

  async #start(system: System): Promise<Session> {
    log(`${system.name}: starting`);
    const dir = join(this.#setup.dataDir, system.name);
    mkdirSync(dir, { recursive: true });
    const session = await Session.start(system, this.#setup, dir);
    this.#sessions.set(system, session);
    return session;
  }

  async #stop({ system, server, dir }: Session): Promise<void> {
    this.#sessions.delete(system);
    // Kafka's clean shutdown is slow. A Moldau cluster needs a clean shutdown to stop its services.
    await server.stop(isKafka(system.name) ? 0 : undefined);
    rmSync(dir, { recursive: true, force: true });
  }

  #warmUp(session: Session, usesJava: boolean): Promise<void> {
    return session.once('warm-up', async () => {
      log(`${session.system.name}: warming up`);
      const jvm = this.#isJvmWarm ? 'warm' : 'cold';
      // Report a failed warm-up once. Repeating it before every row would use up the run's time.
      await warmUp(session, usesJava ? jvm : 'unused').catch((error: Error) =>
        this.#fail(session.system, 'warm-up', error, session),
      );
      this.#isJvmWarm ||= usesJava;
    });
  }

  async #measureRow(session: Session, row: Row): Promise<void> {
    const system = session.system.name;
    log(`${system}: ${row.id}`);
    this.result = {
      ...this.result,
      samples: this.result.samples.filter((sample) => sample.system !== system || sample.row !== row.id),
      failures: this.result.failures.filter((each) => each.system !== system || each.scenario !== row.id),
    };
    session.onValues = (values, round) => {
      const samples = (Object.entries(values) as [Metric, number][]).map(
        ([metric, value]) => ({ row: row.id, metric, value, system, round }) as const,
      );
      log(`    ${system}: ${samples.map(({ metric, value }) => describeValue(metric, value)).join(', ')}`);
      this.result = { ...this.result, samples: [...this.result.samples, ...samples] };
    };
    await row.measure(session);
    session.server.check();
    this.#save(this.result);
  }

  #fail(system: System, step: string, error: Error, session: Session | undefined): void {
    log(`FAILED: ${error.message}\nThe end of the server's output:\n${session?.server.tail() ?? ''}`);
    // Keep only the first line in the results, because the rest may contain local paths.
    const [reason = ''] = error.message.split('\n', 1);
    const failure = { scenario: step, system: system.name, round: session?.round ?? 1, reason };
    this.result = { ...this.result, failures: [...this.result.failures, failure] };
    this.#save(this.result);
  }

  /** Returns whether the session can continue after a failed row. */
  async #recover({ server }: Session): Promise<boolean> {
    try {
      server.check();
      await server.restartBrokers?.();
      return true;
    } catch {
      return false;
    }
  }
}

/** Returns the result that the run adds to. */
function initialResult(
  options: ComparisonOptions & { readonly update: string | undefined },
  systems: readonly System[],
  dataDir: string,
): RunResult {
  const earlier = options.update === undefined ? undefined : readResult(options.update);
  const titles = [...(earlier?.systems ?? []), ...systems].map(({ name, title }) => [name, title] as const);
  return {
    rounds: options.rounds,
    scale: options.scale,
    machine: machine(dataDir),
    samples: [],
    failures: [],
    otherWork: [],
    ...earlier,
    systems: [...new Map(titles)].map(([name, title]) => ({ name, title })),
  };
}

const readResult = (file: string): RunResult => JSON.parse(readFileSync(file, 'utf8')) as RunResult;

const order = ({ name }: System): number => (isCluster(name) ? 2 : 0) + (isKafka(name) ? 0 : 1);
