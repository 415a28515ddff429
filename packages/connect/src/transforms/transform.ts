// What a transform is: it changes records between a topic and a connector, or drops them. Names, settings and what they do are Kafka Connect's.
//
//     transforms: route
//     transforms.route.type: org.apache.kafka.connect.transforms.RegexRouter        or RegexRouter
//     transforms.route.regex: ...
//
// Most are for keys and for values: `Cast$Key`, `Cast$Value`.

import type { HeaderValue } from '@moldau/client';
import type { Data, DataSchema, FieldSchema } from '../data/schema.ts';
import { defaultOf } from '../data/conform.ts';
import { flag, type Settings, type SettingsOf } from '../settings/setting.ts';

/** A record between the converters and the connector. */
export interface DataRecord {
  readonly topic: string;
  /** undefined, as the offset: it is on its way to the topic. */
  readonly partition: number | undefined;
  readonly offset: number | undefined;
  /** ms since 1970. */
  readonly timestamp: number | undefined;
  readonly key: Data;
  readonly value: Data;
  readonly headers: readonly (readonly [name: string, value: HeaderValue])[];
}

/** undefined: the record is dropped. @throws when it cannot be done to this record, which is refused then */
export type Transform = (record: DataRecord) => DataRecord | undefined;

export type Part = 'key' | 'value';

export interface TransformDefinition<S extends Settings = Settings> {
  readonly name: string;
  /** Of one that is not Kafka Connect's: its Java class. */
  readonly className?: string;
  readonly doc: string;
  /** Whether there is one for keys and one for values. */
  readonly ofParts: boolean;
  readonly settings: S;
  /** What no single setting can tell: problems as sentences. */
  check?(settings: SettingsOf<S>): readonly string[];
  open(settings: SettingsOf<S>, part: Part): Transform;
}

/** For whole records. */
export function defineTransform<const S extends Settings>(
  definition: { readonly settings: S } & Omit<TransformDefinition<NoInfer<S>>, 'ofParts' | 'settings'>,
): TransformDefinition<S> {
  return { ...definition, ofParts: false };
}

interface PartDefinition<S extends Settings> extends Omit<TransformDefinition<S>, 'ofParts' | 'open'> {
  /** `record`: that which has the data. */
  open(settings: SettingsOf<S>): (data: Data, record: DataRecord) => Data;
}

/** For keys and for values. */
export function definePartTransform<const S extends Settings>(
  definition: { readonly settings: S } & Omit<PartDefinition<NoInfer<S>>, 'settings'>,
): TransformDefinition<S> {
  return {
    ...definition,
    ofParts: true,
    open(settings, part) {
      const change = definition.open(settings);
      return (record) => {
        const data = record[part];
        const changed = change(data, record);
        return changed === data ? record : { ...record, [part]: changed };
      };
    },
  };
}

/** Many transforms have it. */
export const NULL_TO_DEFAULT = {
  'replace.null.with.default': flag('whether a field that is null has the default of its schema', {
    default: true,
  }),
};

export type Fields = Readonly<Record<string, unknown>>;

/** The fields of an object. @throws TypeError when it has none */
export function fieldsOf({ schema, value }: Data): Fields {
  const right = schema === undefined ? isObject(value) : schema.type === 'struct' && isObject(value);
  if (right) return value as Fields;
  throw new TypeError(
    `it has to be an object with fields, and is ${schema?.type ?? (value === null ? 'null' : typeof value)}`,
  );
}

/** Not an array, bytes, a Date, a Map. */
export function isObject(value: unknown): value is Fields {
  return Object.prototype.toString.call(value) === '[object Object]';
}

export function fieldSchema(schema: DataSchema | undefined, name: string): FieldSchema | undefined {
  return schema?.fields?.find(({ field }) => field === name);
}

/** A value, or the default of its schema if that is wanted and it is null. */
export function orDefault(value: unknown, schema: DataSchema | undefined, wanted: boolean): unknown {
  return value ?? (wanted && schema !== undefined ? defaultOf(schema) : undefined) ?? null;
}
