// Reports what happens to a record whose processing fails or is slow: on the `moldau.processing` channel, and
// as a warning.
//
// Invariant: a warning has the position of the record, but neither its key nor its value.

import { processingChannel, type ProcessingMessage } from './channels.ts';
import type { Logger } from './logger.ts';

export function reportProcessing(logger: Logger, message: ProcessingMessage): void {
  if (processingChannel.hasSubscribers) processingChannel.publish(message);
  const { event, group, topic, partition, offset, attempts, error: err } = message;
  const fields = { group, topic, partition, offset, attempts, err };
  // The run itself rejects after `stopped`, and `stalled` becomes the status of the consumer.
  if (event === 'retry')
    logger.warn({ event: 'consumer.handler_failed', ...fields }, 'handler failed, will retry');
  else if (event === 'skipped')
    logger.warn({ event: 'consumer.record_skipped', ...fields }, 'record failed and was skipped');
  else if (event === 'dead-lettered')
    logger.warn(
      { event: 'consumer.record_dead_lettered', ...fields },
      'record failed and was sent to the dead-letter topic',
    );
}
