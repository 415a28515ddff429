// A SchemaAnalyzer that runs on the caller's thread, without time or memory limits.

import { AnalysisJobs } from './analysis-jobs.ts';
import type { SchemaAnalyzer } from './analyzer.ts';
import { createJobAnalyzer } from './job-analyzer.ts';

/** Creates an analyzer for tests and trusted schemas. A server must use createWorkerAnalyzer() instead. */
export function createInThreadAnalyzer(): SchemaAnalyzer {
  const jobs = new AnalysisJobs();
  return createJobAnalyzer(
    (job) => jobs.run(job),
    () => Promise.resolve(),
  );
}
