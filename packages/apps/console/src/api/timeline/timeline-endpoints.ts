// Follows one key through all topics that the caller may read.
//
//   scan plan ──> TopicReader ──> RecordInspector or ScheduleHistory ──> Findings ──> groups, jobs
//
// Invariants:
// - Only committed records are read, one topic at a time, within the budget of the ReadLimiter.
// - A topic that fails or reaches a limit leaves a gap. It does not fail the timeline.
import { createRoute } from '@hono/zod-openapi';
import { scheduleTargetOf } from '@moldau/protocol/records/schedule';
import { ApiError } from '../api-error.ts';
import { type ApiEnv, createEndpoints, type Endpoints, EVENT_STREAM, returnsStream } from '../endpoint.ts';
import { createDecoderFactory, EVENTS, type RecordOptions } from '../records/record-endpoints.ts';
import { countOffsets } from '../records/record-search.ts';
import { event, startRead, toBody, withErrorEvent } from '../records/record-streams.ts';
import { TopicReader } from '../records/topic-reader.ts';
import { Findings, type Search } from './findings.ts';
import { addGroupProgress, describeJobs } from './group-progress.ts';
import { RecordInspector } from './record-inspector.ts';
import { createScanPlan, type TopicScan } from './scan-plan.ts';
import { ScheduleHistory } from './schedule-history.ts';
import { type Timeline, TimelineEvents, TimelineQuery } from './timeline-contract.ts';

const DEFAULT_PERIOD_MS = 86_400_000;
const MAX_SCAN_MS = 45_000;
const PROGRESS_INTERVAL_MS = 250;
const isolation = 'read_committed';

interface Dependencies extends Pick<RecordOptions, 'limiter'> {
  readonly createDecoder: ReturnType<typeof createDecoderFactory>;
}

export function timelineEndpoints({ schemaRegistry, limiter, onError }: RecordOptions): Endpoints {
  const endpoints = createEndpoints();
  const createDecoder = createDecoderFactory(schemaRegistry);
  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/timeline',
      tags: ['Records'],
      summary: 'Follow one key through all readable topics',
      description: 'The event `end` has the timeline. Close the connection to cancel.',
      request: { query: TimelineQuery },
      responses: returnsStream(EVENTS, ['text/event-stream'], TimelineEvents),
    }),
    (c) => {
      const { clock, call, user, kafka } = c.var;
      const query = c.req.valid('query');
      const from = query.from ?? Math.max(0, (query.to ?? Math.floor(clock.now())) - DEFAULT_PERIOD_MS);
      const search = { ...query, from, to: query.to ?? Infinity };
      if (from > search.to) throw new ApiError(400, 'INVALID_REQUEST', 'The period ends before it starts.');
      const read = startRead(c.var);
      const { signal } = read;
      limiter.admit('timeline', user || kafka, signal);
      const events = followKey({ ...c.var, call: { ...call, signal } }, search, { limiter, createDecoder });
      return c.body(toBody(read, withErrorEvent(events, onError)), 200, EVENT_STREAM);
    },
  );
  return endpoints;
}

async function* followKey(
  context: ApiEnv['Variables'],
  search: Search,
  { limiter, createDecoder }: Dependencies,
): AsyncGenerator<string> {
  const { clock, call, activity } = context;
  // The first failure of a group creates topics, which a cached list would lack.
  activity.invalidate();
  const findings = new Findings(search);
  const { scans, queues, internalTopics } = await createScanPlan(context, findings);
  const total = countOffsets(scans.flatMap(({ ranges }) => ranges));
  const deadline = clock.monotonic() + MAX_SCAN_MS;
  let scanned = 0;
  let reportedAt = clock.monotonic();
  const progress = () => ({ topics: scans.length, scanned, total, found: findings.count });

  /** Returns false if it has reached the deadline. */
  async function* read({ topic, ranges }: TopicScan): AsyncGenerator<string, boolean> {
    if (clock.monotonic() >= deadline) return false;
    using reader = await TopicReader.open(context, { topic, isolation, kind: 'scan', limiter });
    const decoder = await createDecoder(context, { format: 'auto', isolation });
    const inspector = new RecordInspector(topic, findings, decoder, queues);
    const history =
      scheduleTargetOf(topic) === undefined ? undefined : new ScheduleHistory(inspector, findings);
    for await (const slice of reader.read(ranges, (record) => (history ?? inspector).visit(record))) {
      scanned += slice?.records ?? 0;
      if (clock.monotonic() >= deadline) return false;
      if (clock.monotonic() - reportedAt < PROGRESS_INTERVAL_MS) continue;
      reportedAt = clock.monotonic();
      yield event('progress', progress());
    }
    history?.finish();
    return true;
  }

  yield event('progress', progress());
  for (const scan of scans.filter(({ ranges }) => countOffsets(ranges) > 0)) {
    try {
      const isComplete = yield* read(scan);
      if (!isComplete)
        findings.addGap(scan.topic, 'limit', `The search ended after ${MAX_SCAN_MS / 1000} s.`);
    } catch (error) {
      call.signal.throwIfAborted();
      findings.addFailure(scan.topic, error);
    }
  }
  const entries = findings.finish();
  await addGroupProgress(context, await activity.groups(), entries, findings);
  const jobs = await describeJobs(context, entries);
  call.signal.throwIfAborted();
  const { gaps, otherMatches } = findings;
  yield event('end', { ...progress(), entries, jobs, gaps, internalTopics, otherMatches } satisfies Timeline);
}
