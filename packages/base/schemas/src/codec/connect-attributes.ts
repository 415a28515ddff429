// Reads and writes the `connect.*` attributes of a registered schema. Confluent's converters use them to
// store a Connect schema's name, version and parameters. The attributes also carry Debezium's logical types.

import { type DataSchema, isPlainObject } from '../data/schema.ts';

type Metadata = Pick<DataSchema, 'name' | 'version' | 'parameters'>;

/** Reads the `connect.*` attributes of a type in a registered schema. Malformed attributes are ignored. */
export function readConnectAttributes(attributes: Readonly<Record<string, unknown>>): Metadata {
  const { 'connect.name': name, 'connect.version': version, 'connect.parameters': parameters } = attributes;
  const hasValidParameters =
    isPlainObject(parameters) && Object.values(parameters).every((item) => typeof item === 'string');
  return {
    ...(typeof name === 'string' ? { name } : {}),
    ...(Number.isSafeInteger(version) ? { version: version as number } : {}),
    ...(hasValidParameters ? { parameters: parameters as Readonly<Record<string, string>> } : {}),
  };
}

/**
 * The inverse of readConnectAttributes(). Absent attributes are undefined, so JSON.stringify() omits them.
 */
export function toConnectAttributes({ name, version, parameters }: Metadata): Record<string, unknown> {
  return { 'connect.version': version, 'connect.parameters': parameters, 'connect.name': name };
}
