// Group scenarios: a KIP-848 consumer group in which 10 of 50 members leave, join and crash, and a share
// group (KIP-932) with 1,000 workers.
import { MeasuredGroup, startPacer, startWorkers } from '../load/groups.ts';
import { onNewServer, peakMegabytes, rowOf, type Scenario } from './scenario.ts';

/** Members per process. */
const MEMBERS = 10;
const PROCESSES = 5;
const PARTITIONS = 100;
const RECORDS_PER_SECOND = 2_000;
/** A crashed member is detected after the session timeout of 45 s. */
const STABLE_TIMEOUT_MS = 120_000;

export const groupsScenario: Scenario = {
  name: 'groups',
  groups: ['groups'],
  run: onNewServer(async (server, bench) => {
    const topic = 'groups';
    await bench.java.createTopic(server.address, topic, PARTITIONS);
    const pacer = startPacer(server.address, topic, {
      partitions: PARTITIONS,
      records: 0,
      perSecond: RECORDS_PER_SECOND,
    });
    const group = new MeasuredGroup(server.address, topic, { partitions: PARTITIONS, members: MEMBERS });
    try {
      const { stableMs } = await group.join(PROCESSES, STABLE_TIMEOUT_MS);
      return [
        ...rowOf('groups', '50 members join', { stableMs }),
        ...rowOf('groups', '10 of 50 leave', await group.leave(STABLE_TIMEOUT_MS)),
        ...rowOf('groups', '10 join 40', await group.join(1, STABLE_TIMEOUT_MS)),
        ...rowOf('groups', '10 of 50 die', await group.crash(STABLE_TIMEOUT_MS)),
      ];
    } finally {
      await Promise.all([group.stop(), pacer.stop(0)]);
    }
  }),
};

const WORKERS = 1_000;
const QUEUE_PARTITIONS = 10;
const PACE = { seconds: 20, perSecond: 1_000 };
const BACKLOG = 200_000;
const JOBS_ROW = `${WORKERS.toLocaleString('en')} workers, ${QUEUE_PARTITIONS} partitions`;
/** Kafka's default is 200. */
const BROKER_CONFIGS = [`group.share.max.size=${WORKERS}`];

export const jobsScenario: Scenario = {
  name: 'jobs',
  groups: ['jobs'],
  run: onNewServer(
    async (server, bench) => {
      const { address } = server;
      const topic = 'jobs';
      await bench.java.createTopic(address, topic, QUEUE_PARTITIONS);
      const paced = Math.ceil(PACE.seconds * PACE.perSecond * bench.scale);
      const backlog = Math.ceil(BACKLOG * bench.scale);
      const workers = await startWorkers(address, topic, WORKERS, [paced, backlog]);
      const load = { partitions: QUEUE_PARTITIONS };
      try {
        const pacer = startPacer(address, topic, { ...load, records: paced, perSecond: PACE.perSecond });
        const { p50, p99 } = await workers.next();
        await pacer.stop();
        const sender = startPacer(address, topic, { ...load, records: backlog, perSecond: 0 });
        const { jobs, seconds } = await workers.next();
        await sender.stop();
        const pace = `${PACE.perSecond.toLocaleString('en')} jobs/s`;
        const atFullSpeed = { jobsPerSecond: jobs / seconds, peakMegabytes: peakMegabytes(server) };
        return [
          ...rowOf('jobs', `${JOBS_ROW}, ${pace}`, { endToEndP50: p50, endToEndP99: p99 }),
          ...rowOf('jobs', `${JOBS_ROW}, as many as they can`, atFullSpeed),
        ];
      } finally {
        await workers.child.stop(0);
      }
    },
    () => BROKER_CONFIGS,
  ),
};
