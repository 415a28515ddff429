// The `postgres-source` connector: captures the changes of PostgreSQL tables exactly once, with the configs
// and the events of Debezium's connector. docs/internals/postgres-source.md explains how it works.

import { KafkaError } from '@moldau/client';
import {
  asSentence,
  classifyRecordError,
  type ConnectorContext,
  ConnectorFailure,
  defineSource,
  errorMessage,
  type RawConfig,
  type ReleasedSource,
  type SourceContext,
  type SourceDefinition,
  SourceSessions,
} from '@moldau/connect/toolkit';
import { sleep } from '@moldau/primitives';
import { urlWarnings } from '../database/connection-url.ts';
import { CaptureConfig, findConfigErrors } from './capture-config.ts';
import { CaptureSession, type CaptureStatus } from './capture-session.ts';
import { ColumnFilter } from './column-filter.ts';
import { OutboxSchemas } from './outbox/outbox-schemas.ts';
import {
  CONFIG_DEF,
  CONFIGS_THAT_MUST_BE_OFF,
  DEBEZIUM_DEFAULTS,
  defineMasks,
  FORMER_NAMES,
  IGNORED_CONFIGS,
  SHORT_NAME,
  SHORT_NAME_DEFAULTS,
  UNSUPPORTED_CONFIGS,
} from './postgres-source-configs.ts';
import { checkColumnFilter, findStartProblems, inspectDatabase } from './preflight.ts';
import { SetAsideTables } from './repair/set-aside-tables.ts';
import { type Connection, isEncodingError, Server } from './server/connection.ts';
import type { Database } from './server/database.ts';
import { dropPublication, ownsPublication } from './server/publication.ts';
import { publishedColumns } from './server/published-columns.ts';
import { dropIdleSlot, listSlots, readServerState, readSlot } from './server/server-state.ts';
import { removeClaims } from './server/slot-claims.ts';
import { createCatalog, createSqlDatabase } from './server/sql-database.ts';
import { SlotOwner } from './slot-owner.ts';
import { parseOffset } from './stream-position.ts';
import { findMissingChoice } from './table-choice.ts';

/** How long the slot may stay in use after its source has been asked to stop. */
const RELEASE_TIMEOUT_MS = 40_000;
const CALL_TIMEOUT_MS = 55_000;

const REMEDIES = {
  'too-large':
    'For this source, raise the topic\'s max.message.bytes up to 64 MiB, or add the large column to "column.exclude.list".',
  invalid:
    'A compacted topic rejects events without a key. Give the table a primary key, or set the topic to cleanup.policy=delete and retention.ms=-1.',
};

type Context = ConnectorContext<typeof CONFIG_DEF>;

export const postgresSource = defineSource({
  name: SHORT_NAME,
  doc: "captures the changes of PostgreSQL tables exactly once, in Debezium's format",
  aliases: ['io.debezium.connector.postgresql.PostgresConnector'],
  configDef: CONFIG_DEF,
  ignoredConfigs: IGNORED_CONFIGS,
  unsupported: UNSUPPORTED_CONFIGS,
  mustBeOff: CONFIGS_THAT_MUST_BE_OFF,
  translate,
  defineConfigs: defineMasks,
  defaults(raw) {
    if (raw['connector.class'] === SHORT_NAME) return SHORT_NAME_DEFAULTS;
    const filtersMessages = Object.keys(raw).some((name) => name.startsWith('message.prefix.'));
    return {
      ...DEBEZIUM_DEFAULTS,
      ...(!filtersMessages && { 'message.prefix.include.list': '[^]*' }),
    };
  },
  check: findConfigErrors,
  warnings: ({ 'connection.url': url, 'plugin.name': plugin }) => [
    ...(url === undefined ? [] : urlWarnings(url)),
    ...(plugin === 'pgoutput' ? [] : ['"plugin.name" has no effect: the source always uses pgoutput.']),
  ],
  verify,
  resources: {
    describe: (configs) => `the replication slot ${new CaptureConfig(configs).slot}`,
    release: (context, source) =>
      withConnection(context, (connection, config) => dropSlot(connection, config, context, source)),
  },
  open: (context) => openCapture(context, (config) => createSqlDatabase(config, context)),
});

/** Runs sessions until the source stops. Each has its own connections to the database. */
export function openCapture(
  context: SourceContext<typeof CONFIG_DEF>,
  connect: (config: CaptureConfig) => Database,
): ReturnType<SourceDefinition['open']> {
  const config = new CaptureConfig(context.config);
  const status: CaptureStatus = {
    progress: undefined,
    retainedBytes: undefined,
    findProblem: () => undefined,
    findWarnings: () => [],
    findTables: () => [],
    setAside: new SetAsideTables(context),
    outboxSchemas: new OutboxSchemas(config.configs['outbox.schema.registry.url'], context.clock),
    isFirstSession: true,
    tables: new Set(),
    warnings: new Set(),
  };
  const sessions = new SourceSessions(context, (onProgress) => {
    const session = new CaptureSession(context, config, connect(config), status, onProgress);
    return session
      .run()
      .catch((error: unknown) => addRemedy(error, config))
      .catch((error: unknown) => session.setAside(error));
  });
  return Promise.resolve({
    ended: sessions.ended,
    get isStarting() {
      return status.isFirstSession;
    },
    get lastError() {
      return sessions.lastError ?? status.setAside.problem ?? status.findProblem();
    },
    get warning() {
      return (
        status
          .findWarnings()
          .concat(status.missingLimit ?? [])
          .join(' ') || undefined
      );
    },
    get progress() {
      return status.progress;
    },
    slot: config.slot,
    get tables() {
      return status.findTables();
    },
    get retainedBytes() {
      return status.retainedBytes;
    },
    close: () => sessions.ended.catch(() => {}),
  });
}

/** The remedies of the client and of the driver are not the source's. */
function addRemedy(error: unknown, { slot }: CaptureConfig): never {
  if (error instanceof KafkaError && error.code === 'TOPIC_AUTHORIZATION_FAILED')
    throw new ConnectorFailure(error.message, { cause: error });
  if (isEncodingError(error))
    throw new ConnectorFailure(
      `${asSentence(errorMessage(error))} The slot cannot pass that value. Run ` +
        `SELECT pg_drop_replication_slot('${slot}'); and set "snapshot.mode" to when_needed once. The source then ` +
        'repairs its topics, and names the table that has the value. Outbox events in the slot are lost.',
      { cause: error },
    );
  const remedy = error instanceof KafkaError ? classifyRecordError(error) : undefined;
  if (remedy === undefined) throw error;
  throw new ConnectorFailure(`${asSentence(errorMessage(error))} ${REMEDIES[remedy]}`, { cause: error });
}

/** Renames the former names. One that contradicts its current name remains, and is reported as ignored. */
function translate(raw: RawConfig, errors: string[]): RawConfig {
  const entries = Object.entries(raw).map(([name, value]) => {
    const current = Object.hasOwn(FORMER_NAMES, name) ? FORMER_NAMES[name]! : name;
    if (current === name || raw[current] === undefined || raw[current] === value)
      return [current, value] as const;
    // Ignoring a column filter could publish a secret.
    if (name.startsWith('column.'))
      errors.push(`"${name}" is the former name of "${current}", which has another value. Remove it.`);
    return [name, value] as const;
  });
  return Object.fromEntries(entries);
}

function verify(context: Context, addToPlan: (line: string) => void): Promise<readonly string[]> {
  return withConnection(context, async (connection, config) => {
    const catalog = createCatalog(connection, config);
    const found = await inspectDatabase(catalog, config);
    const { publication } = found;
    // Only a session can read the offsets, so it repeats these checks.
    const isNew = found.slot === undefined && !(await ownsPublication(connection, config));
    const filter = new ColumnFilter(config.columnRules);
    const problems = [
      ...found.problems,
      ...(isNew ? findStartProblems(found, config, undefined) : publication.problems),
      ...publication.unmatched.map(({ message }) => message),
      ...(await checkColumnFilter(catalog, config, filter)),
    ];
    if (!isNew || findMissingChoice(config, undefined) === undefined) {
      const lines = await publishedColumns(connection, config, filter, publication);
      // A wildcard skips the tables that cannot be captured, which can be all of them.
      if (lines.length === 0 && config.outbox === undefined) problems.push(...publication.tableWarnings);
      else
        lines.push(
          ...publication.tableWarnings.map((reason) => `nothing or only a part of a table: ${reason}`),
        );
      for (const line of lines) addToPlan(line);
    }
    return [...new Set(problems)];
  });
}

async function withConnection<T>(
  { config: configs, allowedPaths, clock }: Context,
  work: (connection: Connection, config: CaptureConfig) => Promise<T>,
): Promise<T> {
  const config = new CaptureConfig(configs);
  using server = new Server(config, allowedPaths);
  // A silent server would otherwise keep the connection after the caller has stopped waiting.
  const timer = clock.setTimer(CALL_TIMEOUT_MS, () => server[Symbol.dispose]());
  try {
    return await work(await server.connect(), config);
  } finally {
    timer.cancel();
  }
}

export async function dropSlot(
  connection: Connection,
  config: CaptureConfig,
  { clock, logger }: Pick<Context, 'clock' | 'logger'>,
  { hasOffsets, ownerEpoch, readOffset }: ReleasedSource,
): Promise<void> {
  const owner = new SlotOwner(config, ownerEpoch);
  const catalog = createCatalog(connection, config);
  await owner.checkClaim(catalog);
  const { database } = await readServerState(connection);
  if ((await readSlot(connection, config.slot)) === undefined) {
    const others = await listSlots(connection);
    const reason = `The database has ${others.length === 0 ? 'no slot' : `the slots ${others.join(', ')}`}.`;
    logger.info({ event: 'postgres.slot_missing', slot: config.slot, reason }, 'there is no slot to drop');
  }
  const deadline = clock.monotonic() + RELEASE_TIMEOUT_MS;
  for (let slot; (slot = await readSlot(connection, config.slot)) !== undefined;) {
    if (slot.database !== database || slot.plugin !== 'pgoutput')
      throw new ConnectorFailure(
        `The slot ${config.slot} is not a pgoutput slot of this database, so it was kept.`,
      );
    if (!hasOffsets && !(await ownsPublication(connection, config)))
      throw new ConnectorFailure(
        `This source has not used the slot ${config.slot}, so it was kept. If no other client needs it, run: SELECT pg_drop_replication_slot('${config.slot}');`,
      );
    if (slot.activePid === null) {
      const offset = await readOffset({ server: config.topicPrefix });
      owner.checkPosition(slot, offset && parseOffset(offset));
      await owner.checkClaim(catalog);
      await dropIdleSlot(connection, config.slot);
    } else if (clock.monotonic() < deadline) await sleep(clock, 200);
    else
      throw new ConnectorFailure(
        `The slot ${config.slot} is in use by the PostgreSQL process ${slot.activePid}. Stop its client first.`,
      );
  }
  await dropPublication(connection, config);
  await removeClaims(connection, config.slot);
}
