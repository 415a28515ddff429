// The program of the analyzer's worker thread. See worker-analyzer.ts.

import { serveJobs } from '@moldau/runtime/node/worker-thread';
import { AnalysisJobs } from './analysis-jobs.ts';
import type { AnalysisJob } from './job-analyzer.ts';

const jobs = new AnalysisJobs();
serveJobs((job: AnalysisJob) => jobs.run(job));
