// Helpers for commands that act on several items, each of which can fail independently.

import type { Results } from '@moldau/client';
import type { CommandContext } from './client-command.ts';
import { explainError } from './command-failure.ts';
import { EXIT, type ExitCode } from './exit-code.ts';

/**
 * Returns EXIT.ok if nothing failed, EXIT.partial if some items failed, and the first error's exit code if
 * all items failed.
 */
export function batchExitCode(successCount: number, errors: readonly unknown[]): ExitCode {
  if (errors.length === 0) return EXIT.ok;
  return successCount > 0 ? EXIT.partial : explainError(errors[0]).exitCode;
}

/** Reports each failed item on stderr. Returns the successful items and the overall exit code. */
export function collectResults<Item, Value>(
  context: CommandContext,
  results: Results<Item, Value>,
  name: (item: Item) => string,
): { readonly done: readonly { item: Item; value: Value }[]; readonly exitCode: ExitCode } {
  const done: { item: Item; value: Value }[] = [];
  for (const result of results) {
    if (result.error === undefined) done.push({ item: result.item, value: result.value });
    else context.reportError(result.error, name(result.item));
  }
  return { done, exitCode: batchExitCode(done.length, results.errors) };
}
