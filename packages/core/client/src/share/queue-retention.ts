// The retention of a topic that holds jobs. An unfinished job never expires, and a Moldau broker deletes the
// finished ones.

import {
  describeShareBacklogRequest,
  describeShareBacklogResponse,
} from '@moldau/protocol/messages/describe-share-backlog';
import type { Cluster } from '../cluster/cluster.ts';

/** Disk space is freed by whole segments. */
const SEGMENT_BYTES = 64 * 1024 * 1024;
const BACKLOG_API = { request: describeShareBacklogRequest, response: describeShareBacklogResponse };

/** Returns the topic configs for the jobs of `group`. Apache Kafka rejects them. */
export function queueRetention(group: string): Record<string, string> {
  return {
    'retention.ms': '-1',
    'retention.bytes': '-1',
    'segment.bytes': String(SEGMENT_BYTES),
    'moldau.retention.share.group': group,
  };
}

/** Whether the brokers have Moldau's configs and APIs for queues. */
export async function hasQueueExtensions(cluster: Cluster): Promise<boolean> {
  return (await cluster.version('any', BACKLOG_API)) !== undefined;
}
