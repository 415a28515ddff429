// The decisions that delete versions, subjects and contexts.
//
//   live --soft delete--> soft-deleted (readable by id) --permanent delete--> removed
//
// Invariants, which keep the state the same after compaction:
// - The records of a permanent delete start with the context's highest id, so the id is never reused.
// - A DELETE_SUBJECT record covers every version that the subject has, so it can replace an earlier one.
// - The tombstone of a DELETE_SUBJECT record follows the tombstones of all versions that it covered.

import type { LogRecord, Update } from '../log/schema-log.ts';
import type { SubjectVersion } from './model.ts';
import { deleteSubjectRecord, maxIdRecord, versionRecord } from './records.ts';
import { RegistryError, subjectNotFound, versionNotFound } from './registry-error.ts';
import { isLive, type RegistryState } from './registry-state.ts';
import { checkWritable } from './scope-changes.ts';
import { contextOf, DEFAULT_CONTEXT, qualify } from './subject-name.ts';

const MAX_LISTED_REFERRERS = 10;

/** The result is the deleted version. */
export function deleteVersion(
  state: RegistryState,
  subject: string,
  version: number | 'latest',
  permanent: boolean,
): Update<number> {
  const all = state.versions(subject);
  if (all.length === 0) throw subjectNotFound(subject);
  const latest = permanent ? all.at(-1) : all.findLast(isLive);
  const entry = version === 'latest' ? latest : state.version(subject, version);
  if (entry === undefined)
    throw all.some(isLive) || permanent ? versionNotFound(version) : subjectNotFound(subject);
  checkWritable(state, subject);
  if (entry.deleted && !permanent)
    throw new RegistryError(
      'VERSION_SOFT_DELETED',
      `Subject '${subject}' Version ${entry.version} was soft deleted. Set permanent=true to delete permanently.`,
    );
  if (!entry.deleted && permanent)
    throw new RegistryError(
      'VERSION_NOT_SOFT_DELETED',
      `Subject '${subject}' Version ${entry.version} was not deleted first before being permanently deleted. Delete it without permanent=true first.`,
    );
  checkUnreferenced(state, [entry], permanent);
  const records = permanent
    ? removeVersions(state, subject, [entry])
    : [versionRecord({ ...entry, deleted: true })];
  return { records, result: entry.version };
}

/** A permanent delete also deletes the subject's config and mode. The result is the deleted versions. */
export function deleteSubject(state: RegistryState, subject: string, permanent: boolean): Update<number[]> {
  const all = state.versions(subject);
  const live = all.filter(isLive);
  if (all.length === 0) throw subjectNotFound(subject);
  checkWritable(state, subject);
  if (live.length === 0 && !permanent)
    throw new RegistryError(
      'SUBJECT_SOFT_DELETED',
      `Subject '${subject}' was soft deleted. Set permanent=true to delete permanently.`,
    );
  if (live.length > 0 && permanent)
    throw new RegistryError(
      'SUBJECT_NOT_SOFT_DELETED',
      `Subject '${subject}' was not deleted first before being permanently deleted. Delete it without permanent=true first.`,
    );
  const deleted = permanent ? all : live;
  checkUnreferenced(state, deleted, permanent);
  // Versions that CLEAR_SUBJECT removed depend on the DELETE_SUBJECT record that is about to be replaced.
  const records = permanent
    ? [...removeVersions(state, subject, all), ...resetScope(state, subject)]
    : [...removeVersions(state, subject, []), deleteSubjectRecord(subject, all.at(-1)!.version)];
  return { records, result: deleted.map(({ version }) => version) };
}

/** Also deletes the context's config and mode. Its ids stay used. */
export function deleteContext(state: RegistryState, context: string): Update<void> {
  if (context === DEFAULT_CONTEXT)
    throw new RegistryError('OPERATION_NOT_PERMITTED', 'The default context cannot be deleted.');
  if (state.subjects().some((subject) => contextOf(subject) === context))
    throw new RegistryError(
      'CONTEXT_NOT_EMPTY',
      `The context '${context}' is not empty. Delete its subjects permanently first.`,
    );
  const scope = qualify('', context);
  checkWritable(state, scope);
  const tombstones = state.hasContextRecord(context)
    ? state.tombstones({ type: 'CONTEXT', subject: scope })
    : [];
  return { records: [...tombstones, ...resetScope(state, scope)], result: undefined };
}

/**
 * Marks ids as used after the topic has lost their schemas.
 *
 * @param maxIds the highest id of each context before the loss
 */
export function reserveIds(state: RegistryState, maxIds: ReadonlyMap<string, number>): Update<void> {
  const lost = [...maxIds].filter(([context, maxId]) => maxId > state.maxId(context));
  return {
    records: lost.map(([context, maxId]) => maxIdRecord(context, maxId, state.deletedUpTo(context))),
    result: undefined,
  };
}

function removeVersions(
  state: RegistryState,
  subject: string,
  entries: readonly SubjectVersion[],
): LogRecord[] {
  const versions = [...state.clearedVersions(subject), ...entries.map(({ version }) => version)];
  if (versions.length === 0) return [];
  const context = contextOf(subject);
  const removesSubject = entries.length === state.versions(subject).length;
  return [
    maxIdRecord(context, state.maxId(context)),
    ...versions.flatMap((version) => state.tombstones({ type: 'SCHEMA', subject, version })),
    ...(removesSubject ? state.tombstones({ type: 'DELETE_SUBJECT', subject }) : []),
  ];
}

function resetScope(state: RegistryState, subject: string): LogRecord[] {
  return [
    ...(state.config(subject) === undefined ? [] : state.tombstones({ type: 'CONFIG', subject })),
    ...(state.mode(subject) === undefined ? [] : state.tombstones({ type: 'MODE', subject })),
  ];
}

/** A soft-deleted schema is still served by id, so its references must survive a permanent delete. */
function checkUnreferenced(
  state: RegistryState,
  entries: readonly SubjectVersion[],
  permanent: boolean,
): void {
  const deleted = new Set(entries);
  for (const entry of entries) {
    const referrers = state
      .referrers(entry)
      .filter((other) => !deleted.has(other) && (permanent || isLive(other)));
    if (referrers.length === 0) continue;
    const ids = [...new Set(referrers.map(({ id }) => id))].slice(0, MAX_LISTED_REFERRERS).join(', ');
    throw new RegistryError(
      'REFERENCE_EXISTS',
      `One or more references exist to version ${entry.version} of subject '${entry.subject}'. Delete the schemas with these ids ${permanent ? 'permanently ' : ''}first: ${ids}.`,
    );
  }
}
