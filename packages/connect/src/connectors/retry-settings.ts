// The retry configs that the JDBC, Elasticsearch and HTTP sinks share.
//
// The Kafka Connect versions of these sinks fail after a few attempts by default. Ours retry indefinitely
// unless a limit is configured.

import type { RetryPolicy } from '../connector.ts';
import { optional, type SettingsOf, whole } from '../settings/setting.ts';

export const RETRY_SETTINGS = {
  'max.retries': optional(
    whole('maximum number of retries after a destination failure, before the task fails; unlimited by default'),
  ),
  'retry.backoff.ms': optional(
    whole('delay before the first retry, which doubles up to errors.retry.delay.max.ms; 100 by default'),
  ),
};

export function retryPolicy(settings: SettingsOf<typeof RETRY_SETTINGS>): RetryPolicy {
  return { maxRetries: settings['max.retries'], initialBackoffMs: settings['retry.backoff.ms'] };
}
