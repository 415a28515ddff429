// `moldau cdc postgres://localhost/shop --tables orders`: runs the PostgreSQL source in this process.
//
//     check the database ──> copy the existing rows ──> follow the changes until Ctrl-C

import { randomUUID } from 'node:crypto';
import { userInfo } from 'node:os';
import type { LogFields } from '@moldau/client';
import { createLogger, formatLogEvent } from '@moldau/client/logger';
import { expandUnit } from '@moldau/primitives/config';
import { type Command, Option } from 'commander';
import type { ConnectorStatus, RawConfig, RunningConnectors } from '@moldau/connect';
import { parsePostgresUrl, type PostgresUrl, PostgresUrlError } from '@moldau/postgres';
import { escapeControlChars } from '@moldau/primitives';
import { waitForAbort } from '../command/abort.ts';
import {
  addYesOption,
  clientCommand,
  commandAction,
  type CommandContext,
} from '../command/client-command.ts';
import { CommandFailure, usageFailure } from '../command/command-failure.ts';
import { EXIT, type ExitCode } from '../command/exit-code.ts';
import { formatByteSize, formatCount } from '../output/format.ts';
import { formatProgressLine, StatusLine } from '../output/progress.ts';

const REDRAW_MS = 250;
const ALL_TABLES = '*.*';
/** The connector's messages name its configs. */
const COMMAND_TERMS: readonly (readonly [connector: string, command: string])[] = [
  ['"table.include.list"', '--tables'],
  [`set "schema.include.list" to '.*'`, `pass --tables '${ALL_TABLES}'`],
  ['"snapshot.request.tables"', '--copy'],
  ['"outbox.topics"', '--outbox'],
  ['"outbox.table"', '--outbox-table'],
  ['the user and "connection.password"', 'the user, as in postgres://USER@host/database, and PGPASSWORD'],
  ['"connection.url"', 'the URL'],
  ['set "snapshot.mode" to when_needed', 'pass --config snapshot.mode=when_needed'],
];

interface CdcOptions {
  readonly tables?: string;
  readonly name?: string;
  readonly outbox?: string;
  readonly outboxTable?: string;
  readonly copy?: string;
  readonly snapshot: boolean;
  readonly config?: readonly string[];
  readonly check?: boolean;
  readonly drop?: boolean;
}

export function addCdc(parent: Command): Command {
  return addYesOption(clientCommand(parent, 'cdc'))
    .argument(
      '<url>',
      'the database, as in postgres://user@localhost/shop (env for the password: PGPASSWORD)',
    )
    .description(
      'Copy PostgreSQL tables into the topics NAME.SCHEMA.TABLE, and follow their changes exactly once.',
    )
    .option(
      '-t, --tables <tables>',
      `the tables, as table or schema.table, separated by commas, or '${ALL_TABLES}' for all (optional with --outbox)`,
    )
    .option(
      '--name <name>',
      "the start of the topic names, which also identifies the source (default: the database's name)",
    )
    .option('--outbox <topics>', 'publish what applications send to these topics with sendToOutbox()')
    .option('--outbox-table <table>', 'read the outbox from this table, instead of creating one')
    .option('--copy <tables>', 'copy these tables again, deletes included, while their changes continue')
    .option('--no-snapshot', 'do not copy the existing rows')
    .option('-c, --config <name=value...>', 'further configs of the connector postgres-source')
    .option('--check', 'check the database, list the columns that would be published, and exit')
    .addOption(
      new Option('--drop', 'drop the replication slot, delete the offsets and exit').conflicts('check'),
    )
    .addHelpText(
      'after',
      '\nExamples:\n  moldau cdc postgres://localhost/shop --tables orders,customers\n  moldau cdc postgres://localhost/shop --drop',
    )
    .action(commandAction<CdcOptions>(runCdc));
}

/**
 * Returns the connector's config.
 *
 * @throws CommandFailure if an option is invalid
 */
export function toSourceConfig(url: string, options: CdcOptions, environment: NodeJS.ProcessEnv): RawConfig {
  const { database, searchPath = 'public' } = parseUrl(url);
  const schema = searchPath.split(',')[0]!.trim();
  // The default name identifies the slot, and has always had the URL's spelling of the database.
  const spelling = database && (url.includes(database) ? database : encodeURIComponent(database));
  const prefix = options.name ?? spelling?.replaceAll(/[^\w.-]/g, '_');
  if (prefix === undefined)
    throw usageFailure('The URL names no database.', 'Pass a URL such as postgres://localhost/shop.');
  const qualify = (table: string): string => (table.includes('.') ? table : `${schema}.${table}`);
  const toPatterns = (names: string | undefined, complete = qualify): string[] | undefined =>
    names?.split(',').map((name) =>
      complete(name.trim())
        .replaceAll(/[.+?^${}()|[\]\\]/g, '\\$&')
        .replaceAll('*', '.*'),
    );
  const further = (options.config ?? []).map((pair) => {
    const [, name, value] = /^([^=]+)=(.*)$/s.exec(pair) ?? [];
    if (name === undefined) throw usageFailure('Each value of --config must have the form name=value.');
    const expansion = expandUnit(name, value!);
    if (!expansion.ok) throw usageFailure(`${name} must be ${expansion.expected}.`);
    return [name, expansion.value] as const;
  });
  const config = {
    'connector.class': 'postgres-source',
    'connection.url': url,
    'database.user': environment.PGUSER || findLoginName(),
    'connection.password': environment.PGPASSWORD || undefined,
    'topic.prefix': prefix,
    // Unlike a list of tables, this skips a table that has no key or an untrusted owner.
    ...(options.tables === ALL_TABLES
      ? { 'schema.include.list': '.*' }
      : { 'table.include.list': toPatterns(options.tables) }),
    'table.exclude.list': options.tables === undefined && options.outbox !== undefined ? '.*' : undefined,
    'outbox.topics': toPatterns(options.outbox, (topic) => topic),
    'outbox.table': options.outboxTable && qualify(options.outboxTable),
    'snapshot.mode': options.snapshot ? undefined : 'no_data',
    'snapshot.request.tables': toPatterns(options.copy),
    'snapshot.request.id': options.copy && randomUUID(),
    ...Object.fromEntries(further),
  };
  return Object.fromEntries(Object.entries(config).filter(([, value]) => value !== undefined));
}

/** Returns undefined if the user ID has no entry in /etc/passwd, which is common in containers. */
function findLoginName(): string | undefined {
  try {
    return userInfo().username;
  } catch {
    return undefined;
  }
}

export function parseUrl(url: string): PostgresUrl {
  try {
    return parsePostgresUrl(url);
  } catch (error) {
    throw error instanceof PostgresUrlError ? usageFailure(`The URL is invalid. ${error.message}`) : error;
  }
}

async function runCdc(context: CommandContext, options: CdcOptions, url: string): Promise<ExitCode> {
  const config = toSourceConfig(url, options, process.env);
  const prefix = String(config['topic.prefix']);
  const connect = await import('@moldau/connect');
  const { cdcConnectors } = await import('@moldau/cdc');
  const line = new StatusLine(context.terminal.errorInteractive);
  let hasSlot = true;
  const logger = createLogger((_, fields, message) => {
    line.clear();
    hasSlot &&= fields.event !== 'postgres.slot_missing';
    if (fields.event !== 'connector.failed')
      context.note(describeEvent(fields) ?? formatLogEvent({ ...fields, connector: undefined }, message));
  });
  const run = { connectors: { [`cdc-${prefix}`]: config }, plugins: cdcConnectors, logger };
  const fail = (exitCode: ExitCode, problems: readonly string[]): ExitCode => {
    for (const problem of problems)
      context.reportError(new CommandFailure(exitCode, toCommandTerms(problem)));
    return exitCode;
  };
  try {
    if (options.drop === true) {
      await context.confirm(
        `The replication slot of ${prefix} will be dropped. Its unpublished changes and outbox events are lost. A later start copies the tables again.`,
      );
      await connect.releaseSources({ ...run, kafka: await context.kafka() });
      context.note(
        `${hasSlot ? 'Dropped the replication slot, and deleted' : 'Deleted'} the offsets of ${prefix}. The topics remain.`,
      );
      return EXIT.ok;
    }
    const problems = await connect.verifySources(run);
    if (problems.length > 0) return fail(EXIT.failed, problems);
    context.note('The database is ready.');
    if (options.check === true) return EXIT.ok;
    if (options.outbox !== undefined) context.note(`Publishing the outbox to ${options.outbox}.`);
    await (await context.admin()).cluster.describe(context.call);
    await using running = await connect.startConnectors({ ...run, kafka: await context.kafka() });
    const { state, reason = '' } = await watch(running, line, context.signal);
    if (state === 'failed') return fail(EXIT.failed, reason.split('\n'));
  } catch (error) {
    if (error instanceof connect.ConfigError) return fail(EXIT.usage, error.errors);
    if (error instanceof connect.ConnectorFailure || error instanceof connect.RetriableError)
      return fail(EXIT.failed, [error.message]);
    throw error;
  }
  context.note(
    'Stopped. PostgreSQL keeps its WAL for the next start. If there will be none, run this command with --drop.',
  );
  return EXIT.ok;
}

/** Shows the progress until the source fails or the user stops it, and returns its last status. */
async function watch(
  running: RunningConnectors,
  line: StatusLine,
  signal: AbortSignal,
): Promise<ConnectorStatus> {
  let copy: { readonly subject: string; readonly done: number; readonly startedAt: number } | undefined;
  const timer = setInterval(() => {
    const { progress, records, retainedBytes = 0, reason } = running.status.connectors[0]!;
    if (progress?.subject !== copy?.subject) copy = progress && { ...progress, startedAt: performance.now() };
    const text =
      progress === undefined || reason !== undefined
        ? `${formatCount(records)} records, ${formatByteSize(retainedBytes)} of WAL retained${reason === undefined ? '' : `. ${reason}`}`
        : formatProgressLine({
            ...progress,
            label: progress.subject,
            // A copy can be resumed, so the rate counts only the rows since this line appeared.
            elapsed:
              progress.done === copy!.done
                ? 0
                : ((performance.now() - copy!.startedAt) * progress.done) / (progress.done - copy!.done),
          });
    line.show(() => escapeControlChars(text).slice(0, (process.stderr.columns || 80) - 1));
  }, REDRAW_MS);
  await Promise.race([running.stopped.catch(() => {}), waitForAbort(signal)]);
  clearInterval(timer);
  line.clear();
  return running.status.connectors[0]!;
}

export function toCommandTerms(message: string): string {
  return COMMAND_TERMS.reduce((text, [connector, command]) => text.replaceAll(connector, command), message);
}

function describeEvent(logged: LogFields): string | undefined {
  const { event } = logged;
  const fields = logged as Readonly<Record<string, string | number | undefined>>;
  const texts: Readonly<Record<string, string>> = {
    'source.planned': `Will publish ${fields.subject}`,
    'postgres.creating_slot': `Creating the replication slot ${fields.slot}. It waits for the open transactions.`,
    'postgres.table_copied': `Copied ${formatCount(Number(fields.rows))} ${fields.rows === 1 ? 'row' : 'rows'} of ${fields.table}.`,
    'postgres.table_captured': `Capturing ${fields.table} into the topic ${fields.topic}.`,
    'postgres.streaming':
      'Following the changes. Read a topic with "moldau consume TOPIC". Press Ctrl-C to stop.',
    'postgres.check_failed': `Warning: ${toCommandTerms(String(fields.reason))}`,
    'postgres.repair_incomplete': `Warning: ${toCommandTerms(String(fields.reason))}`,
    'postgres.table_released': `Warning: ${fields.table} is no longer captured.`,
    'postgres.slot_missing': `The slot ${fields.slot} does not exist. ${fields.reason}`,
  };
  return texts[event] && escapeControlChars(texts[event]);
}
