// Writes the project file for an existing cluster.
//
// Invariants:
// - Applying the result to the same cluster changes nothing.
// - A secret is written as `********`, which keeps the stored value.
// - The topics that a broker, a worker, a queue or a stream application creates for itself are left out.

import {
  hasQueueExtensions,
  jobTopicConfigs,
  jobTopicsOf,
  readRateLimit,
  RETENTION_GROUP,
} from '@moldau/client/queue-admin';
import {
  abbreviateDuration,
  abbreviateUnit,
  hasPlaceholder,
  maskedConfigNames,
  SECRET_MASK,
  SECRET_NAME,
} from '@moldau/primitives/config';
import { hasUrlSecret } from '@moldau/primitives/url-secrets';
import type { RegistryClient } from '@moldau/schemas/client/registry-client';
import { Document, visit } from 'yaml';
import type { ConnectApi, Target } from './plan/change.ts';
import { readConnectorConfig } from './plan/plan-connectors.ts';
import { allTopicsOf } from './plan/plan-queues.ts';
import { ifFound } from './plan/plan-schemas.ts';
import { exportServices } from './services/export-services.ts';

interface ExportOptions {
  /** The project whose services are exported. Default: the only one. */
  readonly name?: string | undefined;
  /** False if the cluster has no schema registry. */
  readonly schemas: boolean;
  /** False if the cluster has no Connect worker. */
  readonly connectors: boolean;
}

interface ExportedTopic {
  readonly partitions: number;
  readonly replicationFactor: number | undefined;
  readonly configs: ReadonlyMap<string, string | null>;
}

const INTERNAL_TOPIC = /^_|^connect-(?:configs|offsets|status)$/;

/** Returns the text of the file. */
export async function exportProject(target: Target, options: ExportOptions): Promise<string> {
  const topics = await readTopics(target);
  const queues = await exportQueues(topics, target);
  const ofQueues = new Set(queues.keys().flatMap(allTopicsOf));
  const isInternal = (name: string): boolean => INTERNAL_TOPIC.test(name) || ofQueues.has(name);
  const project = await exportServices(target, options.name);
  const schemas = options.schemas ? await exportSchemas(await target.registry()) : undefined;
  const ownTopics = new Map<string, object>();
  for (const [name, topic] of topics) {
    if (isInternal(name)) continue;
    ownTopics.set(name, {
      ...topic,
      configs: withUnits(topic.configs),
      schema: schemas?.get(`${name}-value`),
    });
    schemas?.delete(`${name}-value`);
  }
  return toYaml({
    name: project.name,
    topics: ownTopics,
    schemas,
    queues,
    connectors: options.connectors ? await exportConnectors(await target.connect()) : undefined,
    services: project.services,
  });
}

async function readTopics({ kafka: { admin }, call }: Target): Promise<Map<string, ExportedTopic>> {
  const names = (await admin.topics.list(call)).flatMap(({ name }) => (name.startsWith('_') ? [] : name));
  const topics = await admin.topics.describe(names, call);
  const resources = topics.values.map(({ name }) => ({ type: 'topic' as const, name }));
  const described = await admin.configs.describe(resources, call);
  // A topic can be deleted between these requests.
  const failure = [...topics.errors, ...described.errors].find(
    ({ code }) => code !== 'UNKNOWN_TOPIC_OR_PARTITION',
  );
  if (failure !== undefined) throw failure;
  const configs = Array.from(described, ({ value }) => value);
  return new Map(
    topics.values.flatMap(({ name, partitions }, index) => {
      if (configs[index] === undefined) return [];
      const factor = commonValue(partitions.map(({ replicas }) => replicas.length));
      const own = [...configs[index].values()].filter(
        ({ source, value }) => source === 'topic' && value !== null,
      );
      const topic = {
        partitions: partitions.length,
        // A file from a laptop must not turn off replication in production.
        replicationFactor: factor === 1 ? undefined : factor,
        configs: new Map(
          own.sort((a, b) => (a.name < b.name ? -1 : 1)).map((each) => [each.name, each.value]),
        ),
      };
      return [[name, topic] as const];
    }),
  );
}

async function exportQueues(
  topics: ReadonlyMap<string, ExportedTopic>,
  { kafka }: Target,
): Promise<Map<string, object>> {
  const queues = new Map<string, object>();
  const isMoldau = await hasQueueExtensions(kafka.cluster);
  const marker = isMoldau ? RETENTION_GROUP : 'message.timestamp.type';
  for (const [name, { configs }] of topics) {
    const defaults = jobTopicConfigs(name, isMoldau);
    const parts = jobTopicsOf(name).map((topic) => topics.get(topic));
    if (!parts.every((part) => part?.configs.get(marker) === defaults[marker])) continue;
    const partitions = commonValue(parts.map((part) => part!.partitions));
    const shared = configs
      .entries()
      .filter(
        ([key, value]) => value !== defaults[key] && parts.every((part) => part!.configs.get(key) === value),
      );
    const limit = isMoldau ? await readRateLimit(kafka, name) : null;
    queues.set(name, {
      partitions: partitions === 1 ? undefined : partitions,
      configs: withUnits(shared),
      rateLimit: limit === null ? undefined : { ...limit, duration: abbreviateDuration(limit.duration) },
    });
  }
  return queues;
}

async function exportSchemas(registry: RegistryClient): Promise<Map<string, object>> {
  const schemas = new Map<string, object>();
  for (const subject of (await registry.listSubjects()).sort()) {
    const latest = await registry.getVersion(subject);
    const references = new Map<string, string>();
    for (const each of latest.references) {
      // Another registry has other version numbers, so a number is written only where it is needed.
      const isLatest = (await ifFound(registry.getVersion(each.subject)))?.version === each.version;
      references.set(each.name, isLatest ? each.subject : `${each.subject}@${each.version}`);
    }
    const compatibility = (await ifFound(registry.getConfig(subject)))?.compatibilityLevel;
    schemas.set(subject, { type: latest.schemaType, compatibility, references, schema: latest.schema });
  }
  return schemas;
}

async function exportConnectors(api: ConnectApi): Promise<Map<string, object>> {
  const connectors = new Map<string, object>();
  const { commit } = (await api.call('GET', '/')) as { commit?: string };
  for (const name of ((await api.call('GET', '/connectors')) as string[]).sort()) {
    const { name: _, ...config } = await readConnectorConfig(api, name);
    const masked = maskedConfigNames(config);
    const entries = Object.entries(config).map(([key, value]) => {
      // A Moldau worker knows its secrets, and has masked them.
      const looksSecret = masked.includes(key) || SECRET_NAME.test(key) || hasUrlSecret(key, value);
      if (commit !== 'moldau' && looksSecret) return [key, SECRET_MASK] as const;
      const needsEscape = hasPlaceholder(value) || value.includes('$${');
      return [key, needsEscape ? value.split('${').join('$${') : value] as const;
    });
    connectors.set(name, withUnits(entries));
  }
  return connectors;
}

function withUnits(configs: Iterable<readonly [string, string | null]>): Map<string, string | null> {
  return new Map(Array.from(configs, ([name, value]) => [name, value && abbreviateUnit(name, value)]));
}

/** Leaves out empty maps, and the quotes around numbers and booleans. */
function toYaml(content: object): string {
  const document = new Document(content, (_, value: unknown) =>
    value instanceof Map && value.size === 0 ? undefined : value,
  );
  visit(document, {
    Scalar(_, node) {
      if (typeof node.value === 'string' && /^(?:true|false|0|-?[1-9]\d{0,14})$/.test(node.value))
        node.value = JSON.parse(node.value);
    },
  });
  return document.toString({ lineWidth: 0 });
}

function commonValue(values: readonly number[]): number | undefined {
  return new Set(values).size === 1 ? values[0] : undefined;
}
