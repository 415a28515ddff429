// The asynchronous interface through which a registry parses and compares untrusted schemas.
//
// Invariant: arguments and results are plain data, because they can cross to a worker thread.

import type {
  CompatibilityPolicy,
  Direction,
  Incompatibility,
  SchemaSource,
  SchemaType,
} from '../language.ts';

export interface TypedSource extends SchemaSource {
  readonly type: SchemaType;
}

/** The results of the ParsedSchema methods with the same names. */
export interface SchemaAnalysis {
  readonly canonical: string;
  readonly normalized: string;
  readonly recordNames: readonly string[];
  readonly fieldNames: readonly string[];
}

interface Comparison {
  readonly next: TypedSource;
  readonly previous: readonly TypedSource[];
  readonly directions: readonly Direction[];
  readonly policy: CompatibilityPolicy;
}

export interface Violation extends Incompatibility {
  /** The index in `Comparison.previous`. */
  readonly previousIndex: number;
  readonly direction: Direction;
}

/** Too many schemas are waiting for analysis. The caller should retry later. */
export class AnalyzerBusyError extends Error {
  override readonly name = 'AnalyzerBusyError';
}

/**
 * Methods reject with InvalidSchemaError if a schema is invalid or exceeds the time or memory limit, and with
 * AnalyzerBusyError. Waiting jobs are served round-robin by `owner`, which identifies the client.
 */
export interface SchemaAnalyzer {
  analyze(schema: TypedSource, options: { readonly isNew: boolean }, owner?: string): Promise<SchemaAnalysis>;
  /** Resolves to an empty array if `next` is compatible with every previous schema in every direction. */
  compare(comparison: Comparison, owner?: string): Promise<readonly Violation[]>;
  /** Resolves to undefined if the schema's language has no such format. */
  format(schema: TypedSource, name: string, owner?: string): Promise<string | undefined>;
  /** Resolves to the text of `next` with the inline tags of `previous`. Both must have the same type. */
  propagateTags(previous: TypedSource, next: TypedSource, owner?: string): Promise<string>;
  close(): Promise<void>;
}
