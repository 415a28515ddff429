// Collects the schema violations of one batch, grouped by part and reason.
//
// Invariant: memory is bounded, even if a batch has millions of invalid records.

import type { RecordPart, SchemaViolation } from '@moldau/protocol/records/schema-validator';
import type { SchemaId } from '@moldau/schemas/client/wire-format';

/** How many records of each part and reason are reported individually. The others are only counted. */
export const MAX_LISTED_RECORDS = 1000;
const MAX_MESSAGE_LENGTH = 500;

/** Why a key or value is invalid. */
export interface Problem extends Pick<SchemaViolation, 'level' | 'reason' | 'schemaId'> {
  /** A sentence for the producer. */
  readonly message: string;
}

interface Group extends SchemaViolation {
  count: number;
  readonly records: SchemaViolation['records'][number][];
}

export class Violations {
  readonly list: Group[] = [];

  add(part: RecordPart, index: number, problem: Problem): void {
    const group = this.#groupFor(part, problem);
    group.count += 1;
    if (group.records.length < MAX_LISTED_RECORDS)
      group.records.push({ index, message: problem.message.slice(0, MAX_MESSAGE_LENGTH).toWellFormed() });
  }

  /** Adds the violations of another part of the batch, or of another level. */
  merge(violations: readonly SchemaViolation[]): void {
    for (const violation of violations) {
      const group = this.#groupFor(violation.part, violation);
      group.count += violation.count;
      group.records.push(...violation.records.slice(0, MAX_LISTED_RECORDS - group.records.length));
    }
  }

  #groupFor(part: RecordPart, { level, reason, schemaId }: Omit<Problem, 'message'>): Group {
    for (const group of this.list) if (group.part === part && group.reason === reason) return group;
    const group: Group = { part, level, reason, schemaId, count: 0, records: [] };
    this.list.push(group);
    return group;
  }
}

/** Returns "schema id 7" or "schema GUID …". */
export function describeId(schemaId: SchemaId): string {
  return `schema ${typeof schemaId === 'number' ? 'id' : 'GUID'} ${schemaId}`;
}
