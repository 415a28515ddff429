// Says how a replica can differ from a state of its source. It does no I/O.

import type { TableDifference } from '../../api/round-api.ts';

const MAX_LISTED_TOPICS = 10;

export function describeSince(sinceMs: number): string {
  return `The replica has differed from its source since ${toTimeText(sinceMs)}.`;
}

export function describeDifferences(differences: readonly TableDifference[]): string | undefined {
  if (differences.length === 0) return undefined;
  const since = describeSince(Math.min(...differences.map(({ sinceMs }) => sinceMs)));
  return `${since} The source's status says why it lacks changes of ${listTopics(differences.map(({ topic }) => topic))}.`;
}

/** @param denial why the sink may not read the offsets of the sources */
export function describeForeign(topics: readonly string[], denial: string | undefined): string | undefined {
  if (topics.length === 0) return undefined;
  const cause =
    denial === undefined
      ? "Only Moldau's PostgreSQL source marks them, and the sink must use the same offsets topic."
      : `The sink cannot read them from the offsets topic: ${denial}`;
  return `A reader can see part of a transaction, because the records of ${listTopics(topics)} have no transaction boundaries. ${cause}`;
}

/** @param cause a sentence */
export function describeWait(sinceMs: number, cause: string): string {
  return `The changes since ${toTimeText(sinceMs)} appear together, once they are complete. ${cause}`;
}

function listTopics(topics: readonly string[]): string {
  const names = [...new Set(topics)].sort();
  const more = names.length > MAX_LISTED_TOPICS ? ` and ${names.length - MAX_LISTED_TOPICS} more` : '';
  return `${names.slice(0, MAX_LISTED_TOPICS).join(', ')}${more}`;
}

/** The time comes from a record or an offset, so it can be any number. */
function toTimeText(timeMs: number): string {
  return new Date(timeMs).toJSON()?.replace(/\.\d+Z$/, 'Z') ?? 'an unknown time';
}
