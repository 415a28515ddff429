// The JSON Schema language.

import { DataError } from '../data/data-error.ts';
import { isObject, parseJson } from '../data/json.ts';
import { InvalidSchemaError, type SchemaLanguage } from '../language.ts';

export const jsonSchemaLanguage: SchemaLanguage = {
  parse({ text }) {
    let root: unknown;
    try {
      root = parseJson(text);
    } catch (error) {
      throw error instanceof DataError ? new InvalidSchemaError(error.message, { cause: error }) : error;
    }
    if (!isObject(root) && typeof root !== 'boolean')
      throw new InvalidSchemaError('A JSON Schema must be an object or a boolean.');
    return {
      canonical: () => JSON.stringify(root),
      normalized: () => JSON.stringify(root),
      format: () => undefined,
      recordNames: () => (isObject(root) && typeof root.title === 'string' ? [root.title] : []),
    };
  },
  compare: () => [],
};
