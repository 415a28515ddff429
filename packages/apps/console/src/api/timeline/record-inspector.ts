// Decides whether a record belongs to a timeline, and describes it as an entry.
//
// Invariant: a record that might match but cannot be examined leaves a gap.
import { type RecordBytes, tryDecodeUtf8 } from '@moldau/client/record-lines';
import { LazyHeaders } from '@moldau/client/records';
import { findOrigin, restoreRetry, RETRY_TOPIC_PREFIX } from '@moldau/client/service';
import { JOB_ID_HEADER } from '@moldau/protocol/records/job';
import { isText } from '@moldau/schemas/client/record-decoder';
import { MAX_PARSED_BYTES, type PayloadDecoder } from '../records/payload-decoder.ts';
import type { Findings } from './findings.ts';
import { KeyMatcher, parsePayload } from './key-matcher.ts';
import { readRowEvent, RowChanges, shorten } from './row-changes.ts';
import type { Match, RowChange, TimelineEntry } from './timeline-contract.ts';

const MAX_HEADER_LENGTH = 1000;
const TOO_LARGE = 'The record is too large or too deeply nested.';
/** The sizes of integers and UUIDs, which need no schema. */
const BINARY_ID_BYTES = new Set([4, 8, 16]);

type Part = 'key' | 'value';

/** The inspector of one topic. A schedule is passed as the record that its target will receive. */
export class RecordInspector {
  readonly #topic: string;
  readonly #findings: Findings;
  readonly #decoder: PayloadDecoder;
  readonly #queues: ReadonlyMap<string, string>;
  readonly #matcher: KeyMatcher;
  readonly #changes = new RowChanges();

  constructor(
    topic: string,
    findings: Findings,
    decoder: PayloadDecoder,
    queues: ReadonlyMap<string, string>,
  ) {
    this.#topic = topic;
    this.#findings = findings;
    this.#decoder = decoder;
    this.#queues = queues;
    this.#matcher = new KeyMatcher(findings.search.key);
  }

  /** Adds a record of an ordinary topic to the findings if it matches. */
  visit(record: RecordBytes): Promise<undefined> | undefined {
    const findings = this.#findings;
    const isDelivery = findings.confirmDelivery(record);
    if (record.timestamp < findings.search.from || record.timestamp > findings.search.to) return undefined;
    return this.withSchemas(record, () => {
      const match = this.match(record);
      if (match !== undefined || isDelivery) findings.add(this.describe(record, match ?? { by: 'origin' }));
      else if (findOrigin(record)?.isComplete === false)
        findings.addIfOriginMatches(this.describe(record, { by: 'origin' }));
    });
  }

  /** Calls `inspect` once the record's schemas are loaded, which is usually at once. */
  withSchemas(record: RecordBytes, inspect: () => undefined): Promise<undefined> | undefined {
    return this.#decoder.prepare(record)?.then(inspect) ?? inspect();
  }

  match(record: RecordBytes, scheduleId = ''): Match | undefined {
    if (this.#matcher.matchesName(headerText(record, JOB_ID_HEADER) ?? '')) return { by: 'job-id' };
    const inKey = this.#find(record, 'key');
    if (inKey !== undefined) return { by: 'key', field: shorten(inKey.field) || undefined };
    if (this.#matcher.matchesName(scheduleId)) return { by: 'schedule-id' };
    const { fields } = this.#findings.search;
    const inValue = fields === 'none' ? undefined : this.#find(record, 'value');
    if (inValue === undefined) return undefined;
    if (inValue.isId || fields === 'all') return { by: 'value', field: shorten(inValue.field) || undefined };
    this.#findings.otherMatches += 1;
    return undefined;
  }

  describe(record: RecordBytes, match: Match): TimelineEntry {
    const preview = this.#decoder.preview(record);
    const retry = readRetry(record);
    const queue = this.#queues.get((retry ?? preview.origin ?? record).topic);
    const job = queue === undefined ? undefined : { queue, id: headerText(record, JOB_ID_HEADER) };
    const entry = { ...preview, topic: this.#topic, match, retry, job, groups: [] };
    if (retry !== undefined) return { ...entry, kind: 'retry' };
    if (record.topic !== this.#topic) return { ...entry, kind: 'schedule' };
    if (preview.origin !== undefined) return { ...entry, kind: 'dead-letter' };
    if (job !== undefined) return { ...entry, kind: 'job' };
    if (record.value === null) return { ...entry, kind: 'tombstone' };
    const change = this.#readChange(record, match);
    return { ...entry, kind: change === undefined ? 'event' : 'change', change };
  }

  reportUndecodable({ partition, offset }: RecordBytes, reason: string): undefined {
    this.#findings.addGap(this.#topic, 'undecodable', `Partition ${partition}, offset ${offset}: ${reason}`);
  }

  #find(record: RecordBytes, part: Part): ReturnType<KeyMatcher['find']> {
    const bytes = record[part];
    if (bytes === null) return undefined;
    if (this.#matcher.matchesBinary(bytes)) return { field: '', isId: part === 'key' };
    if (bytes.length > MAX_PARSED_BYTES) return this.reportUndecodable(record, TOO_LARGE);
    const { json, error } = this.#decoder.decode(record, part);
    const text = json ?? (isText(bytes) ? tryDecodeUtf8(bytes) : undefined);
    if (text === undefined || error !== undefined)
      return error === undefined && BINARY_ID_BYTES.has(bytes.length)
        ? undefined
        : this.reportUndecodable(record, error ?? `The ${part} is binary and has no schema.`);
    if (!this.#matcher.mayContain(text)) return undefined;
    return this.#withinLimits(record, text, () => this.#matcher.find(text));
  }

  #readChange(record: RecordBytes, { by }: Match): RowChange | undefined {
    if (record.value!.length > MAX_PARSED_BYTES) return this.reportUndecodable(record, TOO_LARGE);
    const text = this.#decoder.decode(record, 'value').json ?? tryDecodeUtf8(record.value!) ?? '';
    return this.#withinLimits(record, text, () => {
      const event = readRowEvent(parsePayload(text), record.headers);
      // A row that matches by its value can have other events that do not match.
      const rowKey =
        by === 'key' ? `${record.partition}/${Buffer.from(record.key!).toString('latin1')}` : undefined;
      return event && this.#changes.describe(event, rowKey);
    });
  }

  #withinLimits<Result>(record: RecordBytes, text: string, parse: () => Result): Result | undefined {
    try {
      if (text.length <= MAX_PARSED_BYTES) return parse();
    } catch (error) {
      if (!(error instanceof RangeError)) throw error;
    }
    return this.reportUndecodable(record, TOO_LARGE);
  }
}

export function headerText({ headers }: RecordBytes, name: string): string | undefined {
  const bytes = headers.findLast(([each]) => each === name)?.[1];
  return bytes ? Buffer.from(bytes.subarray(0, MAX_HEADER_LENGTH)).toString() : undefined;
}

function readRetry(record: RecordBytes): TimelineEntry['retry'] {
  if (!record.topic.startsWith(RETRY_TOPIC_PREFIX)) return undefined;
  const {
    record: first,
    attempts,
    lastError,
  } = restoreRetry({ ...record, headers: LazyHeaders.of(record.headers) });
  const error = lastError && shorten(lastError, MAX_HEADER_LENGTH);
  const { topic, partition, offset } = first;
  return { topic: shorten(topic, MAX_HEADER_LENGTH), partition, offset, attempts, error };
}
