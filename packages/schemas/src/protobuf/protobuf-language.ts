// The Protobuf implementation of SchemaLanguage. Descriptors and compatibility rules are not implemented yet.

import { InvalidSchemaError, type SchemaLanguage } from '../language.ts';
import { parseProto } from './protobuf-schema.ts';

export const protobufLanguage: SchemaLanguage = {
  parse(source) {
    try {
      const names = parseProto(source).map(({ fullName }) => fullName.slice(1));
      return {
        canonical: () => source.text,
        normalized: () => source.text,
        format: () => undefined,
        recordNames: () => names,
      };
    } catch (error) {
      throw new InvalidSchemaError((error as Error).message, { cause: error });
    }
  },
  compare: () => [],
};
