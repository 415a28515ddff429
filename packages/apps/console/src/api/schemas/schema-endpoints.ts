// The endpoints for subjects, their versions and their compatibility levels.
//
// Invariants:
// - A list reads the schemas of only one page, so its cost does not grow with the number of schemas.
// - The cached subject names of one user are never shown to another.
import { createRoute, z } from '@hono/zod-openapi';
import type { Kafka } from '@moldau/client';
import { forEachConcurrent } from '@moldau/primitives';
import { rejectEncryptionRules } from '@moldau/schemas/client/encryption-rules';
import {
  type RegistryClient,
  RegistryError,
  type StoredSchema as RegistrySchema,
  type SubjectConfig,
} from '@moldau/schemas/client/registry-client';
import { CachedValue } from '../../activity/cached-value.ts';
import { ApiError, ifAvailable } from '../api-error.ts';
import { type ApiEnv, createEndpoints, type Endpoints, jsonBody, returnsJson } from '../endpoint.ts';
import { listPage, selectPage } from '../list.ts';
import { EncodedValue, TopicPath, ValueToEncode } from '../records/record-contract.ts';
import { parseReason } from './reasons.ts';
import { createRegistryClient, openRegistry, type RegistryOptions } from './registry-access.ts';
import {
  CheckResult,
  Compatibility,
  CompatibilityChange,
  Deleted,
  DeleteQuery,
  NewSchema,
  Registered,
  SchemaPath,
  SchemaVersion,
  SchemaWithUsages,
  type StoredSchema,
  Subject,
  SubjectPath,
  SubjectQuery,
  TopicSchemas,
  VersionPath,
  VersionQuery,
  VersionSummary,
} from './schema-contract.ts';
import { describeTopicSchemas } from './topic-schemas.ts';

const tags = ['Schemas'];

/** The number of requests to the registry that one request has in progress. */
const CONCURRENCY = 4;
const MAX_REFERRING_SCHEMAS = 20;
const MAX_USAGES = 100;
const MAX_TOPIC_SUBJECTS = 50;

const Named = z.object({ name: z.string() });

type Variables = ApiEnv['Variables'];

export function schemaEndpoints(options: RegistryOptions | undefined): Endpoints {
  const endpoints = createEndpoints();
  const cachedNames = new WeakMap<Kafka, CachedValue<string[]>>();
  const view = (context: Variables) => openRegistry(options, context, 'view');

  /** Call it only after `view()`. The registry's API has no search, so the console searches all names. */
  const listNames = (context: Variables): Promise<string[]> => {
    const registry = createRegistryClient(options!, context, undefined);
    const cached =
      cachedNames.get(context.kafka) ?? new CachedValue(context.clock, () => registry.listSubjects());
    cachedNames.set(context.kafka, cached);
    return cached.get();
  };

  const change = async <Result>(
    context: Variables,
    run: (registry: RegistryClient) => Promise<Result>,
  ): Promise<Result> => {
    const registry = await openRegistry(options, context, 'change');
    return run(registry).finally(() => cachedNames.get(context.kafka)?.invalidate());
  };

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/subjects',
      tags,
      summary: 'List the subjects with their latest versions',
      request: { query: SubjectQuery },
      responses: returnsJson('One page of subjects.', listPage(VersionSummary)),
    }),
    async (c) => {
      const registry = await view(c.var);
      const all = (await listNames(c.var)).map((name) => ({ name }));
      const { items, total } = selectPage(all, c.req.valid('query'), ({ name }) => name);
      return c.json({ items: await summarize(registry, items), total }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/subjects/{subject}',
      tags,
      summary: 'Describe a subject',
      request: { params: SubjectPath },
      responses: returnsJson('The subject.', Subject),
    }),
    async (c) => {
      const { subject: name } = c.req.valid('param');
      const registry = await view(c.var);
      const versions = (await registry.listVersions(name)).sort((a, b) => a - b);
      const [own, effective] = await Promise.all([
        ifFound(registry.getConfig(name)),
        ifFound(registry.getConfig(name, { defaultToGlobal: true })),
      ]);
      // Older registries ignore defaultToGlobal.
      const compatibility = toCompatibility(effective ?? (await registry.getConfig()));
      return c.json({ name, versions, compatibility, hasOwnConfig: own !== undefined }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'delete',
      path: '/subjects/{subject}',
      tags,
      summary: 'Delete all versions of a subject',
      request: { params: SubjectPath, query: DeleteQuery },
      responses: returnsJson('The versions that were deleted.', Deleted),
    }),
    async (c) => {
      const { subject } = c.req.valid('param');
      const versions = await change(c.var, (registry) =>
        deleteInSteps(c.req.valid('query'), (permanent) => registry.deleteSubject(subject, { permanent })),
      );
      return c.json({ versions }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/subjects/{subject}/versions',
      tags,
      summary: "List a subject's versions",
      request: { params: SubjectPath, query: VersionQuery },
      responses: returnsJson('One page of versions.', listPage(VersionSummary)),
    }),
    async (c) => {
      const { subject: name } = c.req.valid('param');
      const registry = await view(c.var);
      const all = (await registry.listVersions(name)).map((version) => ({ name, version }));
      const { items, total } = selectPage(all, c.req.valid('query'), ({ version }) => String(version));
      return c.json({ items: await summarize(registry, items), total }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'post',
      path: '/subjects/{subject}/versions',
      tags,
      summary: 'Register a schema',
      description: 'The first version creates the subject. An incompatible schema gets status 409.',
      request: { params: SubjectPath, body: jsonBody(NewSchema) },
      responses: returnsJson('The subject has the schema.', Registered),
    }),
    async (c) => {
      const { type: schemaType, ...schema } = c.req.valid('json');
      const { id } = await change(c.var, (registry) =>
        registry.register(c.req.valid('param').subject, { ...schema, schemaType }),
      );
      return c.json({ id }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'post',
      path: '/subjects/{subject}/check',
      tags,
      summary: "Check a schema against the subject's compatibility level",
      description: 'This changes nothing, so a read-only console accepts it.',
      request: { params: SubjectPath, body: jsonBody(NewSchema) },
      responses: returnsJson('The verdict.', CheckResult),
    }),
    async (c) => {
      const { subject } = c.req.valid('param');
      const { type: schemaType, ...rest } = c.req.valid('json');
      const [registry, schema] = [await view(c.var), { ...rest, schemaType }];
      const { isCompatible, messages } = await registry.checkCompatibility(subject, schema);
      const existingVersion = (await ifFound(registry.lookup(subject, schema)))?.version ?? null;
      return c.json({ isCompatible, reasons: messages.map(parseReason), existingVersion }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/subjects/{subject}/versions/{version}',
      tags,
      summary: 'Get one version of a subject',
      request: { params: VersionPath },
      responses: returnsJson('The version.', SchemaVersion),
    }),
    async (c) => {
      const { subject, version } = c.req.valid('param');
      const registry = await view(c.var);
      const stored = await registry.getVersion(subject, version);
      const ids = await registry.referencedBy(subject, version);
      const listUsages = async (id: number) => (await ifFound(registry.listUsages(id, { subject }))) ?? [];
      const usages = (await mapConcurrent(ids.slice(0, MAX_REFERRING_SCHEMAS), listUsages)).flat();
      return c.json(
        {
          ...toStoredSchema(stored.id, stored, subject),
          version,
          registeredMs: stored.ts ?? null,
          referencedBy: usages.slice(0, MAX_USAGES),
          isReferencedByMore: ids.length > MAX_REFERRING_SCHEMAS || usages.length > MAX_USAGES,
        },
        200,
      );
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'delete',
      path: '/subjects/{subject}/versions/{version}',
      tags,
      summary: 'Delete one version of a subject',
      request: { params: VersionPath, query: DeleteQuery },
      responses: returnsJson('The version that was deleted.', Deleted),
    }),
    async (c) => {
      const { subject, version } = c.req.valid('param');
      await change(c.var, (registry) =>
        deleteInSteps(c.req.valid('query'), (permanent) =>
          registry.deleteVersion(subject, version, { permanent }),
        ),
      );
      return c.json({ versions: [version] }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'post',
      path: '/subjects/{subject}/versions/{version}/encode',
      tags,
      summary: "Encode JSON with a schema, in Confluent's wire format",
      description: 'This changes nothing. Protobuf uses the first message of the schema.',
      request: { params: VersionPath, body: jsonBody(ValueToEncode) },
      responses: returnsJson('The key or value to produce.', EncodedValue),
    }),
    async (c) => {
      const { subject, version } = c.req.valid('param');
      const registry = await view(c.var);
      const stored = await registry.getVersion(subject, version);
      const schema = await registry.resolve(stored);
      const { encodeWithSchema } = await import('@moldau/schemas/client/record-encoder');
      try {
        rejectEncryptionRules(stored);
        const bytes = encodeWithSchema(schema, stored.id, c.req.valid('json').json);
        return c.json({ base64: Buffer.from(bytes).toString('base64') }, 200);
      } catch (cause) {
        throw new ApiError(400, 'INVALID_VALUE', (cause as Error).message, { cause });
      }
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/subjects/{subject}/versions/{version}/template',
      tags,
      summary: 'Get an example of the JSON that `encode` accepts',
      request: { params: VersionPath },
      responses: returnsJson('The example. It may violate a constraint such as a pattern.', ValueToEncode),
    }),
    async (c) => {
      const { subject, version } = c.req.valid('param');
      const registry = await view(c.var);
      const schema = await registry.resolve(await registry.getVersion(subject, version));
      const { createTemplate } = await import('@moldau/schemas/client/record-template');
      try {
        return c.json({ json: createTemplate(schema) }, 200);
      } catch (cause) {
        throw new ApiError(400, 'INVALID_SCHEMA', (cause as Error).message, { cause });
      }
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'put',
      path: '/subjects/{subject}/compatibility',
      tags,
      summary: "Set a subject's compatibility level",
      request: { params: SubjectPath, body: jsonBody(CompatibilityChange) },
      responses: returnsJson('The level was set.', Named),
    }),
    async (c) => {
      const { subject } = c.req.valid('param');
      await change(c.var, (registry) => registry.setConfig(subject, toConfig(c.req.valid('json'))));
      return c.json({ name: subject }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'delete',
      path: '/subjects/{subject}/compatibility',
      tags,
      summary: "Delete a subject's whole config, so that it inherits the default",
      request: { params: SubjectPath },
      responses: returnsJson('The config was deleted.', Named),
    }),
    async (c) => {
      const { subject } = c.req.valid('param');
      await change(c.var, (registry) => registry.deleteConfig(subject));
      return c.json({ name: subject }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/compatibility',
      tags,
      summary: 'Get the default compatibility level',
      responses: returnsJson('The level of subjects that have none.', Compatibility),
    }),
    async (c) => c.json(toCompatibility(await (await view(c.var)).getConfig()), 200),
  );

  endpoints.openapi(
    createRoute({
      method: 'put',
      path: '/compatibility',
      tags,
      summary: 'Set the default compatibility level',
      request: { body: jsonBody(CompatibilityChange) },
      responses: returnsJson('The level was set.', z.object({})),
    }),
    async (c) => {
      await change(c.var, (registry) => registry.setConfig(undefined, toConfig(c.req.valid('json'))));
      return c.json({}, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/schemas/{id}',
      tags,
      summary: 'Get a schema by the ID that records contain',
      request: { params: SchemaPath },
      responses: returnsJson('The schema.', SchemaWithUsages),
    }),
    async (c) => {
      const { id } = c.req.valid('param');
      const registry = await view(c.var);
      const stored = await registry.getSchema(id);
      const usages = ((await ifFound(registry.listUsages(id))) ?? []).slice(0, MAX_USAGES);
      return c.json({ ...toStoredSchema(id, stored, usages[0]?.subject ?? ''), usages }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/topics/{topic}/schemas',
      tags,
      summary: "List a topic's subjects and its validation settings",
      request: { params: TopicPath },
      responses: returnsJson('The subjects and the settings.', TopicSchemas),
    }),
    async (c) => {
      const { topic } = c.req.valid('param');
      const { kafka, call } = c.var;
      const registry = await view(c.var);
      await kafka.admin.topics.describe(topic, call);
      const configs = await ifAvailable(kafka.admin.configs.describe({ type: 'topic', name: topic }, call));
      const found = describeTopicSchemas(
        topic,
        configs && ((name) => configs.get(name)?.value),
        await listNames(c.var),
      );
      const shown = found.subjects.slice(0, MAX_TOPIC_SUBJECTS).map((name) => ({ name }));
      return c.json({ ...found, subjects: await summarize(registry, shown) }, 200);
    },
  );

  return endpoints;
}

function ifFound<Result>(result: Promise<Result>): Promise<Result | undefined> {
  return result.catch((error: unknown) => {
    if (error instanceof RegistryError && error.code === 'NOT_FOUND') return undefined;
    throw error;
  });
}

async function mapConcurrent<Item, Result>(
  items: readonly Item[],
  read: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  await forEachConcurrent(items.entries(), CONCURRENCY, async ([index, item]) => {
    results[index] = await read(item);
  });
  return results;
}

/** Reads each version. An item without a version stands for the latest. */
function summarize(
  registry: RegistryClient,
  items: readonly { readonly name: string; readonly version?: number }[],
): Promise<VersionSummary[]> {
  return mapConcurrent(items, async ({ name, version }) => {
    // The subject may be deleted, unreadable for the user, or have a name such as "." that no URL can hold.
    const stored = await registry.getVersion(name, version).catch((error: unknown) => {
      if (error instanceof RegistryError && error.code !== 'UNAVAILABLE') return undefined;
      throw error;
    });
    return {
      name,
      version: stored?.version ?? version ?? null,
      id: stored?.id ?? null,
      type: stored?.schemaType ?? null,
      registeredMs: stored?.ts ?? null,
    };
  });
}

/** A permanent deletion requires a soft deletion first, which may already have happened. */
async function deleteInSteps<Result>(
  { permanent }: z.infer<typeof DeleteQuery>,
  remove: (permanent: boolean) => Promise<Result>,
): Promise<Result> {
  if (permanent === 'false') return remove(false);
  await ifFound(remove(false));
  return remove(true);
}

/** @param subject selects the context of references that name none */
function toStoredSchema(id: number, stored: RegistrySchema, subject: string): StoredSchema {
  const { guid, schemaType: type, schema, metadata, ruleSet } = stored;
  const [context = ''] = /^:\.[^:]*:/.exec(subject) ?? [];
  const references = stored.references.map((reference) =>
    reference.subject.startsWith(':.') ? reference : { ...reference, subject: context + reference.subject },
  );
  const dataContract = (metadata ?? ruleSet) ? JSON.stringify({ metadata, ruleSet }) : null;
  return { id, guid: guid ?? null, type, schema, references, dataContract };
}

function toCompatibility({ compatibilityLevel, compatibilityPolicy }: SubjectConfig): Compatibility {
  return { level: compatibilityLevel ?? 'BACKWARD', policy: compatibilityPolicy ?? 'STRICT' };
}

function toConfig({ level, policy }: z.infer<typeof CompatibilityChange>): SubjectConfig {
  return { compatibilityLevel: level, ...(policy && { compatibilityPolicy: policy }) };
}
