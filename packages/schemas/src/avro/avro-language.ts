// The Avro implementation of SchemaLanguage. The compatibility rules are not implemented yet.

import { parseJson } from '../data/json.ts';
import { InvalidSchemaError, type SchemaLanguage } from '../language.ts';
import { AvroSchemaParser } from './avro-type.ts';

export const avroLanguage: SchemaLanguage = {
  parse({ text, references }) {
    try {
      const parser = new AvroSchemaParser(true);
      for (const reference of references) parser.parse(reference.text);
      const type = parser.parse(text);
      const canonical = JSON.stringify(parseJson(text));
      return {
        canonical: () => canonical,
        normalized: () => canonical,
        format: () => undefined,
        recordNames: () => (type.kind === 'record' ? [type.name] : []),
      };
    } catch (error) {
      throw new InvalidSchemaError((error as Error).message, { cause: error });
    }
  },
  compare: () => [],
};
