// The SchemaAnalyzer for untrusted schemas. It runs the languages in a GuardedWorker.
//
// Invariant: the calling thread never loads a schema language or parses a schema.

import type { Clock } from '@moldau/runtime';
import { siblingProgram } from '@moldau/runtime/node/worker-thread';
import { AnalyzerBusyError, type SchemaAnalyzer, type TypedSource } from './analyzer.ts';
import { GuardedWorker, JobLimitError, WorkerBusyError, type WorkerLimits } from './guarded-worker.ts';
import { type AnalysisJob, type AnalysisOutcome, createJobAnalyzer } from './job-analyzer.ts';

const DEFAULT_LIMITS: WorkerLimits = {
  maxJobCpuMs: 2000,
  maxHeapMb: 256,
  maxQueuedJobs: 1000,
  maxQueuedBytes: 64 * 1024 * 1024,
  idleMs: 30_000,
};

/** Creates an analyzer whose thread starts with the first call, and stops when it is idle. */
export function createWorkerAnalyzer(options: {
  readonly clock: Clock;
  readonly limits?: Partial<WorkerLimits>;
}): SchemaAnalyzer {
  const worker = new GuardedWorker<AnalysisJob, AnalysisOutcome>({
    program: siblingProgram(import.meta.url, 'analyzer-worker'),
    clock: options.clock,
    limits: { ...DEFAULT_LIMITS, ...options.limits },
  });
  return createJobAnalyzer(
    async (job, owner) => {
      const bytes = 'schema' in job ? lengthOf(job.schema) : lengthOf(job.previous) + lengthOf(job.next);
      try {
        return await worker.run(job, { owner, bytes });
      } catch (error) {
        if (error instanceof WorkerBusyError)
          throw new AnalyzerBusyError(`The schema cannot be analyzed now: ${error.message}. Retry later.`);
        if (!(error instanceof JobLimitError)) throw error;
        const work = job.kind === 'compare' ? 'Comparing the schemas' : 'Parsing the schema';
        return { invalid: `${work} needs more than ${error.limit}. Use a smaller or simpler schema.` };
      }
    },
    () => worker.close(),
  );
}

function lengthOf({ text, references }: TypedSource): number {
  return references.reduce((sum, reference) => sum + reference.text.length, text.length);
}
