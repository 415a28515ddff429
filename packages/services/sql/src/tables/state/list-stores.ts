// Finds the stores of stream applications, from the descriptions in their metadata topics.
//
// `listStores()` runs outside a query's process, so it bounds what a hostile topic can cost.

import { CompressionError } from '@moldau/protocol/compression';
import { openBatch, RecordError } from '@moldau/protocol/records';
import { applicationOfTopic, metadataTopicOf } from '@moldau/protocol/reserved-names';
import {
  type Description,
  DESCRIPTION_KEY,
  DESCRIPTION_PARTITION,
  describeUnsupported,
  earlierMetadataTopic,
  parseDescription,
} from '@moldau/store-format/description';
import { createStoreFormat, type StoreFormat } from '@moldau/store-format/store-rows';
import { QueryError } from '../../query-error.ts';
import type { TopicSource } from '../../source/topic-source.ts';
import { StateTopic } from './state-topic.ts';

interface StoreName {
  readonly application: string;
  readonly name: string;
}

const TEXT = new TextDecoder();
/** Parsing JSON can need 50 times its size in memory. */
const MAX_LISTED_DESCRIPTION_BYTES = 512 * 1024;
const MAX_LISTED_STORES = 10_000;
/** The name of a store is a part of a topic's name. */
const MAX_NAME_LENGTH = 249;

/** Returns the arguments that `store()` accepts. It omits the applications that the caller cannot read. */
export async function listStores(source: TopicSource): Promise<StoreName[]> {
  const stores: StoreName[] = [];
  for (const application of await listApplications(source))
    try {
      for (const name of listNames(application, await readNewestStores(source, application)))
        if (name.length <= MAX_NAME_LENGTH && stores.length < MAX_LISTED_STORES)
          stores.push({ application, name });
    } catch (error) {
      if (error instanceof CompressionError || error instanceof RecordError) continue;
      if (!(error instanceof QueryError) || error.code === 'CLUSTER_UNAVAILABLE') throw error;
    }
  return stores;
}

/** @throws QueryError that lists the names which exist */
export async function findStore(source: TopicSource, { application, name }: StoreName): Promise<StoreFormat> {
  const stores = await readStores(source, application).catch(async (cause: unknown) => {
    if (!(cause instanceof QueryError && cause.code === 'TABLE_NOT_FOUND')) throw cause;
    await requireMigrated(source, application);
    const known = (await listApplications(source)).join(', ') || 'none';
    throw new QueryError(
      'TABLE_NOT_FOUND',
      `The application "${application}" does not exist. Applications: ${known}.`,
      { cause },
    );
  });
  const store = stores.find((each) => each.name === name);
  const format = store && createStoreFormat(application, store);
  if (format !== undefined) return format;
  const known = `Stores: ${listNames(application, stores).join(', ') || 'none'}.`;
  throw new QueryError(
    'TABLE_NOT_FOUND',
    store === undefined
      ? `The application "${application}" has no store "${name}". ${known} For a global table, query latest() of its topic.`
      : `The store "${name}" is internal: it holds ${store.kind}. Query the operator's input or output. ${known}`,
  );
}

/** For an application without a description. */
async function requireMigrated(source: TopicSource, application: string): Promise<void> {
  if ((await source.listTopics()).includes(earlierMetadataTopic(application)))
    throw new QueryError(
      'INVALID_QUERY',
      `An earlier version of @moldau/streams has run the application "${application}". Start it once with ` +
        'this version, which migrates its stores.',
    );
}

async function listApplications(source: TopicSource): Promise<string[]> {
  return (await source.listTopics()).flatMap((topic) => {
    const id = applicationOfTopic(topic);
    return id !== undefined && topic === metadataTopicOf(id) ? id : [];
  });
}

function listNames(application: string, stores: Description['stores']): string[] {
  return stores
    .filter((store) => createStoreFormat(application, store) !== undefined)
    .map(({ name }) => name)
    .sort();
}

/** Reads only the last batch of the partition, to which an application writes nothing but its description. */
async function readNewestStores(source: TopicSource, application: string): Promise<Description['stores']> {
  const topic = metadataTopicOf(application);
  const range = (await source.describeTopic(topic)).ranges[DESCRIPTION_PARTITION]!;
  const [fetched] = await source.fetch(topic, [{ ...range, start: Math.max(range.start, range.end - 1) }]);
  const batch = fetched?.batches ?? new Uint8Array();
  if (batch.length === 0 || batch.length > MAX_LISTED_DESCRIPTION_BYTES) return [];
  const cursor = openBatch(batch, 0, { maxDecompressedSize: MAX_LISTED_DESCRIPTION_BYTES });
  const value = cursor.next() ? cursor.value : null;
  return parseDescription(TEXT.decode(value ?? undefined))?.stores ?? [];
}

async function readStores(source: TopicSource, application: string): Promise<Description['stores']> {
  const topic = new StateTopic(metadataTopicOf(application), { source, addProgress: () => undefined });
  let text: string | null = null;
  for await (const records of topic.readHistory({ partitions: [DESCRIPTION_PARTITION] }))
    for (const { key, value } of records)
      if (key !== null && TEXT.decode(key) === DESCRIPTION_KEY) text = value && TEXT.decode(value);
  if (text === null) {
    await requireMigrated(source, application);
    return [];
  }
  const description = parseDescription(text);
  if (description !== undefined) return description.stores;
  throw new QueryError(
    'INVALID_QUERY',
    `${describeUnsupported(topic.name, text)} Query it with the version of Moldau that wrote it.`,
  );
}
