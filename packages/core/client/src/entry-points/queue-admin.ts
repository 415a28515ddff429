// The topics, groups and schedules behind a job queue, for the scheduler, project files and the console. Not
// a public API.

export { idsTopic, jobTopic, jobTopicsOf, PRIORITIES } from '../queue/job-record.ts';
export { nextOccurrence } from '../queue/next-occurrence.ts';
export { countObsoleteJobs, findRetriedJobs } from '../queue/obsolete-jobs.ts';
export { PAUSED, readRateLimit } from '../queue/queue-controls.ts';
export { jobTopicConfigs, QueueTopics, RETENTION_GROUP } from '../queue/queue-topics.ts';
export { type OperatedQueue, Queue as JobQueue } from '../queue/queue.ts';
export { hasQueueExtensions } from '../share/queue-retention.ts';
export { isWorkerGroupSetUp, setUpWorkerGroup } from '../share/run/prepare-worker.ts';
