// The things that happen to a system over months. No event waits for the system to recover, so the next one
// often hits it while it is still rebalancing, retrying or replaying.
//
// Invariant: when an event returns, every process is meant to run again, and the network is healthy.
import type { Swarm } from '@moldau/broker/test-support/swarm';
import { DAY, HOUR, MINUTE, SECOND } from '../world.ts';
import type { Deployment } from './deployment.ts';
import { formatDuration } from './journal.ts';
import { partitionName } from './ledger.ts';
import { type EventName, pick, type RepeatedEvent } from './plan.ts';
import { TOPIC } from './roles.ts';
import type { Reader, System } from './system.ts';

const STEPS = 14;
const REPETITIONS = 5;
const MAX_PARTITIONS = 12;
const MAX_TOPICS = 3;
const LONG_PAUSE_MS = 9 * DAY;

/** Ranges of durations. Each is equally likely, because each contains different default timeouts. */
const DURATIONS = [
  [0, 5 * SECOND],
  [5 * SECOND, MINUTE],
  [MINUTE, 15 * MINUTE],
  [15 * MINUTE, 2 * HOUR],
  [2 * HOUR, 7 * DAY],
  [7 * DAY, 14 * DAY],
  [7 * DAY, 40 * DAY],
] as const;

/** Runs a random sequence of the events that the plan enables, between sends and idle gaps. */
export async function runEvents(system: System, swarm: Swarm): Promise<void> {
  const { world, plan } = system;
  for (let step = 0; step < STEPS; step++) {
    const kind = world.random.integer(plan.events.length === 0 ? 2 : 4);
    if (!swarm.runs(`${step}`)) continue;
    if (kind === 0) await sendSome(system);
    else if (kind === 1) await passTime(system, 'idle', chooseDuration(system));
    else {
      // Half of the events hit records that are in flight.
      if (plan.isBusy) await sendSlowBacklog(system);
      else if (world.random.chance(0.5)) await sendSome(system);
      await EVENT_BY_NAME[pick(world.random, plan.events)](system);
    }
  }
  system.send(5);
}

/** Pauses the readers for longer than the retention of offsets. Random pauses are rarely that long. */
export async function outlastOffsetRetention(system: System): Promise<void> {
  const readers = system.readers.filter(({ name }) => name !== 'share');
  // A reader that has lost its offsets repeats records only if the topic still has them.
  if (readers.length === 0 || system.plan.retentionMs <= LONG_PAUSE_MS) return;
  for (const reader of readers) await setPaused(system, reader, true);
  await passTime(system, 'the readers are paused', LONG_PAUSE_MS);
  system.send(5);
  for (const reader of readers) await setPaused(system, reader, false);
  await system.settle();
  await stopSinkForLong(system);
}

/** Stops the sink for longer than the retention of offsets. Its workers keep a copy of them. */
async function stopSinkForLong(system: System): Promise<void> {
  const sink = system.readers.find(({ name }) => name === 'sink');
  // A worker whose credentials have expired cannot update the copy when it stops.
  if (sink === undefined || system.plan.security !== 'none') return;
  // A paused sink must have a current copy, so its workers need no orderly shutdown.
  const isKilled = system.world.random.chance(0.5);
  if (isKilled) {
    await setPaused(system, sink, true);
    await system.world.sleep(5 * SECOND);
    sink.deployment.kill();
  } else await sink.deployment.stop();
  system.journal.note(`the sink is ${isKilled ? 'killed' : 'stopped'} for ${formatDuration(LONG_PAUSE_MS)}`);
  // Unlike `system.pass`, this does not excuse the loss of offsets.
  await system.world.skip(LONG_PAUSE_MS, 3 * DAY);
  sink.deployment.start();
  if (isKilled) await setPaused(system, sink, false);
  system.send(5);
  await system.settle();
}

/** Repeats one event while the readers are busy. A single event rarely hits a request in flight. */
export async function repeatEvent(system: System, swarm: Swarm, event: RepeatedEvent): Promise<void> {
  const { world } = system;
  const paused = swarm.enables('paused', 0.3) ? system.readers.filter(({ name }) => name !== 'share') : [];
  for (let step = 0; step < REPETITIONS; step++) {
    if (!swarm.runs(`${step}`)) continue;
    await sendSlowBacklog(system, 8);
    for (const reader of paused) await setPaused(system, reader, true);
    await (event === 'long-stop' ? stopSinkForLong(system) : EVENT_BY_NAME[event](system));
    if (event === 'rotate-credentials') await resetOneConnection(system);
    await world.sleep(MINUTE);
    for (const reader of paused) await setPaused(system, reader, false);
    system.send(5);
    await system.settle();
  }
}

async function resetOneConnection(system: System): Promise<void> {
  const { network, brokers, random } = system.world;
  const process = pick(random, [...pick(random, system.readers).deployment.instances])?.process;
  if (process === undefined) return;
  let index = random.integer(Math.max(1, process.connections));
  system.journal.note(`reset connection ${index} of ${process.host}`);
  await system.fault(async () => {
    for (const broker of brokers.hosts) network.resetConnections(process.host, broker, () => index-- === 0);
  });
}

function chooseDuration({ plan, world: { random } }: System, maxMs = Infinity): number {
  // With a delegation token, every day costs a reconnection. The token lasts only a week anyway.
  const limitMs = Math.min(maxMs, plan.security === 'delegation-token' ? 14 * DAY : Infinity);
  const [from, to] = pick(
    random,
    DURATIONS.filter((range) => range[1] <= limitMs),
  );
  return from + random.integer(to - from);
}

async function sendSome(system: System): Promise<void> {
  const { world } = system;
  system.send(1 + world.random.integer(5));
  await world.sleep(world.random.integer(pick(world.random, [5, 50, SECOND])));
}

/** Sends records that keep every reader busy, but for less than the five minutes that a batch may take. */
async function sendSlowBacklog(system: System, length = 30): Promise<void> {
  const { world, ledger, journal } = system;
  const ms = pick(world.random, [SECOND / 4, 3 * SECOND, 7 * SECOND]);
  journal.note(`each of the next records takes ${formatDuration(ms)}`);
  system.slowRecords = new Map(Array.from({ length }, (_, index) => [ledger.nextId + index, ms]));
  system.send(system.slowRecords.size);
  await world.sleep(world.random.integer(2 * SECOND));
}

async function passTime(system: System, what: string, ms: number): Promise<void> {
  system.journal.note(`${what} for ${formatDuration(ms)}`);
  await system.pass(ms);
}

/** Lets a downtime pass, and returns its duration. The writer may send at its start and at its end. */
async function passDowntime(system: System, what: string, maxMs?: number): Promise<number> {
  const { random } = system.world;
  if (random.chance(0.5)) await sendSome(system);
  const ms = chooseDuration(system, maxMs ?? (random.chance(0.25) ? Infinity : 2 * HOUR));
  await passTime(system, what, ms);
  if (random.chance(0.5)) await sendSome(system);
  return ms;
}

function chooseDeployment({ world: { random }, deployments, readers }: System): Deployment {
  return random.chance(0.5) ? pick(random, readers).deployment : pick(random, deployments);
}

async function restart(system: System, verb: 'stop' | 'kill'): Promise<void> {
  const deployment = chooseDeployment(system);
  system.journal.note(`${verb} ${deployment.name}`);
  const body = async (): Promise<void> => {
    await deployment[verb]();
    await passDowntime(system, `${deployment.name} is down`);
    deployment.start();
  };
  // The other applications depend on the registry.
  await (deployment.name === 'registry' ? system.fault(body) : body());
}

async function restartBroker(system: System, verb: 'stop' | 'crash'): Promise<void> {
  const { brokers, random } = system.world;
  const process = random.integer(brokers.hosts.length);
  system.journal.note(`${verb} ${brokers.hosts[process]}`);
  await system.fault(async () => {
    await brokers[verb](process);
    const ms = await passDowntime(system, `${brokers.hosts[process]} is down`);
    if (brokers.hosts.length === 1 && ms > MINUTE) checkStallsAreVisible(system);
    await brokers.start(process);
  });
}

async function setPaused(system: System, reader: Reader, paused: boolean): Promise<void> {
  await system.settle();
  for (const instance of reader.deployment.ready) {
    try {
      await instance.application.setPaused!(paused);
    } catch (error) {
      // A worker writes the target state to Kafka, which fails if its credentials have expired.
      reader.deployment.crash(instance, error);
      return await setPaused(system, reader, paused);
    }
  }
  reader.isPaused = paused;
}

function checkStallsAreVisible({ readers, journal }: System): void {
  for (const { name, deployment } of readers)
    if (deployment.ready.some(({ application }) => application.status?.().state === 'running'))
      journal.fail(`invisible stall: ${name} is running although every broker is down`);
}

const EVENT_BY_NAME: Record<EventName, (system: System) => Promise<void>> = {
  async backlog(system) {
    system.send(20 + system.world.random.integer(100));
  },

  async 'slow-handler'(system) {
    const { random } = system.world;
    const ms = random.integer(pick(random, [10 * SECOND, MINUTE, 2 * MINUTE, 10 * MINUTE]));
    system.journal.note(`the next handler takes ${formatDuration(ms)}`);
    system.slowHandlers.push(ms);
    await sendSome(system);
  },

  restart: (system) => restart(system, 'stop'),
  crash: (system) => restart(system, 'kill'),

  async deploy(system) {
    const { random } = system.world;
    const deployment = chooseDeployment(system);
    // Two processes with the same assigned partitions would overwrite each other's offsets.
    const overlaps = deployment.name !== 'assigned' && random.chance(0.5);
    system.journal.note(`deploy ${deployment.name}${overlaps ? ', with an overlap' : ''}`);
    await system.fault(() => deployment.roll(overlaps ? random.integer(10 * SECOND) : undefined));
  },

  async pause(system) {
    const reader = pick(system.world.random, system.readers);
    // A share consumer cannot be paused.
    if (reader.name === 'share') return;
    await setPaused(system, reader, true);
    await passDowntime(system, `${reader.name} is paused`, Infinity);
    await setPaused(system, reader, false);
  },

  async suspend(system) {
    const process = pick(system.world.random, [...chooseDeployment(system).instances])?.process;
    if (process === undefined) return;
    await system.fault(async () => {
      process.pause();
      await passDowntime(system, `${process.host} is suspended`, 2 * HOUR);
      process.resume();
    });
  },

  async disconnect(system) {
    const { network, brokers, random } = system.world;
    const host = pick(random, [...chooseDeployment(system).instances])?.process.host;
    if (host === undefined) return;
    const broker = pick(random, brokers.hosts);
    await system.fault(async () => {
      if (random.chance(0.5)) network.resetConnections(host, broker);
      network.partition(host, broker);
      await passDowntime(system, `${host} cannot reach ${broker}`, 2 * HOUR);
      network.heal(host, broker);
    });
  },

  'restart-broker': (system) => restartBroker(system, 'stop'),
  'crash-broker': (system) => restartBroker(system, 'crash'),

  async 'grow-topic'(system) {
    const { ledger, world, journal, operator } = system;
    const total = ledger.countPartitions(TOPIC) + 1 + world.random.integer(3);
    if (total > MAX_PARTITIONS) return;
    const isSettled = world.random.chance(0.5);
    if (isSettled) {
      await system.settle();
      // A process that has just started looks up its topics in this time.
      await world.sleep(5 * SECOND);
      for (let partition = ledger.countPartitions(TOPIC); partition < total; partition++)
        for (const { inbox } of system.readers) inbox.addedPartitions.add(partitionName(TOPIC, partition));
    }
    journal.note(`grow ${TOPIC} to ${total} partitions`);
    const grown = operator.admin.topics.addPartitions({ topic: TOPIC, total });
    ledger.setPartitions(TOPIC, total);
    await grown;
    await reassign(system);
    if (!isSettled) return;
    // A new writer uses the partitions before the readers know of them.
    await system.fault(() => system.writer.roll(undefined));
    await world.until(SECOND, () => system.writer.isReady);
    system.send(10);
  },

  async 'add-topic'(system) {
    const { length } = system.ledger.topics;
    if (length === MAX_TOPICS) return;
    system.journal.note(`create ${TOPIC}.${length}`);
    await system.createTopic(`${TOPIC}.${length}`, 2);
  },

  async 'recreate-topic'(system) {
    const { ledger, world, journal, operator } = system;
    const partitions = 1 + world.random.integer(4);
    journal.note(`recreate ${TOPIC} with ${partitions} partitions`);
    await system.fault(async () => {
      ledger.forgetTopic(TOPIC);
      for (const { inbox } of system.readers) inbox.forgetOffsets();
      await operator.admin.topics.delete(TOPIC, { purge: true });
      await world.sleep(chooseDuration(system, MINUTE));
      await system.createTopic(TOPIC, partitions);
      // An offset that is left over from the old topic would skip some of these records.
      if (world.random.chance(0.5)) system.send(30);
      await reassign(system);
    });
  },

  async 'rotate-credentials'(system) {
    if (system.plan.security === 'none') return;
    system.journal.note('rotate the credentials');
    await system.fault(() => system.credentials.rotate(system.operator));
    // An open connection stays authenticated, so a client may notice the change on only some connections.
    if (system.world.random.chance(0.5)) await EVENT_BY_NAME['reset-connections'](system);
  },

  async 'reset-connections'(system) {
    const { network, brokers, random } = system.world;
    system.journal.note('reset some connections');
    await system.fault(async () => {
      for (const { process } of system.deployments.flatMap(({ instances }) => [...instances]))
        for (const broker of brokers.hosts)
          network.resetConnections(process.host, broker, () => random.chance(0.3));
    });
  },

  /** Moves one partition after the other, as a tool that balances a cluster does. */
  async 'move-leaders'(system) {
    const { ledger, world, journal, operator } = system;
    const { brokers } = await operator.admin.cluster.describe();
    await system.fault(async () => {
      for (let partition = 0; partition < ledger.countPartitions(TOPIC); partition++) {
        const { id } = pick(world.random, brokers);
        journal.note(`move ${partitionName(TOPIC, partition)} to broker ${id}`);
        await operator.admin.reassignments.alter({ topic: TOPIC, partition, replicas: [id] });
        await sendSome(system);
      }
    });
  },
};

/** A consumer with assigned partitions reads the partition count at startup. */
async function reassign({ readers, world }: System): Promise<void> {
  const reader = readers.find(({ name }) => name === 'assigned');
  if (reader === undefined) return;
  // On the cluster engine, the other brokers learn of the change with a delay.
  await world.sleep(SECOND);
  await reader.deployment.roll(undefined);
}
