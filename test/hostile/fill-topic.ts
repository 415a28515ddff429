// Creates topics and fills them with data.
import {
  createTopicsRequest,
  createTopicsResponse,
  newCreatableTopic,
  newCreatableTopicConfig,
  newCreateTopicsRequest,
} from '@moldau/protocol/generated/create-topics.ts';
import {
  newPartitionProduceData,
  newProduceRequest,
  newTopicProduceData,
  produceRequest,
  produceResponse,
} from '@moldau/protocol/generated/produce.ts';
import { buildBatch } from '@moldau/protocol/records/index.ts';
import { WireClient } from '../crash/wire-client.ts';

const MEGABYTE = 1_000_000;

/** Creates a topic. Does nothing if the topic exists. */
export async function createTopic(
  client: WireClient,
  name: string,
  numPartitions: number,
  configs: Readonly<Record<string, string>> = {},
): Promise<void> {
  const topic = newCreatableTopic({
    name,
    numPartitions,
    replicationFactor: 1,
    configs: Object.entries(configs).map(([key, value]) => newCreatableTopicConfig({ name: key, value })),
  });
  const request = newCreateTopicsRequest({ topics: [topic], timeoutMs: 30_000 });
  await client.request(createTopicsRequest, createTopicsResponse, request);
}

/** @returns the error code */
export async function produceBatch(
  client: WireClient,
  topic: string,
  index: number,
  records: Uint8Array,
): Promise<number> {
  const topicData = [
    newTopicProduceData({ name: topic, partitionData: [newPartitionProduceData({ index, records })] }),
  ];
  const request = newProduceRequest({ acks: -1, timeoutMs: 30_000, topicData });
  const response = await client.request(produceRequest, produceResponse, request, 9);
  return response.responses[0]?.partitionResponses[0]?.errorCode ?? -1;
}

export async function fillTopic(
  port: number,
  name: string,
  partitions: number,
  mbEach: number,
): Promise<void> {
  const client = await WireClient.open(port);
  try {
    await createTopic(client, name, partitions);
    for (let index = 0; index < partitions * mbEach; index++) {
      const value = Buffer.alloc(MEGABYTE, index);
      const records = buildBatch({ records: [{ timestamp: Date.now(), value }] });
      const errorCode = await produceBatch(client, name, index % partitions, records);
      if (errorCode !== 0) throw new Error(`failed to fill ${name}: error ${errorCode}`);
    }
  } finally {
    client.close();
  }
}
