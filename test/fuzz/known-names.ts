// The topics and groups that random requests refer to. Requests with existing names reach more of the
// broker's code, and a small set of names keeps the broker's memory bounded. The control client's names are
// not included.

import { isZeroUuid, Reader, Writer } from '@moldau/protocol';
import { metadataRequest, metadataResponse, newMetadataRequest } from '@moldau/protocol/messages/metadata';
import { newRequestHeader, requestHeader } from '@moldau/protocol/messages/request-header';
import { responseHeader } from '@moldau/protocol/messages/response-header';
import { pollUntil } from '../harness/wait.ts';
import { framed, RawConnection } from './raw-connection.ts';

export interface KnownTopic {
  readonly name: string;
  readonly id: Uint8Array;
}

export interface KnownNames {
  readonly topics: readonly KnownTopic[];
  readonly groups: readonly string[];
}

export const TOPIC_NAMES: readonly string[] = ['fuzz-0', 'fuzz-1', 'fuzz-2', 'fuzz-3'];
export const GROUP_NAMES: readonly string[] = ['fuzz-group-0', 'fuzz-group-1', 'fuzz-group-2'];

const METADATA_KEY = 3;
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
  using connection = await RawConnection.open(host, port);
  if (connection === undefined) throw new Error('the connection was refused');
  const writer = new Writer();
  const header = newRequestHeader({
    requestApiKey: METADATA_KEY,
    requestApiVersion: METADATA_VERSION,
    clientId: 'fuzz',
  });
  requestHeader.encode(writer, header, 2);
  const topics = names.map((name) => ({ name, topicId: new Uint8Array(16) }));
  metadataRequest.encode(
    writer,
    newMetadataRequest({ topics, allowAutoTopicCreation: true }),
    METADATA_VERSION,
  );
  await connection.send(framed(writer.toBytes()));
  const frame = await connection.frame();
  if (frame === undefined) throw new Error('no Metadata response');
  const reader = new Reader(frame);
  responseHeader.decode(reader, 1);
  const response = metadataResponse.decode(reader, METADATA_VERSION);
  return response.topics
    .filter((topic) => topic.errorCode === 0 && topic.name !== null && !isZeroUuid(topic.topicId))
    .map((topic) => ({ name: topic.name ?? '', id: Uint8Array.from(topic.topicId) }));
}
