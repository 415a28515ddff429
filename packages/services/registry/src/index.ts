// The public API of @moldau/registry: a client for schema registries, and serdes for typed topics.
//
// Invariant: this entry point loads neither the server nor the code of any schema format.

export {
  type CompatibilityLevel,
  type CompatibilityResult,
  RegistryError,
  type RegistryMode,
  type ResolvedSchema,
  type SchemaDefinition,
  type SchemaReference,
  type SchemaVersion,
  type StoredSchema,
  type SubjectConfig,
} from '@moldau/schemas/client/registry-client';
export type { RegistrySerde } from './serde/registry-serde.ts';
export { SchemaRegistry, type SchemaRegistryOptions } from './serde/schema-registry.ts';
export type {
  AvroOptions,
  JsonSchemaOptions,
  LocalReference,
  ProtobufOptions,
  SerdeOptions,
} from './serde/serde-options.ts';
export { validatedJson, type ValidatedJsonOptions } from './serde/validated-json.ts';
