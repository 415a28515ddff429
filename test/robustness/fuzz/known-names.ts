// The topics and groups that random requests refer to. Requests with existing names reach more of the
// broker's code, and a small set of names keeps the broker's memory bounded. The control client's names are
// not included.

import { isZeroUuid } from '@moldau/protocol';
import { metadataRequest, metadataResponse, newMetadataRequest } from '@moldau/protocol/messages/metadata';
import { DEFAULT_TIMEOUT_MS, pollUntil } from '../../harness/wait.ts';
import { WireClient } from '../../harness/wire-client.ts';

export interface KnownTopic {
  readonly name: string;
  readonly id: Uint8Array;
}

export interface KnownNames {
  readonly topics: readonly KnownTopic[];
  readonly groups: readonly string[];
  /** The address that mirrors copy from. */
  readonly source: string;
}

export const TOPIC_NAMES: readonly string[] = ['fuzz-0', 'fuzz-1', 'fuzz-2', 'fuzz-3'];
/** The topic of the mirrors' source. */
export const MIRRORED_TOPIC = 'fuzz-mirrored';
export const GROUP_NAMES: readonly string[] = ['fuzz-group-0', 'fuzz-group-1', 'fuzz-group-2'];

/** A Metadata version that supports both auto-creation and topic IDs. */
const METADATA_VERSION = 12;

/** Creates the fuzzer's topics with a Metadata request and returns their IDs. */
export async function createFuzzTopics(
  host: string,
  port: number,
  names: readonly string[],
): Promise<KnownTopic[]> {
  return await pollUntil(
    'the topic IDs',
    () => fetchTopics(host, port, names),
    (topics) => topics.length === names.length,
  );
}

async function fetchTopics(host: string, port: number, names: readonly string[]): Promise<KnownTopic[]> {
  using client = await WireClient.open(port, { host });
  // A broker that never responds must fail the run instead of hanging it.
  using _deadline = setTimeout(() => client.close(), DEFAULT_TIMEOUT_MS);
  const topics = names.map((name) => ({ name, topicId: new Uint8Array(16) }));
  const request = newMetadataRequest({ topics, allowAutoTopicCreation: true });
  const response = await client.request(metadataRequest, metadataResponse, request, METADATA_VERSION);
  return response.topics
    .filter((topic) => topic.errorCode === 0 && topic.name !== null && !isZeroUuid(topic.topicId))
    .map((topic) => ({ name: topic.name ?? '', id: Uint8Array.from(topic.topicId) }));
}
