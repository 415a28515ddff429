// Finds the format and the types of a topic's values, from a sample and from the versions of its subject.

import { isText } from '@moldau/schemas/client/record-decoder';
import { DataError } from '@moldau/schemas/data/data-error';
import { type Data, type DataSchema, isPlainObject } from '@moldau/schemas/data/schema';
import { NoticeLog } from '../columns/notice-log.ts';
import { TypeInference } from '../columns/type-inference.ts';
import { QueryError } from '../query-error.ts';
import type { OffsetRange, TopicSource } from '../source/topic-source.ts';
import { countOffsets, readRecords, type TopicRecord } from './read-records.ts';
import { RECORD_FORMATS, type RecordFormat, TopicDecoder } from './topic-decoder.ts';
import { sampleRecords } from './sample-records.ts';
import type { TableContext, TableReference } from './table.ts';

export interface InspectedTopic {
  readonly ranges: readonly OffsetRange[];
  readonly keys: TopicDecoder;
  readonly values: TopicDecoder;
  readonly inference: TypeInference;
  /** Whether the topic can have plain JSON that the inference has not seen. */
  readonly isSampled: boolean;
  /** The known schemas of the values, newest first. */
  readonly schemas: readonly DataSchema[];
}

interface TopicOptions {
  readonly format?: RecordFormat;
  readonly key_format?: RecordFormat;
  readonly sample?: 'all';
}

const OPTION_VALUES = new Map<string, readonly string[]>([
  ['format', RECORD_FORMATS],
  ['key_format', RECORD_FORMATS],
  ['sample', ['all']],
]);
/** If this fraction of a sample is structured, the other records are undecodable rather than text. */
const MIN_STRUCTURED_FRACTION = 0.25;

/** @throws QueryError INVALID_QUERY if an option is invalid */
export async function inspectTopic(
  topic: string,
  namedArguments: TableReference['options'],
  context: TableContext,
): Promise<InspectedTopic> {
  const { source } = context;
  const options = parseOptions(namedArguments);
  const { ranges } = await source.describeTopic(topic);
  const keys = new TopicDecoder(source, topic, 'key', options.key_format);
  const inference = new TypeInference();
  let values = new TopicDecoder(source, topic, 'value', options.format);
  const sample = values.fixedSchema === undefined ? await sampleRecords(source, topic) : [];
  await values.prepare(sample);
  const decoded = sample.flatMap((record) => values.tryDecode(record) ?? []);
  if (options.format === undefined && !isStructured(values, sample, decoded))
    values = plainDecoder(source, topic, sample);
  if (values.fixedSchema !== undefined) {
    inference.add({ schema: values.fixedSchema, value: null });
    return { ranges, keys, values, inference, schemas: [values.fixedSchema], isSampled: false };
  }
  // Plain JSON must not depend on the registry.
  const declared = values.usesRegistry || sample.length === 0 ? await describeVersions(values, decoded) : [];
  const schemas = [...new Set([...declared, ...decoded.toReversed()].flatMap(({ schema }) => schema ?? []))];
  for (const schema of schemas) inference.addVersion(schema);
  addAll(inference, [...declared, ...decoded]);
  if (options.sample === 'all')
    for await (const records of readRecords({ context, topic, ranges, notices: new NoticeLog(topic) })) {
      await values.prepare(records);
      addAll(
        inference,
        records.flatMap((record) => values.tryDecode(record) ?? []),
      );
    }
  const isSampled =
    options.sample === undefined &&
    sample.length < countOffsets(ranges) &&
    decoded.some(({ schema }) => schema === undefined);
  return { ranges, keys, values, inference, schemas, isSampled };
}

function parseOptions(options: TableReference['options']): TopicOptions {
  for (const [name, value] of Object.entries(options)) {
    const allowed = OPTION_VALUES.get(name);
    if (allowed?.includes(value) === true) continue;
    throw new QueryError(
      'INVALID_QUERY',
      allowed === undefined
        ? `The option "${name}" is unknown. The options are: ${[...OPTION_VALUES.keys()].join(', ')}.`
        : `The option "${name}" cannot be '${value}'. Its values are: ${allowed.join(', ')}.`,
    );
  }
  return options;
}

/** A line of text such as `404` is also JSON, so scalars count only if the whole sample is JSON. */
function isStructured(
  values: TopicDecoder,
  sample: readonly TopicRecord[],
  decoded: readonly Data[],
): boolean {
  const structured = decoded.filter(
    ({ schema, value }) => schema !== undefined || isPlainObject(value) || Array.isArray(value),
  );
  const count = Math.max(structured.length, sample.filter((record) => values.namesSchema(record)).length);
  return decoded.length === sample.length || count >= sample.length * MIN_STRUCTURED_FRACTION;
}

function plainDecoder(source: TopicSource, topic: string, sample: readonly TopicRecord[]): TopicDecoder {
  return new TopicDecoder(
    source,
    topic,
    'value',
    sample.every(({ value }) => isText(value!)) ? 'text' : 'bytes',
  );
}

/** Of a .proto file, only the messages that the sample uses become columns. */
async function describeVersions(values: TopicDecoder, decoded: readonly Data[]): Promise<Data[]> {
  const names = decoded.length === 0 ? [undefined] : [...new Set(decoded.map(({ schema }) => schema?.name))];
  return await values.describeVersions(names);
}

function addAll(inference: TypeInference, values: readonly Data[]): void {
  for (const data of values)
    try {
      inference.add(data);
    } catch (error) {
      // A scan reports the malformed value.
      if (!(error instanceof DataError)) throw error;
    }
}
