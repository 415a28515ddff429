// Gives the failure of a query the exit code and the hint that other commands would give it.

import { escapeControlChars } from '@moldau/primitives';
import { QueryError } from '@moldau/sql';
import { CommandFailure, explainError } from '../command/command-failure.ts';
import { EXIT, type ExitCode } from '../command/exit-code.ts';

const EXPLANATIONS: Partial<Record<QueryError['code'], readonly [ExitCode, hint?: string]>> = {
  TABLE_NOT_FOUND: [EXIT.notFound],
  TIME_LIMIT: [EXIT.failed, '--max-time sets the limit.'],
  MEMORY_LIMIT: [EXIT.failed, '--max-memory sets the limit.'],
};

/** DuckDB ends a message with a line of the query and a caret below it, which must stay aligned. */
const EXCERPT = /\n(LINE \d+:.*\n *\^+)\s*$/;

export function explainQueryError(error: unknown): { failure: unknown; excerpt?: string | undefined } {
  if (!(error instanceof QueryError)) return { failure: error };
  const cause = explainError(error.cause);
  if (cause.exitCode === EXIT.unreachable) return { failure: error.cause };
  const [exitCode, hint] = EXPLANATIONS[error.code] ?? [EXIT.failed, cause.hint];
  const [message, excerpt] = error.message.split(EXCERPT);
  return {
    failure: Object.assign(new CommandFailure(exitCode, message!, hint), { cause: error }),
    excerpt: excerpt?.replaceAll('\t', ' ').replaceAll(/[^\n]+/g, escapeControlChars),
  };
}
