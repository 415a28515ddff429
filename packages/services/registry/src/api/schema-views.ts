// Builds the JSON representations of stored schemas, and filters lists of subjects.

import type { StoredSchema, SubjectVersion } from '../state/model.ts';
import type { SchemaRequest } from '../state/registration.ts';
import { contextOf, DEFAULT_CONTEXT, qualify, splitSubject } from '../state/subject-name.ts';
import type { Call } from './route.ts';

/** A subject prefix that selects all contexts. */
export const ALL_CONTEXTS = ':*:';
const MAX_RECEIPTS = 16;

/** Returns the schema's text in the format that the request asks for. */
export async function formatText(
  { registry, query, owner }: Call,
  { schema }: SubjectVersion,
): Promise<string> {
  const format = query.format();
  return format === undefined ? schema.text : registry.format(schema, format, owner);
}

export function schemaView({ query }: Call, { schema }: SubjectVersion, text: string): object {
  const references = query.qualifiesReferences()
    ? schema.references.map((reference) => ({
        ...reference,
        subject: qualify(reference.subject, schema.context),
      }))
    : schema.references;
  return {
    guid: schema.guid,
    schemaType: schema.type,
    references: references.length === 0 ? undefined : references,
    metadata: schema.metadata,
    ruleSet: schema.ruleSet,
    schema: text,
  };
}

export function versionView(call: Call, entry: SubjectVersion, text = entry.schema.text): object {
  const { subject, version, id, ts, deleted } = entry;
  return { subject, version, id, ...schemaView(call, entry, text), ts, deleted: deleted || undefined };
}

/** Returns the receipts with which the caller can restore the id, by sending `request` or else `schema`. */
export function receiptsView(
  { registry, getsReceipts }: Call,
  versions: readonly SubjectVersion[],
  schema: StoredSchema,
  request?: SchemaRequest,
): { readonly receipts?: readonly string[] } {
  const own = versions
    .values()
    .filter(({ subject }) => getsReceipts(subject))
    .take(MAX_RECEIPTS)
    .toArray();
  const receipts = own.length === 0 ? undefined : registry.receiptsFor(schema, request);
  return receipts === undefined
    ? {}
    : { receipts: own.map(({ subject, id }) => receipts.issue(subject, id)) };
}

/** Returns the sorted subjects that match `subjectPrefix` and that the caller may see. */
export function listSubjects({ registry, query, context, allows }: Call, defaultPrefix: string): string[] {
  const prefix = query.text('subjectPrefix') ?? defaultPrefix;
  const isWildcard = prefix.startsWith(ALL_CONTEXTS);
  const parts = isWildcard
    ? { context: undefined, name: prefix.slice(ALL_CONTEXTS.length) }
    : splitSubject(prefix);
  const only = parts.context ?? context ?? (isWildcard ? undefined : DEFAULT_CONTEXT);
  return registry.state
    .subjects()
    .filter(
      (subject) =>
        (only === undefined || contextOf(subject) === only) &&
        splitSubject(subject).name.startsWith(parts.name) &&
        allows(subject),
    );
}
