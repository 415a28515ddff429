// Runs the simulation of whole applications for one seed. See docs/internals/simulation.md.
//
// Invariant: the same seed gives the same history.
import { mock } from 'node:test';
import { chooseBucketFromMs } from '@moldau/broker/test-support';
import type { Swarm } from '@moldau/broker/test-support/swarm';
import { BusyLoopDetector } from '../busy-loop-detector.ts';
import { useSynchronousCrypto } from '../synchronous-crypto.ts';
import { simulate } from '../world.ts';
import { SINK_BUG } from './connect-roles.ts';
import { securityOptions } from './credentials.ts';
import { outlastOffsetRetention, repeatEvent, runEvents } from './events.ts';
import { formatError, Journal } from './journal.ts';
import { checkLeaks } from './leaks.ts';
import { choosePlan, type Plan } from './plan.ts';
import { System } from './system.ts';

interface SeedResult {
  readonly plan: Plan;
  readonly history: readonly string[];
  /** The warnings and errors of the brokers. */
  readonly brokerLog: readonly string[];
  /** Undefined if the seed has passed. */
  readonly failure: Error | undefined;
}

export async function runSeed(swarm: Swarm, plan = choosePlan(swarm.seed)): Promise<SeedResult> {
  const { seed } = swarm;
  let journal: Journal | undefined;
  let brokerLog: readonly string[] = [];
  let failure: Error | undefined;
  const onUnhandled = (error: unknown): void => {
    const text = formatError(error);
    if (!text.includes(SINK_BUG)) journal?.fail(`unhandled rejection: ${text}`, error);
  };
  using _crypto = useSynchronousCrypto();
  mock.method(process, 'emitWarning', (warning: unknown) => journal?.note(`warning: ${String(warning)}`));
  process.on('unhandledRejection', onUnhandled);
  try {
    await simulate(
      {
        seed,
        engine: plan.engine,
        brokers: plan.brokers,
        bucketFromMs: chooseBucketFromMs(swarm, 3_600_000),
        ...securityOptions(plan),
      },
      (world) => {
        journal = new Journal(world.clock);
        world.busyLoopDetector = new BusyLoopDetector();
        brokerLog = world.brokers.cluster.logged;
        return Promise.race([journal.failed, operate(new System(plan, world, journal), swarm)]);
      },
    );
  } catch (error) {
    failure = error as Error;
  } finally {
    mock.reset();
    process.off('unhandledRejection', onUnhandled);
  }
  journal?.note(failure === undefined ? 'passed' : 'failed');
  return { plan, history: journal?.lines ?? [], brokerLog, failure };
}

async function operate(system: System, swarm: Swarm): Promise<void> {
  await system.start();
  const { repeatedEvent, checksLeaks } = system.plan;
  await (repeatedEvent ? repeatEvent(system, swarm, repeatedEvent) : runEvents(system, swarm));
  await system.settle();
  if (checksLeaks) await checkLeaks(system);
  else if (!repeatedEvent && swarm.enables('long-pause')) await outlastOffsetRetention(system);
  for (const deployment of system.deployments.toReversed()) await deployment.stop();
}
