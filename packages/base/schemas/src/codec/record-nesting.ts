// Limits how far nested Avro records and Protobuf messages ("records" below) are expanded into a DataSchema.
// Those formats allow recursive types and types whose expansion is exponential, but a DataSchema is a finite
// tree.
//
// A record that is expanded into a struct is called "typed". Any other record is "untyped" and becomes a
// `json` value. A record is untyped if it is nested in a record of its own type, or if it is nested deeper
// than `typedDepth`. expandSchema() lowers `typedDepth` until the schema fits in MAX_SCHEMA_FIELDS.
// Everything inside an untyped record is untyped too.
// Invariant: the schema builder and the decoder apply the same rule, so values always match the schema.

import { DataError } from '../data/data-error.ts';
import type { DataSchema } from '../data/schema.ts';

const MAX_SCHEMA_FIELDS = 20_000;
const MAX_TYPED_DEPTH = 32;

/**
 * Tracks the typed records that enclose the current position in a traversal. Use one instance per traversal.
 */
export class RecordNesting {
  readonly #typedDepth: number;
  readonly #enclosingTypes: object[] = [];
  #fieldCount = 0;

  constructor(typedDepth: number) {
    this.#typedDepth = typedDepth;
  }

  /**
   * Enters a record and returns true. If the record is untyped at this position, returns false without
   * entering it.
   */
  tryEnter(type: object): boolean {
    if (this.#enclosingTypes.length >= this.#typedDepth || this.#enclosingTypes.includes(type)) return false;
    this.#enclosingTypes.push(type);
    return true;
  }

  leave(): void {
    this.#enclosingTypes.pop();
  }

  /**
   * Adds `count` to the number of fields that the schema builder has expanded. Throws if the total exceeds
   * MAX_SCHEMA_FIELDS. expandSchema() catches that error and retries with a lower `typedDepth`.
   */
  countFields(count: number): void {
    this.#fieldCount += count;
    if (this.#fieldCount > MAX_SCHEMA_FIELDS) throw new TooManyFields();
  }
}

class TooManyFields extends Error {}

/**
 * Builds a schema. Halves the number of typed nesting levels until the schema fits in MAX_SCHEMA_FIELDS.
 *
 * @throws DataError if the top-level record alone has too many fields
 */
export function expandSchema(build: (nesting: RecordNesting) => DataSchema): {
  readonly schema: DataSchema;
  readonly typedDepth: number;
} {
  for (let typedDepth = MAX_TYPED_DEPTH; typedDepth >= 1; typedDepth >>= 1)
    try {
      return { schema: build(new RecordNesting(typedDepth)), typedDepth };
    } catch (error) {
      if (!(error instanceof TooManyFields)) throw error;
    }
  throw new DataError(`The schema has more than ${MAX_SCHEMA_FIELDS} fields.`);
}
