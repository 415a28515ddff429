// `moldau sql`: runs one query over topics, or opens a prompt. The SQL package is loaded only to run a query.

import { readFile } from 'node:fs/promises';
import { extname } from 'node:path';
import { addAbortSignal } from 'node:stream';
import { text } from 'node:stream/consumers';
import { type Command, InvalidArgumentError, Option } from 'commander';
import { clientCommand, commandAction, type CommandContext } from '../command/client-command.ts';
import { usageFailure } from '../command/command-failure.ts';
import type { ExitCode } from '../command/exit-code.ts';
import { integerInRange, parseDuration, parseSize } from '../command/option-values.ts';
import { addRegistryOptions } from '../command/registry-options.ts';
import type { OutputFormat } from '../output/output.ts';
import type { SessionOptions } from './query-session.ts';

const FORMATS_BY_EXTENSION: Readonly<Record<string, OutputFormat>> = {
  '.csv': 'csv',
  '.json': 'json',
  '.jsonl': 'json',
  '.parquet': 'parquet',
};
/** Keeps `select * from clicks` from flooding the terminal. */
const PROMPT_MAX_ROWS = 1000;

interface SqlOptions extends Omit<SessionOptions, 'format'> {
  readonly file?: string;
}

export function addSql(parent: Command): void {
  const format = new Option(
    '-o, --output <format>',
    'output format; by default a table, or the extension of --out',
  ).choices(['table', 'json', 'csv', 'parquet']);
  addRegistryOptions(clientCommand(parent, 'sql [query]', format))
    .description(
      "Query topics with SQL, in DuckDB's dialect. Without a query, it reads one from standard input, or " +
        'opens a prompt on a terminal. The exit code is 4 if the result is not exact.',
    )
    .option('-f, --file <file>', 'read the query from this file; - for standard input')
    .option('--out <file>', 'write the result to this file, which appears only when it is complete')
    .option('--time-zone <name>', "such as UTC or Asia/Seoul (default: this machine's)", parseTimeZone)
    .option(
      '--max-rows <n>',
      `omit further rows (default: no limit, or ${PROMPT_MAX_ROWS} at the prompt)`,
      integerInRange(1),
    )
    .option('--max-time <duration>', 'stop a query after this time (default: no limit)', parseDuration)
    .option('--max-memory <size>', "stop a query that uses more (default: half of this machine's)", parseSize)
    .action(commandAction<SqlOptions>(runSql));
}

async function runSql(context: CommandContext, options: SqlOptions, query?: string): Promise<ExitCode> {
  if (query !== undefined && options.file !== undefined)
    throw usageFailure('A query and --file cannot be used together.');
  const format = chooseFormat(options);
  const { QuerySession } = await import('./query-session.ts');
  if (query !== undefined || options.file !== undefined || !context.terminal.canPrompt) {
    const sql = query ?? (await readQuery(options.file ?? '-', context.signal));
    if (sql.trim() === '') throw usageFailure('The query is empty.', 'Try: moldau sql "show tables"');
    const session = await QuerySession.open(context, { ...options, format });
    return session.print(sql, context.signal);
  }
  if (options.out !== undefined) throw usageFailure('--out needs a query.');
  const { runPrompt } = await import('./prompt.ts');
  return runPrompt(
    context,
    await QuerySession.open(context, { maxRows: PROMPT_MAX_ROWS, ...options, format }),
  );
}

function chooseFormat({ output, out, maxRows }: SqlOptions): OutputFormat {
  const format = output ?? (out === undefined ? 'table' : FORMATS_BY_EXTENSION[extname(out).toLowerCase()]);
  if (format === undefined)
    throw usageFailure(`The extension of ${out} names no format.`, 'Pass -o csv, -o json or -o parquet.');
  if (format === 'parquet' && out === undefined)
    throw usageFailure('Parquet needs a file.', 'Pass --out result.parquet.');
  if (format === 'parquet' && maxRows !== undefined)
    throw usageFailure('--max-rows cannot be used with Parquet.', 'Add LIMIT to the query.');
  return format;
}

async function readQuery(file: string, signal: AbortSignal): Promise<string> {
  if (file === '-') return text(addAbortSignal(signal, process.stdin));
  try {
    // The decoder removes a byte order mark.
    return new TextDecoder().decode(await readFile(file));
  } catch (error) {
    throw usageFailure(`Cannot read the query: ${(error as Error).message}`);
  }
}

function parseTimeZone(timeZone: string): string {
  try {
    return new Intl.DateTimeFormat('en', { timeZone }).resolvedOptions().timeZone;
  } catch {
    throw new InvalidArgumentError('Expected a time zone such as UTC or Asia/Seoul.');
  }
}
