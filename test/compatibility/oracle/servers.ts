// Starts the two servers of a comparison. They stop when the attempt ends.
import { waitUntil } from '@moldau/runtime/test-support';
import { startMoldau } from '../../harness/broker-under-test.ts';
import { KafkaProcess, SHARE_GROUP_CONFIGS } from '../../harness/kafka-process.ts';
import { isIdle, processTree } from '../../harness/process-tree.ts';
import { installKafka } from '../interop/java/tools.ts';

/** The resources of one attempt at a part of the attempt. */
export interface Attempt {
  readonly cleanup: AsyncDisposableStack;
  scratchDirectory(): string;
}

/** A part of the attempt. The `name` of a difference identifies its case across attempts. */
export type Comparison = (attempt: Attempt) => Promise<{
  readonly summary: string;
  readonly differences: readonly { readonly name: string; readonly detail: string }[];
}>;

/** Lets the steps wait for an acquisition lock to expire. */
const SHORT_LOCKS = 'group.share.min.record.lock.duration.ms=1000';

/** Returns the server's address. */
export async function startKafkaServer(attempt: Attempt): Promise<string> {
  const configs = [SHORT_LOCKS, ...SHARE_GROUP_CONFIGS];
  const kafka = await KafkaProcess.start(await installKafka(), attempt.scratchDirectory(), configs);
  attempt.cleanup.defer(() => kafka.stop('SIGKILL'));
  return kafka.bootstrap;
}

/** Returns the server's address. */
export async function startMoldauServer(attempt: Attempt): Promise<string> {
  const moldau = await startMoldau(['--set', SHORT_LOCKS]);
  attempt.cleanup.defer(async () => void (await moldau.stop()));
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
