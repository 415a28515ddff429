// The retry configs that the PostgreSQL (JDBC), Elasticsearch and HTTP sinks share.
//
// The Kafka Connect versions of these sinks fail after a few attempts by default. Moldau's versions retry
// indefinitely unless a limit is configured.

import type { RetryPolicy } from '../api/connector.ts';
import { optional, type ParsedConfig, integer } from '../config/config-def.ts';

export const RETRY_CONFIG_DEF = {
  'max.retries': optional(
    integer(
      'maximum number of retries after a destination failure, before the task fails; unlimited by default',
    ),
  ),
  'retry.backoff.ms': optional(
    integer('delay before the first retry, which doubles up to errors.retry.delay.max.ms; 100 by default'),
  ),
};

export function retryPolicy(config: ParsedConfig<typeof RETRY_CONFIG_DEF>): RetryPolicy {
  return { maxRetries: config['max.retries'], initialBackoff: config['retry.backoff.ms'] };
}
