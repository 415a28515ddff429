// Writes a batch of records to Elasticsearch or OpenSearch.
//
//     per index:  read mapping ─> encode ─> map new fields ─> read mapping ─> encode ─> _bulk ─> conflicts
//
// Invariants:
// - write() resolves only after every record is stored, rejected, or skipped by configuration.
// - The changes of one document are sent in the order of their records.

import type { TopicPartition } from '@moldau/client';
import { invariant } from '@moldau/primitives';
import { DataError } from '@moldau/schemas/data/data-error';
import { RecordError } from '../../api/connector.ts';
import type {
  Erasure,
  HistoryStore,
  InsertTracker,
  RejectRecord,
  SinkRecord,
  SinkWriter,
  WriteContext,
} from '../../api/writer-api.ts';
import { bisectBatch } from '../../toolkit/bisect-batch.ts';
import type { HttpResponse } from '../../toolkit/http-client.ts';
import {
  BULK_PATH,
  type BulkAction,
  type BulkItem,
  type BulkOptions,
  formatBulk,
  haveSameOrigin,
  isEvent,
  type ItemResult,
  needsTimestamp,
  readResponse,
  splitBySize,
  toAction,
  withTimestamp,
  withoutUnavailableFields,
} from './bulk-request.ts';
import {
  type DocumentOptions,
  type EncodedDocument,
  encodeDocument,
  type MappingNode,
  mappingUpdate,
} from './index-mapping.ts';
import type { CurrentIndexes } from './current-indexes.ts';
import { eraseDocuments, type IndexPatterns, toRecordFields } from './erase-documents.ts';
import { acceptsRecordFields, acceptsTimestamp, type EventIndex } from './event-index.ts';
import { DEFAULT_FIELD_LIMIT, listFields, MAX_MAPPED_DEPTH } from './mapping-limits.ts';
import type { LateEvents } from './late-events.ts';
import { isTruncate, type ReplicaIndex, toRowRecord } from './replica-index.ts';
import { type IndexCatalog, requireJson, type SearchEngine } from './search-engine.ts';
import type { WriteFence } from './write-fence.ts';

/**
 * The reason that a record is not stored. The connector's config determines how each reason is handled.
 * - `null`: the value is null, and either null values are not allowed or the delete is invalid.
 * - `invalid`: the record has no valid document id, version or index name.
 * - `malformed`: the index cannot store the document.
 * - `conflict`: the stored document has a higher version.
 */
export type RejectionReason = 'null' | 'invalid' | 'malformed' | 'conflict';

export interface SearchWriterOptions {
  readonly engine: SearchEngine;
  readonly catalog: IndexCatalog;
  readonly events: EventIndex;
  readonly histories: HistoryStore | undefined;
  readonly trackInserts?:
    | ((partition: TopicPartition, signal: AbortSignal, fence: WriteFence | undefined) => InsertTracker)
    | undefined;
  /** Returns the options for the records of a topic that the sink reads. */
  readonly findBulkOptions: (topic: string) => Promise<BulkOptions>;
  readonly currentIndexes?: CurrentIndexes | undefined;
  /** The `ignore_above` of the strings that the records' own schemas declare. */
  readonly keywordLength: number;
  /** Present if the documents are the rows of change events. */
  readonly replica?: ReplicaIndex | undefined;
  readonly lateEvents?: LateEvents | undefined;
  readonly acquireFence?:
    | ((partition: TopicPartition, signal: AbortSignal) => Promise<WriteFence>)
    | undefined;
  readonly documentOptions: (topic: string) => DocumentOptions;
  /** Undefined if the sink cannot erase. */
  readonly findIndexes?: ((erasure: Erasure) => IndexPatterns) | undefined;
  readonly maxRequestBytes: number;
  /** Whether a record overwrites a stored document that has a higher version. */
  readonly overwritesOnConflict: boolean;
  /** Handles a record that is not stored. Depending on the config, it rejects, logs or ignores the record. */
  readonly reject: (
    kind: RejectionReason,
    record: SinkRecord,
    error: Error,
    rejectRecord: RejectRecord,
  ) => void;
}

interface Encoded {
  readonly action: BulkAction;
  readonly document: EncodedDocument | undefined;
}

interface Assignment {
  readonly bulk: BulkOptions;
  readonly fence: WriteFence | undefined;
}

type RejectHandler = (kind: RejectionReason, record: SinkRecord, error: unknown) => void;

export class SearchWriter implements SinkWriter {
  readonly histories: HistoryStore | undefined;
  readonly trackInserts: SinkWriter['trackInserts'];
  readonly erase?: (erasure: Erasure) => Promise<string | undefined>;
  readonly #options: SearchWriterOptions;
  /** By the signal of the partition's assignment. */
  readonly #assignments = new WeakMap<AbortSignal, Assignment>();

  constructor(options: SearchWriterOptions) {
    this.#options = options;
    this.histories = options.histories;
    const { engine, findIndexes, trackInserts } = options;
    if (findIndexes) this.erase = (erasure) => eraseDocuments(engine, findIndexes(erasure), erasure);
    this.trackInserts =
      trackInserts &&
      ((partition, signal) => trackInserts(partition, signal, this.#assignment(signal).fence));
  }

  async acquire(partition: TopicPartition, signal: AbortSignal): Promise<void> {
    const { findBulkOptions, acquireFence, lateEvents } = this.#options;
    await this.#options.currentIndexes?.start(partition, signal);
    const bulk = await findBulkOptions(partition.topic);
    // Any other id belongs to one record, so the order of the requests does not matter.
    const hasKeyIds = bulk.idSource('') === 'key' && !bulk.usesDataStreams;
    const fence = hasKeyIds ? await acquireFence?.(partition, signal) : undefined;
    this.#assignments.set(signal, { bulk, fence });
    await lateEvents?.refresh(partition.topic, signal);
  }

  write(records: readonly SinkRecord[], context: WriteContext): Promise<void> {
    const write = (run: readonly SinkRecord[]): Promise<void> => this.#writeRecords(run, context);
    return this.#options.lateEvents?.watch(records, context.signal, write) ?? write(records);
  }

  findWarning(): string | undefined {
    const { currentIndexes, lateEvents, events } = this.#options;
    const warnings = [currentIndexes?.findWarning(), (lateEvents ?? events).findWarning()];
    return warnings.filter(Boolean).join(' ') || undefined;
  }

  #assignment(signal: AbortSignal): Assignment {
    const assignment = this.#assignments.get(signal);
    invariant(assignment !== undefined, 'the partition has not been acquired');
    return assignment;
  }

  async #writeRecords(records: readonly SinkRecord[], context: WriteContext): Promise<void> {
    const { replica } = this.#options;
    let start = 0;
    if (replica !== undefined)
      for (const [position, record] of records.entries()) {
        if (!isTruncate(record)) continue;
        await this.#writeDocuments(records.slice(start, position), context);
        await replica.truncate(record, this.#assignment(context.signal).fence, context.signal);
        start = position + 1;
      }
    await this.#writeDocuments(start === 0 ? records : records.slice(start), context);
  }

  async #writeDocuments(records: readonly SinkRecord[], context: WriteContext): Promise<void> {
    const { reject: rejectRecord, signal } = context;
    const { replica, currentIndexes } = this.#options;
    const { bulk } = this.#assignment(signal);
    const rejected = new Set<SinkRecord>();
    const reject: RejectHandler = (kind, record, error) => {
      if (!(error instanceof RecordError || error instanceof DataError)) throw error;
      rejected.add(record);
      this.#options.reject(kind, record, error, rejectRecord);
    };
    const actions = records.flatMap((record) => {
      try {
        return toAction(replica === undefined ? record : toRowRecord(record), bulk) ?? [];
      } catch (error) {
        reject(record.value === null ? 'null' : 'invalid', record, error);
        return [];
      }
    });
    for (const [index, indexActions] of Map.groupBy(actions, (action) => action.index)) {
      for (let remaining: readonly BulkAction[] = indexActions; remaining.length > 0;) {
        const encoded = await this.#prepare(index, remaining, reject, signal);
        const count = encoded.some(hasNewFields) ? safePrefixLength(encoded) : encoded.length;
        const items = encoded.map(({ action, document }) =>
          toItem(action, document && JSON.stringify(document.source)),
        );
        const ready = items.slice(0, count);
        for (const part of splitBySize(
          (await replica?.complete(ready, signal)) ?? ready,
          this.#options.maxRequestBytes,
        ))
          await bisectBatch(
            part,
            (batch) => this.#store(batch, reject, context),
            ({ record }, error) => reject('malformed', record, error),
          );
        const stored = encoded.slice(0, count).filter(({ action }) => !rejected.has(action.record));
        await this.#rejectTruncated(index, stored, reject, signal);
        remaining = items.slice(count);
      }
    }
    const last = actions.findLast(({ record }) => !rejected.has(record));
    if (last !== undefined) await currentIndexes?.note(last.record, signal);
  }

  /**
   * A dynamic template maps a field when its first document arrives. If another task's 10 has arrived just
   * before our 0.5, the search engine has indexed 0 without an error. Only the mapping shows that afterwards.
   */
  async #rejectTruncated(
    index: string,
    stored: readonly Encoded[],
    reject: RejectHandler,
    signal: AbortSignal,
  ): Promise<void> {
    const actions = stored.filter(hasNewFraction).map(({ action }) => action);
    if (actions.length === 0) return;
    const mapping = await this.#options.catalog.mapping(index, signal);
    this.#encode(actions, mapping, signal, (kind, record, error) => {
      if (!(error instanceof DataError)) throw error;
      const detail =
        'The field was mapped during the write, so the document is stored, and only its _source is exact.';
      reject(kind, record, new DataError(`${error.message} ${detail}`));
    });
  }

  /** Maps the new fields, and encodes the documents for the mapping that the index has afterwards. */
  async #prepare(
    index: string,
    actions: readonly BulkAction[],
    reject: RejectHandler,
    signal: AbortSignal,
  ): Promise<readonly Encoded[]> {
    const { catalog, events, replica } = this.#options;
    const records = actions.map(({ record }) => record);
    const { bulk } = this.#assignment(signal);
    const hasTimestamp = needsTimestamp(records[0]!.topic, bulk);
    const hasRecordFields = isEvent(records[0]!.topic, bulk) && records[0]!.bytes !== undefined;
    const readMapping = () =>
      replica?.readMapping(index, actions, signal) ??
      events.readMapping(index, { records, hasTimestamp, hasRecordFields }, signal);
    let mapping: MappingNode;
    try {
      mapping = await readMapping();
    } catch (error) {
      for (const { record } of actions) reject('invalid', record, error);
      return [];
    }
    const encoded = await this.#place(index, mapping, this.#encode(actions, mapping, signal, reject), {
      reject,
      signal,
    });
    const withNewFields = documentsIntroducingFields(encoded.filter(hasNewFields));
    if (withNewFields.length === 0) return encoded;
    let fields = listFields(mapping);
    // One document can make the mapping update fail, for example by exceeding the field limit. That failure
    // is ignored here, because the document's bulk item fails later.
    await bisectBatch(
      withNewFields,
      async (part) => {
        const update = mappingUpdate(part, this.#options.keywordLength)!;
        const merged = fields.union(listFields(update));
        const fits =
          merged.size <= DEFAULT_FIELD_LIMIT || merged.size <= (await catalog.fieldLimit(index, signal));
        if (!fits || !(await catalog.addFields(index, update, signal)))
          throw new RecordError('mapping rejected');
        fields = merged;
      },
      () => {},
    );
    mapping = await readMapping();
    const accepted = encoded.map(({ action }) => action);
    return await this.#place(index, mapping, this.#encode(accepted, mapping, signal, reject), {
      reject,
      signal,
    });
  }

  #encode(
    actions: readonly BulkAction[],
    mapping: MappingNode,
    signal: AbortSignal,
    reject: RejectHandler,
  ): readonly Encoded[] {
    const { documentOptions } = this.#options;
    const { bulk } = this.#assignment(signal);
    const allowsTimestamp = acceptsTimestamp(mapping);
    const allowsRecordFields = acceptsRecordFields(mapping);
    return actions.flatMap((action): Encoded | [] => {
      const { record } = action;
      if (action.type === 'delete') return { action, document: undefined };
      try {
        const value = withoutUnavailableFields(action);
        const document = encodeDocument(value, record.valueSchema, mapping, documentOptions(record.topic));
        const hasTimestamp = bulk.usesDataStreams || (allowsTimestamp && needsTimestamp(record.topic, bulk));
        const fields = allowsRecordFields && isEvent(record.topic, bulk) ? toRecordFields(record) : undefined;
        if (!hasTimestamp && fields === undefined) return { action, document };
        const source = hasTimestamp
          ? withTimestamp(document.source, record, bulk.timeFields)
          : { ...document.source };
        return { action, document: { ...document, source: Object.assign(source, fields) } };
      } catch (error) {
        reject('malformed', record, error);
        return [];
      }
    });
  }

  async #place(
    index: string,
    mapping: MappingNode,
    encoded: readonly Encoded[],
    { reject, signal }: { readonly reject: RejectHandler; readonly signal: AbortSignal },
  ): Promise<readonly Encoded[]> {
    const documents = encoded.map(({ action, document }) => ({
      record: action.record,
      source: document?.source ?? {},
    }));
    const placements = await this.#options.events.place(index, mapping, documents, signal);
    return encoded.flatMap(({ action, document }, position): Encoded | [] => {
      const source = placements[position]!;
      if (!(source instanceof DataError))
        return { action, document: document && { source, newFields: document.newFields } };
      reject('malformed', action.record, source);
      return [];
    });
  }

  async #store(
    items: readonly BulkItem[],
    reject: RejectHandler,
    { signal, checkOwner }: WriteContext,
  ): Promise<void> {
    const results = await this.#send(items, signal);
    if (results.every(({ outcome }) => outcome === 'stored')) return;
    const failures: (readonly [RejectionReason, SinkRecord, Error])[] = [];
    // The conflicting items, by document id. They are resent with the stored version, so that they overwrite
    // the stored document. By default, the version is the record's offset, and offsets of different
    // partitions are not comparable. So a higher version does not prove that the stored document is newer.
    // Overwriting is also safe during a replay, because the newer record is replayed too and restores the
    // document.
    const overwrites = new Map<string | undefined, BulkItem>();
    for (const [position, result] of results.entries()) {
      const item = items[position]!;
      if (result.outcome === 'stored') overwrites.delete(item.id);
      else if (result.outcome === 'rejected') failures.push(['malformed', item.record, result.error]);
      else if (this.#options.replica !== undefined && haveSameOrigin(item.version!, result.storedVersion))
        continue;
      else if (this.#options.overwritesOnConflict)
        overwrites.set(item.id, { ...item, version: result.storedVersion });
      else failures.push(['conflict', item.record, result.error]);
    }
    if (overwrites.size > 0) {
      // A worker that has lost the partition must not replace what the new owner has written.
      signal.throwIfAborted();
      await checkOwner();
      const retries = [...overwrites.values()];
      // A second conflict is ignored. It means that another partition has just written a newer version of the
      // document.
      for (const [position, result] of (await this.#send(retries, signal)).entries())
        if (result.outcome === 'rejected')
          failures.push(['malformed', retries[position]!.record, result.error]);
    }
    for (const failure of failures) reject(...failure);
  }

  #send(items: readonly BulkItem[], signal: AbortSignal): Promise<readonly ItemResult[]> {
    const send = (alias?: string) => this.#sendBulk(items, alias, signal);
    return this.#assignment(signal).fence?.run(items[0]!.index, send) ?? send();
  }

  /**
   * Sends one bulk request.
   *
   * @throws RecordError if the search engine rejects the entire request for its size or syntax, or if a
   *   firewall blocks its content
   */
  async #sendBulk(
    items: readonly BulkItem[],
    alias: string | undefined,
    signal: AbortSignal,
  ): Promise<readonly ItemResult[]> {
    const body = formatBulk(items, alias);
    const { engine } = this.#options;
    const post = (text: string) => engine.send({ method: 'POST', path: BULK_PATH, body: text, signal });
    let response = await post(body);
    // A firewall has blocked the content if an empty request reaches the engine, and this one again does not.
    const canBeContent = isFirewallDenial(response) && (await post('\n')).text.includes('_exception"');
    if (canBeContent && isFirewallDenial((response = await post(body))))
      throw new RecordError(`A proxy blocks the document with 403: ${response.text.slice(0, 300)}`);
    if (response.status === 400 || response.status === 413)
      throw new RecordError(
        `The search engine rejected the request with ${response.status}: ${response.text.slice(0, 300)}`,
      );
    return readResponse(requireJson(response, 'write documents'), items, alias);
  }
}

function isFirewallDenial({ status, text }: HttpResponse): boolean {
  return status === 403 && !text.includes('_exception"');
}

function hasNewFields({ document }: Encoded): boolean {
  return document !== undefined && document.newFields.size > 0;
}

function hasNewFraction({ document }: Encoded): boolean {
  return document?.newFields.values().some(({ numberKind }) => numberKind === 'fraction') === true;
}

/** Names each field, because spreading the action is slow. */
function toItem({ record, type, index, id, version }: BulkAction, source: string | undefined): BulkItem {
  return { record, type, index, id, version, source };
}

/** Returns each document that introduces a new field, or that widens a new field from long to double. */
function documentsIntroducingFields(encoded: readonly Encoded[]): readonly EncodedDocument[] {
  const seen = new Map<string, string | undefined>();
  const objects = new Set<string>();
  // A field is either an object or a scalar. If the documents disagree, the first document with the field
  // decides. A mapping taken from a later document would make the search engine reject the earlier ones.
  const hasNoConflict = (path: string): boolean =>
    !objects.has(path) && !parentPaths(path).some((parent) => seen.has(parent));
  return encoded.flatMap(({ document }) => {
    if (document === undefined) return [];
    const introduced = [...document.newFields].filter(([path, { type }]) =>
      seen.has(path) ? seen.get(path) === 'long' && type === 'double' : hasNoConflict(path),
    );
    for (const [path, { type }] of introduced) {
      seen.set(path, type);
      for (const parent of parentPaths(path)) objects.add(parent);
    }
    return introduced.some(([, { type }]) => type !== undefined)
      ? [{ ...document, newFields: new Map(introduced) }]
      : [];
  });
}

/** Returns `a` and `a.b` for `a.b.c`. MAX_MAPPED_DEPTH bounds the work for a field name with many dots. */
function parentPaths(path: string): readonly string[] {
  const names = path.split('.', MAX_MAPPED_DEPTH);
  return names.slice(1).map((_, position) => names.slice(0, position + 1).join('.'));
}

/**
 * Returns how many documents can be sent before the mapping must be read again. Dynamic mapping can create an
 * integer field for one document, and that field would truncate a fraction in a later document.
 */
function safePrefixLength(encoded: readonly Encoded[]): number {
  const integers = new Set<string>();
  for (const [position, { document }] of encoded.entries()) {
    for (const [path, { numberKind }] of document?.newFields ?? []) {
      if (numberKind === 'fraction' && integers.has(path)) return position;
      if (numberKind === 'integer') integers.add(path);
    }
  }
  return encoded.length;
}
