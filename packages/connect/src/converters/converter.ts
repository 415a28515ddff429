// What a converter is: it makes data of the bytes of a key or a value, and bytes of data. Names and settings are Kafka Connect's.
//
//     value.converter: org.apache.kafka.connect.json.JsonConverter        or json
//     value.converter.schemas.enable: false
//
// Must stay true: null stays null (a record that deletes); bytes that are not of that kind throw, and the record is refused, not the batch.

import type { Clock } from '@moldau/runtime';
import { RetriableError } from '../connector.ts';
import type { Data } from '../data/schema.ts';
import type { Settings, SettingsOf } from '../settings/setting.ts';

export interface Converter {
  /** A promise only where something has to be asked for. @throws ConverterWaits; what is wrong with the bytes */
  read(bytes: Uint8Array, topic: string): Data | Promise<Data>;
  /** @throws ConverterWaits; what is wrong with the data */
  write(data: Data, topic: string): Uint8Array | null | Promise<Uint8Array | null>;
}

export interface ConverterUse {
  readonly part: 'key' | 'value';
  /** It was named by Kafka Connect's class, whose defaults are meant then. */
  readonly byClass: boolean;
  readonly clock: Clock;
}

export interface ConverterDefinition<S extends Settings = Settings> {
  readonly name: string;
  readonly doc: string;
  /** Kafka Connect's classes. */
  readonly classes: readonly string[];
  readonly settings: S;
  check?(settings: SettingsOf<S>): readonly string[];
  open(settings: SettingsOf<S>, use: ConverterUse): Converter;
}

export function defineConverter<const S extends Settings>(
  definition: { readonly settings: S } & Omit<ConverterDefinition<NoInfer<S>>, 'settings'>,
): ConverterDefinition<S> {
  return definition;
}

/** Nothing is wrong with the record: what the converter needs to know cannot be asked for now. */
export class ConverterWaits extends RetriableError {
  override readonly name = 'ConverterWaits';
}
