// Starts the two servers of a comparison. They stop when the suite ends.
import { startMoldau } from '../../harness/broker-under-test.ts';
import { KafkaProcess, SHARE_GROUP_CONFIGS } from '../../harness/kafka-process.ts';
import type { Suite } from '../../harness/suite.ts';
import { installKafka } from '../interop/java/tools.ts';

/** Lets the steps wait for an acquisition lock to expire. */
export const SHORT_LOCKS = 'group.share.min.record.lock.duration.ms=1000';

/** Returns the server's address. */
export async function startKafkaServer(suite: Suite): Promise<string> {
  const configs = [SHORT_LOCKS, ...SHARE_GROUP_CONFIGS];
  const kafka = await KafkaProcess.start(await installKafka(), suite.scratchDirectory(), configs);
  suite.cleanup.defer(() => kafka.stop('SIGKILL'));
  return kafka.bootstrap;
}

/** Returns the server's address. */
export async function startMoldauServer(suite: Suite): Promise<string> {
  const moldau = await startMoldau(['--set', SHORT_LOCKS]);
  suite.cleanup.defer(async () => void (await moldau.stop()));
  return moldau.bootstrap;
}
