// `npm run suite -- application`: applies sequences of operations to a whole application under load, and
// checks every destination after each operation. See README.md.
import assert from 'node:assert/strict';
import { deliverAcrossRewinds, DELIVERED_ACROSS_REWINDS } from '@moldau/connect/test-support';
import { SeededRandom } from '@moldau/runtime/simulated';
import { flag } from '../../harness/flags.ts';
import { KillableService, type ServiceName } from '../../harness/killable-service.ts';
import { PostgresServer } from '../../harness/postgres-server.ts';
import { print, Suite } from '../../harness/suite.ts';
import { Deployment } from './deployment.ts';
import { checkDestinations } from './destinations.ts';
import { FORGET_MS } from './forget-visitor.ts';
import { generateSequence, IDLE_MS, OPERATIONS } from './operations.ts';
import { QUERIES } from './queries.ts';
import { SINKS, type Storage } from './sinks.ts';

const WORKERS = ['built-in', 'separate'];

const suite = new Suite('application', {
  seed: flag.seed(),
  sequences: flag.integer('the number of sequences, which have consecutive seeds', 1, 0),
  length: flag.integer('the number of operations in a generated sequence', 6),
  operations: flag.choices('a sequence to run instead of a generated one', Object.keys(OPERATIONS), []),
  sinks: flag.choices('the sinks of the events', Object.keys(SINKS), ['table', 'archive']),
  'queries-after': flag.choices('the steps after which the SQL queries run', [
    'start',
    ...Object.keys(OPERATIONS),
  ]),
  workers: flag.choices('the kinds of Connect worker that a seed selects from', WORKERS, WORKERS),
  events: flag.integer('the number of events in each burst of the load', 12),
  interval: flag.integer('the ms between the bursts during an operation', 1500),
  timeout: flag.integer('the seconds without progress after which a wait fails', 300),
  rewinds: flag.boolean('also runs each sink alone across rewinds that keep the leader epoch'),
});
const { flags } = suite;
for (const [index, name] of flags.operations.entries())
  if (OPERATIONS[name]!.canFollow?.(flags.operations.slice(0, index)) === false)
    suite.rejectFlags(`--operations: ${name} is not possible at position ${index + 1}. See operations.ts.`);

const services = new Map<ServiceName, KillableService>();

/** Starts the services that a case is the first to need. */
async function prepareStorage(
  postgres: PostgresServer,
  name: string,
  sequence: readonly string[],
): Promise<Storage> {
  const sinks = flags.sinks.map((sink) => SINKS[sink]!);
  for (const { service } of [...sinks, ...sequence.map((operation) => OPERATIONS[operation]!)]) {
    if (service === undefined || services.has(service)) continue;
    services.set(
      service,
      suite.cleanup.adopt(await KillableService.start(service), (each) => each.stop()),
    );
  }
  const storage = { name, directory: suite.scratchDirectory({ keepOnFailure: true }), postgres, services };
  await postgres.sql('select pg_drop_replication_slot(slot_name) from pg_replication_slots where not active');
  await postgres.sql(`create database ${name}`);
  for (const sink of sinks) await sink.clear?.(storage);
  return storage;
}

async function runSequence(
  postgres: PostgresServer,
  seed: number,
  sequence: readonly string[],
): Promise<string> {
  const storage = await prepareStorage(postgres, `shop${seed}`, sequence);
  print(`seed ${seed} logs to ${storage.directory}/log`);
  const forgets = sequence.includes('forget-visitor');
  await using deployment = await Deployment.create({
    ...storage,
    sinks: flags.sinks,
    workers: flags.workers,
    backupStore: sequence.includes('unreliable-restore') ? 's3' : 'directory',
    random: new SeededRandom(seed).fork(),
    eventsPerBurst: flags.events,
    burstIntervalMs: flags.interval,
    backupRetention: forgets ? '1h' : '7d',
    clockShiftMs: 0 - (sequence.includes('idle') ? IDLE_MS : 0) - (forgets ? FORGET_MS : 0),
    timeoutMs: 1000 * flags.timeout,
  });
  const runStep = async (name: string, run: () => Promise<void>): Promise<string> => {
    const startedAt = performance.now();
    deployment.beginOperation(name);
    deployment.schemaVersion++;
    await run();
    await deployment.runLoad();
    await deployment.stopLoad();
    const verdict = await checkDestinations(deployment);
    if (flags['queries-after'].includes(name))
      await Promise.all(Object.values(QUERIES).map((check) => check(deployment)));
    print(`  ${name}, ${Math.round((performance.now() - startedAt) / 1000)} s: ${verdict}`);
    return verdict;
  };
  let verdict = await runStep('start', () => deployment.start());
  for (const name of sequence)
    verdict = await runStep(name, () => deployment.runLoad().then(() => OPERATIONS[name]!.run(deployment)));
  // It fails if an operation has lost a part of the project.
  await deployment.moldau('apply --dry-run');
  await deployment.moldau(`backup verify ${deployment.backup()}`);
  return `${deployment.ledger.nextId('events')} events, ${verdict}`;
}

async function runRewinds(postgres: PostgresServer, sink: string): Promise<void> {
  const storage = await prepareStorage(postgres, `rewinds_${sink}`, []);
  const config = SINKS[sink]!.config(storage);
  if (sink === 'search')
    await assert.rejects(deliverAcrossRewinds({ ...config, 'offsets.index': 'Rejected' }), /"offsets.index"/);
  await deliverAcrossRewinds(config);
  const rows = await SINKS[sink]!.read(storage, 'clicks');
  assert.deepEqual(
    rows.map(({ n }) => Number(n)).sort((a, b) => a - b),
    DELIVERED_ACROSS_REWINDS.map(([n]) => n),
  );
}

await suite.run(async () => {
  // A cluster rejects a server without fsync.
  const postgres = suite.cleanup.use(await PostgresServer.start(18, ['fsync = on']));
  for (let seed = flags.seed; seed < flags.seed + flags.sequences; seed++) {
    const operations =
      flags.operations.length > 0 ? flags.operations : generateSequence(new SeededRandom(seed), flags.length);
    const replay = { seed, operations: operations.join(), sequences: undefined, rewinds: undefined };
    await suite.test(
      `seed ${seed} (${operations.join(', ')})`,
      () => runSequence(postgres, seed, operations),
      replay,
    );
  }
  for (const sink of flags.rewinds ? flags.sinks : [])
    await suite.test(`${sink} continues after rewinds`, () => runRewinds(postgres, sink), {
      sequences: 0,
      sinks: sink,
    });
});
