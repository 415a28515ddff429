// The built-in converters.

import type { ConverterDefinition } from './converter.ts';
import { jsonConverter } from './json-converter.ts';
import { PLAIN_CONVERTERS } from './plain-converters.ts';
import { REGISTRY_CONVERTERS } from './registry/registry-converters.ts';

export const CONVERTERS: readonly ConverterDefinition[] = [
  jsonConverter,
  ...PLAIN_CONVERTERS,
  ...REGISTRY_CONVERTERS,
];
