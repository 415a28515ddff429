// Describes the schema registry of a converter, which a source can use too.

import type { RegistryClient } from '@moldau/schemas/client/registry-client';

/** The client has the converter's credentials and TLS options. */
export interface ConverterRegistry {
  readonly urls: readonly string[];
  /** Only its methods, because the class has another identity in each published package. */
  readonly client: Pick<RegistryClient, 'lookup' | 'register'>;
}
