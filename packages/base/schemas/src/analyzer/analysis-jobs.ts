// Runs the jobs of a SchemaAnalyzer synchronously, with a cache of parsed schemas.
//
// Invariants:
// - Jobs and outcomes are plain data.
// - The cache holds at most MAX_CACHED_SCHEMAS schemas, whose texts total at most MAX_CACHED_CHARACTERS.
//   The total includes the references and the built-in files that each schema imports.

import { avroLanguage } from '../avro/avro-language.ts';
import { jsonSchemaLanguage } from '../json-schema/json-schema-language.ts';
import { InvalidSchemaError, type ParsedSchema, type SchemaLanguage, type SchemaType } from '../language.ts';
import { protobufLanguage } from '../protobuf/protobuf-language.ts';
import type { TypedSource } from './analyzer.ts';
import type { AnalysisJob, AnalysisOutcome, AnalysisResults } from './job-analyzer.ts';

const MAX_CACHED_SCHEMAS = 1000;
/** A parsed schema can be 50 times as large as its text, and the cache counts towards the heap limit. */
const MAX_CACHED_CHARACTERS = 1024 * 1024;

const LANGUAGES: Readonly<Record<SchemaType, SchemaLanguage>> = {
  AVRO: avroLanguage,
  PROTOBUF: protobufLanguage,
  JSON: jsonSchemaLanguage,
};

export class AnalysisJobs {
  /** The least recently used schema is first. */
  readonly #cache = new Map<string, ParsedSchema>();
  #cachedCharacters = 0;

  /** Throws only if a language has a bug. */
  run(job: AnalysisJob): AnalysisOutcome {
    try {
      return { result: this.#run(job) };
    } catch (error) {
      if (error instanceof InvalidSchemaError) return { invalid: error.message };
      // V8 has no code for a stack overflow, so only the message distinguishes it from other RangeErrors.
      if (error instanceof RangeError && error.message.includes('call stack'))
        return { invalid: 'The schema is nested too deeply. Use fewer levels of nesting and references.' };
      throw error;
    }
  }

  #run(job: AnalysisJob): AnalysisResults[AnalysisJob['kind']] {
    if (job.kind === 'format') return this.#parse(job.schema, false).format(job.name);
    if (job.kind === 'analyze') {
      const parsed = this.#parse(job.schema, job.isNew);
      return {
        canonical: parsed.canonical(),
        normalized: parsed.normalized(),
        recordNames: parsed.recordNames(),
        fieldNames: parsed.fieldNames(),
      };
    }
    const previous = this.#parse(job.previous, false);
    if (job.kind === 'propagateTags') return LANGUAGES[job.next.type].propagateTags(previous, job.next);
    const next = this.#parse(job.next, false);
    return LANGUAGES[job.next.type].compare(previous, next, job.direction, job.policy);
  }

  #parse({ type, text, references }: TypedSource, isNew: boolean): ParsedSchema {
    const key = JSON.stringify([type, isNew, text, references]);
    const parsed = this.#cache.get(key) ?? LANGUAGES[type].parse({ text, references }, { isNew });
    const length = cachedLength(key, parsed);
    if (length > MAX_CACHED_CHARACTERS) return parsed;
    if (!this.#cache.delete(key)) this.#cachedCharacters += length;
    this.#cache.set(key, parsed);
    for (const [oldest, schema] of this.#cache) {
      if (this.#cache.size <= MAX_CACHED_SCHEMAS && this.#cachedCharacters <= MAX_CACHED_CHARACTERS) break;
      this.#cache.delete(oldest);
      this.#cachedCharacters -= cachedLength(oldest, schema);
    }
    return parsed;
  }
}

function cachedLength(key: string, { builtInLength = 0 }: ParsedSchema): number {
  return key.length + builtInLength;
}
