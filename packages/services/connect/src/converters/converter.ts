// A converter translates between the bytes of a key or value and `Data` (a value with an optional schema).
// Converter class names and configs are those of Kafka Connect:
//
//     value.converter: org.apache.kafka.connect.json.JsonConverter        or json
//     value.converter.schemas.enable: false
//
// Invariants:
// - A tombstone stays a tombstone.
// - A DataError rejects one record, never its batch.

import type { Clock } from '@moldau/runtime';
import type { KafkaCredentials } from '@moldau/schemas/client/kafka-credentials';
import type { Data } from '@moldau/schemas/data/schema';
import type { DefaultRegistry } from '../config/parse-config.ts';
import type { ConfigDef, ParsedConfig } from '../config/config-def.ts';
import type { ConfigSection } from '../config/parse-config.ts';
import { RetriableError } from '../api/connector.ts';
import type { ConverterRegistry } from '../api/converter-registry.ts';

/**
 * Deserializes and serializes keys or values. Both methods return a promise only when they need to call a
 * schema registry. They throw:
 * - DataError if the record is invalid;
 * - RegistryUnavailableError if the registry is unavailable;
 * - ConnectorFailure if the registry is misconfigured.
 */
export interface Converter {
  /** True if `write` checks a struct against its schema itself, and accepts whatever conform() does. */
  readonly checksStructs?: boolean;
  readonly registry?: ConverterRegistry;
  read(bytes: Uint8Array, topic: string): Data | Promise<Data>;
  /** @param isExternal see `SourceRecord.hasExternalSchemas` */
  write(data: Data, topic: string, isExternal?: boolean): Uint8Array | null | Promise<Uint8Array | null>;
  /** Like `write`, with the schema id of `original`, so that it registers nothing. */
  rewrite?(original: Uint8Array, data: Data): Promise<Uint8Array>;
}

export interface ConverterContext {
  readonly part: 'key' | 'value';
  /** Whether the config selects the converter by its Java class name. If so, that class's defaults apply. */
  readonly selectedByClassName: boolean;
  readonly clock: Clock;
  /** The paths from which the converter may read keystores. Default: all. */
  readonly allowedPaths?: readonly string[] | undefined;
  /** Set if the config names no registry. */
  readonly registry?: DefaultRegistry | undefined;
  /** The credentials of the Kafka client. Only `SASL_INHERIT` uses them. */
  readonly kafkaCredentials?: KafkaCredentials | undefined;
}

export interface ConverterDefinition<S extends ConfigDef = ConfigDef> extends ConfigSection<S> {
  readonly name: string;
  readonly doc: string;
  /** The Java classes that this converter replaces. */
  readonly classes: readonly string[];
  open(config: ParsedConfig<S>, context: ConverterContext): Converter;
}

export function defineConverter<const S extends ConfigDef>(
  definition: { readonly configDef: S } & Omit<ConverterDefinition<NoInfer<S>>, 'configDef'>,
): ConverterDefinition<S> {
  return definition;
}

const NO_REGISTRY = 'this converter does not use a schema registry';

/**
 * Schema registry configs. They are often left in the config of a converter that uses no registry. Such a
 * converter ignores them, as in Kafka Connect.
 */
export const NO_REGISTRY_CONFIGS = { 'schema.registry.': NO_REGISTRY, 'basic.auth.': NO_REGISTRY };
export const NO_ENVELOPE_CONFIGS = { 'schemas.enable': 'only the JSON converter has an envelope' };

/** The schema registry is unavailable. The record is not at fault, and the conversion is retried. */
export class RegistryUnavailableError extends RetriableError {
  override readonly name = 'RegistryUnavailableError';
}
