// The routes under /schemas.
//
// Invariant: a caller can read a schema by id or GUID if it can read any subject that has the schema.

import { SCHEMA_TYPES, type SubjectVersion } from '../state/model.ts';
import { schemaNotFound } from '../state/registry-error.ts';
import { isLive } from '../state/registry-state.ts';
import { contextOf, qualify, splitSubject } from '../state/subject-name.ts';
import type { Call, Route } from './route.ts';
import { formatText, listSubjects, receiptsView, schemaView, versionView } from './schema-views.ts';

export const schemaRoutes: readonly Route[] = [
  {
    action: 'GetSchemaById',
    method: 'GET',
    path: '/schemas/ids/{id}',
    operation: 'READ',
    resource: 'results',
    skipsSync: true,
    async handle(call) {
      const entry = await findReadable(call);
      const maxId = call.query.flag('fetchMaxId')
        ? call.registry.state.maxId(entry.schema.context)
        : undefined;
      // The subject and the version are only unambiguous if the request names the subject.
      const isNamed = entry.subject === qualify(subjectHint(call));
      const text = await formatText(call, entry);
      const names = isNamed ? { subject: entry.subject, version: entry.version } : {};
      const receipts = receiptsView(call, findVersions(call), entry.schema);
      return { json: { ...names, ...schemaView(call, entry, text), maxId, ...receipts } };
    },
  },
  {
    action: 'GetSchemaTextById',
    method: 'GET',
    path: '/schemas/ids/{id}/schema',
    operation: 'READ',
    resource: 'results',
    skipsSync: true,
    handle: async (call) => ({ text: await formatText(call, await findReadable(call)) }),
  },
  {
    action: 'GetSchemaByGuid',
    method: 'GET',
    path: '/schemas/guids/{guid}',
    operation: 'READ',
    resource: 'results',
    skipsSync: true,
    async handle(call) {
      const entry = await findReadable(call);
      return { json: schemaView(call, entry, await formatText(call, entry)) };
    },
  },
  {
    action: 'ListIdsOfGuid',
    method: 'GET',
    path: '/schemas/guids/{guid}/ids',
    operation: 'DESCRIBE',
    resource: 'results',
    handle(call) {
      const ids = findUsages(call, true).map(({ id, schema: { context } }) => ({ context, id }));
      return { json: [...new Map(ids.map((item) => [`${item.id}${item.context}`, item])).values()] };
    },
  },
  {
    action: 'ListSubjectsOfId',
    method: 'GET',
    path: '/schemas/ids/{id}/subjects',
    operation: 'DESCRIBE',
    resource: 'results',
    handle(call) {
      const subjects = findUsages(call, call.query.flag('deleted')).map(({ subject }) => subject);
      return { items: call.query.page([...new Set(subjects)]) };
    },
  },
  {
    action: 'ListVersionsOfId',
    method: 'GET',
    path: '/schemas/ids/{id}/versions',
    operation: 'DESCRIBE',
    resource: 'results',
    handle(call) {
      const versions = call.query.page(findUsages(call, call.query.flag('deleted')));
      return { items: versions.map(({ subject, version }) => ({ subject, version })) };
    },
  },
  {
    action: 'ListSchemaTypes',
    method: 'GET',
    path: '/schemas/types',
    operation: 'DESCRIBE',
    resource: 'results',
    skipsSync: true,
    handle: () => ({ json: SCHEMA_TYPES }),
  },
  {
    action: 'ListSchemas',
    method: 'GET',
    path: '/schemas',
    operation: 'READ',
    resource: 'results',
    handle(call) {
      const { registry, query } = call;
      const deleted = query.flag('deleted');
      const latestOnly = query.flag('latestOnly');
      const ruleType = query.text('ruleType');
      const entries = listSubjects(call, '')
        .flatMap((subject) => {
          const versions = deleted ? registry.state.versions(subject) : registry.state.liveVersions(subject);
          return latestOnly ? versions.slice(-1) : versions;
        })
        .filter((entry) => !ruleType || hasRuleOfType(entry, ruleType));
      const aliases = query.flag('aliases')
        ? Map.groupBy(registry.state.aliases().filter(call.allows), (alias) => registry.resolveAlias(alias))
        : undefined;
      // The items are built after the response has started, when an error can no longer be reported.
      query.qualifiesReferences();
      const view = (entry: SubjectVersion): object => ({
        ...versionView(call, entry),
        aliases: aliases?.get(entry.subject),
      });
      return { items: query.page(entries).values().map(view) };
    },
  },
];

/** The `subject` parameter, in the context of the path prefix unless it names its own. */
function subjectHint({ query, context }: Call): string {
  const subject = query.text('subject') ?? '';
  return context === undefined || splitSubject(subject).context !== undefined
    ? subject
    : `:${context}:${subject}`;
}

function findVersions(call: Call): readonly SubjectVersion[] {
  const { id = '', guid } = call.params;
  if (guid !== undefined) return call.registry.state.versionsWithGuid(guid.toLowerCase());
  return /^\d+$/.test(id) ? call.registry.versionsWithId(Number(id), subjectHint(call)) : [];
}

/** Consumers depend on this lookup, so a known schema is served even while the log is unavailable. */
async function findReadable(call: Call): Promise<SubjectVersion> {
  const { registry, params } = call;
  await (findVersions(call).length > 0 ? registry.trySync() : registry.sync());
  const versions = findVersions(call);
  const hint = qualify(subjectHint(call));
  const entry = registry.pickVersion(versions, hint);
  if (entry === undefined) {
    const isRetriable = params.id !== undefined && registry.ids.mayBeLost(contextOf(hint), Number(params.id));
    throw schemaNotFound(params.id ?? params.guid, { isRetriable });
  }
  return call.allows(entry.subject)
    ? entry
    : (versions.find(({ subject }) => call.allows(subject)) ?? call.deny());
}

/** Returns the versions with the id or GUID that the caller may see, sorted by subject and version. */
function findUsages(call: Call, includeDeleted: boolean): SubjectVersion[] {
  const versions = findVersions(call);
  if (versions.length === 0) throw schemaNotFound(call.params.id ?? call.params.guid);
  return versions
    .filter((entry) => (includeDeleted || isLive(entry)) && call.allows(entry.subject))
    .sort((a, b) => (a.subject === b.subject ? a.version - b.version : a.subject < b.subject ? -1 : 1));
}

function hasRuleOfType({ schema: { ruleSet } }: SubjectVersion, type: string): boolean {
  const rules = [ruleSet?.migrationRules, ruleSet?.domainRules, ruleSet?.encodingRules].flatMap(
    (list) => list ?? [],
  );
  return rules.some((rule) => 'type' in rule && rule.type === type);
}
