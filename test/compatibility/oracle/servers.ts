// Starts the two servers of a comparison. They stop when its part ends.
import { waitUntil } from '@moldau/runtime/test-support';
import { startMoldau } from '../../harness/broker-under-test.ts';
import { KafkaProcess, SHARE_GROUP_CONFIGS } from '../../harness/kafka-process.ts';
import { isIdle, processTree } from '../../harness/process-tree.ts';
import { installKafka } from '../interop/java/tools.ts';

/** The resources of one part of the suite. */
export interface Resources {
  readonly cleanup: AsyncDisposableStack;
  readonly scratchDirectory: () => string;
}

/** A part of the suite. */
export type Comparison = (resources: Resources) => Promise<{
  readonly summary: string;
  readonly violations: readonly string[];
}>;

/** Lets the steps wait for an acquisition lock to expire. */
export const SHORT_LOCKS = 'group.share.min.record.lock.duration.ms=1000';

/** Returns the server's address. */
export async function startKafkaServer(resources: Resources): Promise<string> {
  const configs = [SHORT_LOCKS, ...SHARE_GROUP_CONFIGS];
  const kafka = await KafkaProcess.start(await installKafka(), resources.scratchDirectory(), configs);
  resources.cleanup.defer(() => kafka.stop('SIGKILL'));
  return kafka.bootstrap;
}

/** Returns the server's address. */
export async function startMoldauServer(resources: Resources): Promise<string> {
  const moldau = await startMoldau(['--set', SHORT_LOCKS]);
  resources.cleanup.defer(async () => void (await moldau.stop()));
  return moldau.bootstrap;
}

/**
 * Waits until the servers have finished the work that continues after a response. For example, Kafka's
 * controller responds before its broker has applied the change.
 */
export async function waitUntilIdle(): Promise<void> {
  const servers = processTree(process.pid).filter((pid) => pid !== process.pid);
  // One pass can miss work that moves from one thread to another.
  await waitUntil(() => isIdle(servers) && isIdle(servers), { intervalMs: 20 });
}
