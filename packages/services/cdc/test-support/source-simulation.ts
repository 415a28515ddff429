// The seeded simulation of the PostgreSQL source: writers, migrations, new tables, lost slots and faults, at
// random steps. capture-session.test.ts instead crashes a few fixed scenarios at every step.

import assert from 'node:assert/strict';
import type { Swarm } from '@moldau/broker/test-support/swarm';
import { SeededRandom } from '@moldau/runtime/simulated';
import { checkTopics, MESSAGE_OUTBOX, readEvents } from './check-topics.ts';
import { MIGRATIONS } from './postgres-model.ts';
import { type Fault, parseSourceConfigs, SimulatedSource } from './simulated-source.ts';

const OPERATIONS = [
  ...MIGRATIONS,
  'truncate',
  'unpublish',
  'create-table',
  'add-table',
  'create-outbox',
  'request-copy',
  'invalidate-slot',
  'crash',
  'error',
  'stop',
] as const;
const ROUNDS = 12;
/** Enough for two of the source's comparisons of the tables. */
const QUIET_MS = 25_000;
/** Under constant writes, a boundary follows within this many commits, or else within the pause below. */
const MAX_COMMITS_PER_BOUNDARY = 50;
const MAX_PAUSE_MS = 3000;

type Operation = (typeof OPERATIONS)[number];

export async function runSourceSimulation(swarm: Swarm): Promise<void> {
  const random = new SeededRandom(swarm.seed);
  const hasOutbox = swarm.enables('outbox');
  const isCompacted = swarm.enables('compaction');
  const source = new SimulatedSource({
    seed: swarm.seed,
    config: await parseSourceConfigs({
      'whole.table.topics': String(isCompacted),
      ...(hasOutbox && MESSAGE_OUTBOX),
    }),
    partitions: swarm.limit('partitions', 3, 1),
    routedTopic: hasOutbox ? 'shop.public.outbox' : undefined,
    maxLatencyMs: swarm.limit('latency', 5, 100, 600),
    note: (timeMs, text) => swarm.note(timeMs, text),
  });
  const { model, kafka, writers } = source;
  // A lost slot loses the events of an outbox by design.
  const operations = OPERATIONS.filter((name) => name !== (hasOutbox ? 'invalidate-slot' : 'create-outbox'));
  writers.maxPause = swarm.limit('pauses', 40, 0, 150);
  writers.sendsMessages = hasOutbox;
  writers.fill(model.createTable('orders', 'keyed'), random.integer(8));
  if (swarm.enables('keyless')) writers.fill(model.createTable('log', 'keyless'), random.integer(8));
  if (swarm.enables('excluded-table')) {
    const old = model.createTable('old', 'keyed');
    old.selection = 'excluded';
    writers.fill(old, random.integer(8));
  }
  model.otherTables = swarm.limit('other-tables', 0, 400, 4000);
  await source.run(async () => {
    source.start();
    for (let round = 0; round < ROUNDS; round++) {
      const choices = random.fork();
      const operation = swarm.pick(choices, operations);
      if (!swarm.runs(`round-${round}`)) continue;
      writers.remaining += choices.integer(swarm.limit('writes-per-round', 15, 3, 40));
      let steps = 1 + choices.integer(swarm.limit('steps-per-round', 15, 4, 40));
      source.onStep = () =>
        --steps === 0 && operation !== undefined ? apply(source, operation, choices) : undefined;
      const isApplied = (): boolean => steps <= 0;
      for (let waitMs = 5; !isApplied(); waitMs = Math.min(2 * waitMs, 2000)) await source.runFor(waitMs);
    }
    addTables(source);
    for (let pass = 0; pass < 2; pass++) {
      await source.runFor(QUIET_MS);
      await source.settle();
      if (pass === 0 && swarm.enables('constant-writes')) await writeConstantly(source);
    }
  });
  for (const table of model.tables)
    for (const { op, key, after, transaction } of readEvents(kafka, table))
      source.note(`commit ${transaction} has ${table.name} ${op} ${key} ${JSON.stringify(after)}`);
  checkTopics(model, kafka, { isCompacted, maySplit: swarm.choices.has('connect.atomic-changes') });
  source.boundaries.checkCurrent();
  assert.equal(await source.findProblem(), undefined);
}

function addTables({ model }: SimulatedSource): void {
  for (const table of model.tables) if (table.selection === 'excluded') table.selection = 'added';
}

async function writeConstantly(source: SimulatedSource): Promise<void> {
  const { writers, boundaries } = source;
  writers.maxPause = 0;
  writers.remaining = Infinity;
  for (let round = 0; round < 3; round++)
    for (let waitedMs = 0, { count } = boundaries; boundaries.count === count; waitedMs += 100) {
      await source.runFor(100);
      const isLate = boundaries.partialCommits > MAX_COMMITS_PER_BOUNDARY && waitedMs > MAX_PAUSE_MS;
      assert(!isLate, 'constant writes prevent a boundary');
    }
  writers.remaining = 0;
}

function apply(source: SimulatedSource, operation: Operation, random: SeededRandom): Fault | undefined {
  const { model, writers } = source;
  const tables = model.tables.filter(({ kind }) => kind !== 'outbox');
  const table = tables[random.integer(tables.length)]!;
  source.note(`${operation} ${table.name}`);
  switch (operation) {
    case 'crash':
    case 'error':
    case 'stop':
      return operation;
    case 'request-copy':
      source.config = { ...source.config, 'snapshot.request.id': String(random.integer(2 ** 32)) };
      return 'stop';
    case 'invalidate-slot':
      if (model.slot !== undefined) model.slot.isInvalidated = true;
      return 'crash';
    case 'create-table':
      writers.fill(model.createTable(`table${tables.length}`, 'keyed'), random.integer(8));
      break;
    case 'add-table':
      addTables(source);
      return 'stop';
    case 'create-outbox':
      // An outbox that is older than the source is copied like any table.
      if (tables.length === model.tables.length && model.sender !== undefined)
        writers.fill(model.createTable('outbox', 'outbox'), random.integer(4));
      break;
    case 'unpublish':
      table.isPublished = false;
      table.entry++;
      break;
    case 'truncate':
      writers.reload(
        tables.filter((each) => each === table || random.chance(0.3)),
        Array.from({ length: 1 + random.integer(2) }, () => random.integer(5)),
      );
      break;
    default:
      model.migrate(table, operation);
  }
  return undefined;
}
