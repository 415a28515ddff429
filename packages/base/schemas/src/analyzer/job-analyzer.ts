// Implements SchemaAnalyzer by dividing each call into jobs. It loads no schema language.
//
// Invariant: a job covers at most two schemas. A subject with many versions therefore does not reach the
// time limit of a job, and other clients are served between its comparisons.

import {
  type CompatibilityPolicy,
  type Direction,
  type Incompatibility,
  InvalidSchemaError,
} from '../language.ts';
import type { SchemaAnalysis, SchemaAnalyzer, TypedSource, Violation } from './analyzer.ts';

/** A comparison reports at most this many violations. */
const MAX_VIOLATIONS = 100;

export type AnalysisJob =
  | { readonly kind: 'analyze'; readonly schema: TypedSource; readonly isNew: boolean }
  | { readonly kind: 'format'; readonly schema: TypedSource; readonly name: string }
  | { readonly kind: 'propagateTags'; readonly previous: TypedSource; readonly next: TypedSource }
  | {
      readonly kind: 'compare';
      readonly previous: TypedSource;
      readonly next: TypedSource;
      readonly direction: Direction;
      readonly policy: CompatibilityPolicy;
    };

export interface AnalysisResults {
  readonly analyze: SchemaAnalysis;
  readonly format: string | undefined;
  readonly propagateTags: string;
  readonly compare: readonly Incompatibility[];
}

/** `invalid` is the message of an InvalidSchemaError. */
export type AnalysisOutcome =
  | { readonly result: AnalysisResults[AnalysisJob['kind']] }
  | { readonly invalid: string };

export function createJobAnalyzer(
  runJob: (job: AnalysisJob, owner: string) => AnalysisOutcome | Promise<AnalysisOutcome>,
  close: () => Promise<void>,
): SchemaAnalyzer {
  async function run<Job extends AnalysisJob>(job: Job, owner = ''): Promise<AnalysisResults[Job['kind']]> {
    const outcome = await runJob(job, owner);
    if ('invalid' in outcome) throw new InvalidSchemaError(outcome.invalid);
    return outcome.result as AnalysisResults[Job['kind']];
  }
  return {
    analyze: (schema, { isNew }, owner) => run({ kind: 'analyze', schema, isNew }, owner),
    format: (schema, name, owner) => run({ kind: 'format', schema, name }, owner),
    propagateTags: (previous, next, owner) => run({ kind: 'propagateTags', previous, next }, owner),
    async compare({ next, previous: versions, directions, policy }, owner) {
      const violations: Violation[] = [];
      for (const [previousIndex, previous] of versions.entries()) {
        for (const direction of directions) {
          const found =
            previous.type === next.type
              ? await run({ kind: 'compare', previous, next, direction, policy }, owner)
              : [typeChange(previous, next)];
          for (const item of found)
            if (violations.push({ ...item, previousIndex, direction }) === MAX_VIOLATIONS) return violations;
        }
      }
      return violations;
    },
    close,
  };
}

function typeChange(previous: TypedSource, next: TypedSource): Incompatibility {
  return {
    code: 'SCHEMA_TYPE_CHANGED',
    path: '',
    change: `The schema type changed from ${previous.type} to ${next.type}.`,
    fix: `Keep the type ${previous.type}, or register the schema under another subject.`,
  };
}
