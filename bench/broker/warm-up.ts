// Warms up a server and the load JVM with every kind of load that the rows use. Each row
// then continues with its own load (steady-state.ts).
import { pin } from '../../test/harness/process-tree.ts';
import { isCluster, isKafka, LOAD_CORE, SERVER_CORE } from '../systems/system.ts';
import { RECORD_BYTES } from './limits.ts';
import { JAVA_REQUESTS, produceWithJava, type Session } from './session.ts';
import { produceCompressed } from './single-node-rows.ts';

const KAFKA_SECONDS = 10;
const KAFKA_CLUSTER_SECONDS = 35;
/** V8 compiles the hot paths within seconds. A new load JVM needs longer. */
const MOLDAU_SECONDS = 4;
const COLD_JVM_SECONDS = 10;
const RECORDS = 40_000;
/** A JIT compiler counts calls, so many small requests warm it up faster than a few large ones. */
const FAST_PACE = { perSecond: 5_000, recordSize: RECORD_BYTES, warmupSeconds: 0, seconds: 1 };

/** @param jvm the state of the load JVM, or 'unused' if no selected row needs it */
export async function warmUp(session: Session, jvm: 'cold' | 'warm' | 'unused'): Promise<void> {
  const { address, server, setup, system } = session;
  const kafkaSeconds = isCluster(system.name) ? KAFKA_CLUSTER_SECONDS : KAFKA_SECONDS;
  const moldauSeconds = jvm === 'cold' ? COLD_JVM_SECONDS : MOLDAU_SECONDS;
  const seconds = (isKafka(system.name) ? kafkaSeconds : moldauSeconds) * Math.min(1, setup.scale);
  const records = session.scaled(RECORDS);
  const one = await session.createTopic('warmup1', 1);
  const twelve = await session.createTopic('warmup12', 12);
  const steps = [
    () => setup.librdkafka.produce(address, one, RECORD_BYTES, records),
    () => setup.librdkafka.consume(address, one, records),
    () => setup.librdkafka.latency(address, one, { ...FAST_PACE, maxInFlight: JAVA_REQUESTS }),
  ];
  const javaSteps = [
    () => produceWithJava(session, twelve, records),
    () => setup.java.consume(address, twelve, records),
    ...(isCluster(system.name)
      ? []
      : [
          () => produceCompressed(session, twelve, records),
          () => setup.jvm.latency(address, one, FAST_PACE),
        ]),
  ];
  // The JIT compilers finish sooner if they may use both cores. The first Java step starts the load JVM.
  if (jvm === 'cold') await javaSteps[0]!();
  pin([...server.pids(), ...setup.jvm.pids()], `${SERVER_CORE},${LOAD_CORE}`);
  try {
    const deadline = performance.now() + seconds * 1000;
    const all = jvm === 'unused' ? steps : [...steps, ...javaSteps];
    for (let step = 0; step < all.length || performance.now() < deadline; step++)
      await all[step % all.length]!();
  } finally {
    pin(server.pids(), SERVER_CORE);
    pin(setup.jvm.pids(), LOAD_CORE);
  }
}
