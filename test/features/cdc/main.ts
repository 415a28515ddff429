// Tests the PostgreSQL source against real servers and against Debezium. See README.md.
import { overrideLimits } from '@moldau/primitives';
import { startBroker } from '@moldau/testing';
import { flag } from '../../harness/flags.ts';
import { PostgresServer } from '../../harness/postgres-server.ts';
import { Suite } from '../../harness/suite.ts';
import { type CaseTable, Fixture, type RunOptions } from './fixture.ts';

interface Part {
  readonly CASES: CaseTable;
  /** Further versions and variants of the cases, which the short form omits. */
  readonly MORE_CASES?: CaseTable;
}

const PARTS: Readonly<Record<string, () => Promise<Part>>> = {
  stream: () => import('./stream-cases.ts'),
  snapshots: () => import('./snapshot-cases.ts'),
  ddl: () => import('./ddl-cases.ts'),
  configs: () => import('./config-cases.ts'),
  migrations: () => import('./migrations/migration-cases.ts'),
  topics: () => import('./topic-cases.ts'),
  safety: () => import('./safety-cases.ts'),
  isolation: () => import('./isolation-cases.ts'),
  repair: () => import('./repair-cases.ts'),
  recovery: () => import('./recovery-cases.ts'),
  replicas: () => import('./replica-cases.ts'),
  rounds: () => import('./rounds/round-cases.ts'),
  search: async () => ({ CASES: (await import('./replica-cases.ts')).SEARCH_CASES }),
  security: () => import('./security-cases.ts'),
  cluster: () => import('./cluster-cases.ts'),
  outbox: () => import('./outbox-cases.ts'),
  schemas: () => import('./schema-cases.ts'),
  commands: () => import('./command-cases.ts'),
  verify: () => import('./verify/verify-cases.ts'),
  sql: () => import('./verify/sql-cases.ts'),
  docs: () => import('./docs-cases.ts'),
  fidelity: () => import('./fidelity-cases.ts'),
  servers: () => import('./server-cases.ts'),
  urls: () => import('./url-cases.ts'),
  poolers: () => import('./poolers/pooler-cases.ts'),
  debezium: () => import('./debezium/debezium-cases.ts'),
  faults: () => import('./fault-cases.ts'),
};

/** With these, the sources in this process need fewer rows for several chunks and Kafka transactions. */
const SHORT_LIMITS: Readonly<Record<string, number>> = {
  'connect.snapshot-chunk-rows': 250,
  'connect.atomic-changes': 8000,
};

const loadRecorder = async (): Promise<Part> => ({
  CASES: (await import('./debezium/recorded-events.ts')).RECORDING_CASES,
});

const suite = new Suite('cdc', {
  only: flag.choices('the parts', Object.keys(PARTS)),
  except: flag.choices('the parts to omit', Object.keys(PARTS), []),
  case: flag.text('runs only the cases whose names contain this text'),
  postgres: flag.integer('the major version of the shared server', 18, 14),
  short: flag.boolean('runs fewer rows, migrations, faults and versions'),
  // Most cases wait for a timer of the source.
  concurrency: flag.integer('the cases that run at once', 6),
  seed: flag.seed(),
  record: flag.boolean("writes Debezium's events to debezium/recordings/, and runs nothing else"),
});

await suite.run(async () => {
  const { only, except, short, seed, record } = suite.flags;
  if (short) suite.cleanup.use(overrideLimits(({ name, usual }) => SHORT_LIMITS[name] ?? usual));
  // Autovacuum would keep visiting the databases of all finished cases.
  const postgres = suite.cleanup.use(
    await PostgresServer.start(suite.flags.postgres, ['autovacuum = off', 'full_page_writes = off']),
  );
  const options: RunOptions = { short, seed, scratch: () => suite.scratchDirectory({ keepOnFailure: true }) };
  const parts = only.filter((part) => !except.includes(part));
  const tables = record
    ? [{ part: 'debezium', ...(await loadRecorder()) }]
    : await Promise.all(parts.map(async (part) => ({ part, ...(await PARTS[part]!()) })));
  const cases = tables
    .flatMap(({ part, CASES, MORE_CASES }) =>
      Object.entries({ ...CASES, ...(short ? {} : MORE_CASES) }).map(([name, run]) => ({ part, name, run })),
    )
    .filter(({ name }) => name.includes(suite.flags.case ?? ''))
    .values();
  const work = async (): Promise<void> => {
    for (const { part, name, run } of cases)
      await suite.test(
        `${part}: ${name}`,
        async () => {
          // A shared broker would keep all records in memory, and each source would read all cases' offsets.
          await using broker = await startBroker();
          await using fixture = await Fixture.open({ broker, postgres }, options);
          return await run(fixture);
        },
        { only: part, case: name },
      );
  };
  await Promise.all(Array.from({ length: suite.flags.concurrency }, work));
});
