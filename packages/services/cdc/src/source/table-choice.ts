// Makes the user choose the tables of a source. It does no I/O.
//
// Without a list, the configs select every table, as in Debezium. A source that has always run that way
// continues, and so does any source with Debezium's class name. The stored position says whether a source has
// had a choice, so that an omitted list cannot publish the other tables later.
//
// Invariant: with the short name, a source never starts to capture all tables without an explicit choice.

import type { SourceOffset } from '@moldau/connect/toolkit';
import type { CaptureConfig } from './capture-config.ts';
import { SHORT_NAME } from './postgres-source-configs.ts';

const LISTS = [
  'table.include.list',
  'table.exclude.list',
  'schema.include.list',
  'schema.exclude.list',
] as const;

/**
 * Returns the problem if the source may not start without a choice of tables, and has none.
 *
 * @param position the stored position, or undefined for a new source
 */
export function findMissingChoice(
  config: CaptureConfig,
  position: SourceOffset | undefined,
): string | undefined {
  const connectorClass = (config.configs as Readonly<Record<string, unknown>>)['connector.class'];
  if (connectorClass !== SHORT_NAME || hasChoice(config)) return undefined;
  if (position !== undefined && position['moldau_chose_tables'] !== true) return undefined;
  const none =
    config.outbox === undefined ? '' : ` To publish only the outbox, set "table.exclude.list" to '.*'.`;
  return (
    `No tables are selected. Name them in "table.include.list".${none} To publish every table with all its ` +
    `columns, also future ones, set "schema.include.list" to '.*'.`
  );
}

/** Returns the fields to store with the position. */
export function choiceToOffset(config: CaptureConfig): SourceOffset {
  return hasChoice(config) ? { moldau_chose_tables: true } : {};
}

/** A publication is a choice only if the source may not add the other tables to it. */
function hasChoice({ configs, editsPublication }: CaptureConfig): boolean {
  return !editsPublication || LISTS.some((name) => configs[name] !== undefined);
}
