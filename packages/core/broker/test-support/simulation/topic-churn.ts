// A simulated administrator that repeatedly creates a topic, writes to it, reads it back and deletes it. It
// checks that a created topic exists, a deleted topic does not, and a recreated topic has no records from its
// predecessor. It also purges the predecessor, or undeletes it and expects the records of both topics.
import { ErrorCode } from '@moldau/protocol';
import { produceRequest, produceResponse } from '@moldau/protocol/messages/produce';
import type { SeededRandom } from '@moldau/runtime/simulated';
import { testBatch } from '../batches.ts';
import {
  alterDeleted,
  buildProduceRequest,
  createTopic,
  deleteTopic,
  describeDeleted,
  describeTopic,
  PRODUCE_BY_NAME,
  readAll,
  readUntilError,
} from '../requests/topics.ts';
import { retryUntilResponse, type BrokerConnections } from './broker-connections.ts';
import { checkRetriable, recordViolation, type ClusterRun } from './run-state.ts';

const TOPIC = 'churn';
const PARTITIONS = 2;

interface Contents {
  readonly id: string;
  /** The values of each partition. */
  readonly values: readonly (readonly unknown[])[];
}

export class TopicChurn {
  readonly #state: ClusterRun;
  readonly #connections: BrokerConnections;
  readonly #random: SeededRandom;
  rounds = 0;

  constructor(state: ClusterRun, connections: BrokerConnections) {
    this.#state = state;
    this.#connections = connections;
    this.#random = state.cluster.random.fork();
  }

  async run(): Promise<void> {
    let previous: Contents | undefined;
    while (!this.#state.draining) {
      const id = await this.#create();
      if (id === undefined) return;
      for (let i = this.#random.integer(4); i > 0; i--) await this.#write(id);
      await this.#verify(id);
      const current = { id, values: await this.#read(id) };
      const action = this.#random.integer(3) === 0 ? 'purge' : 'undelete';
      const isChanged = previous !== undefined && (await this.#alter(action, previous.id));
      previous = isChanged && action === 'undelete' ? await this.#verifyMerge(previous!, current) : current;
      await this.#delete();
      this.rounds += 1;
      await this.#state.cluster.sleep(this.#random.integer(200));
    }
  }

  /** Creates the topic and returns its ID. */
  #create(): Promise<string | undefined> {
    return this.#retry(async () => {
      const created = await this.#connections.use(0, (client) => createTopic(client, TOPIC, PARTITIONS));
      // An earlier attempt may have succeeded without a response.
      if (created.errorCode !== ErrorCode.NONE && created.errorCode !== ErrorCode.TOPIC_ALREADY_EXISTS) {
        checkRetriable(this.#state, 'CreateTopics', created.errorCode);
        return undefined;
      }
      const found = await this.#connections.use(0, (client) => describeTopic(client, TOPIC));
      if (found.errorCode !== ErrorCode.NONE) {
        recordViolation(
          this.#state,
          `topic ${TOPIC} was created but does not exist (error ${found.errorCode})`,
        );
        return undefined;
      }
      return idText(found.topicId);
    });
  }

  /** Writes a record that contains the topic ID. Retries may duplicate it. */
  async #write(id: string): Promise<void> {
    const partition = this.#random.integer(PARTITIONS);
    await this.#retry(async () => {
      const leader = await this.#connections.leader(TOPIC, partition);
      const request = buildProduceRequest(TOPIC, partition, testBatch([id]));
      const { responses } = await this.#connections.use(leader, async (client) => {
        const response = await client.request(produceRequest, produceResponse, request, PRODUCE_BY_NAME);
        // A muted connection would hold the next write for minutes, and append it after a read (KIP-219).
        if (response.throttleTimeMs > 0) client.disconnect();
        return response;
      });
      const { errorCode } = responses[0]!.partitionResponses[0]!;
      if (errorCode === ErrorCode.NONE) return true;
      checkRetriable(this.#state, `Produce to ${TOPIC}`, errorCode);
      this.#connections.invalidateLeaders();
      return undefined;
    });
  }

  async #verify(id: string): Promise<void> {
    await this.#retry(async () => {
      const found = await this.#connections.use(0, (client) => describeTopic(client, TOPIC));
      if (found.errorCode !== ErrorCode.NONE || idText(found.topicId) !== id) {
        recordViolation(
          this.#state,
          `topic ${TOPIC} changed its ID from ${id} to ${idText(found.topicId)} (error ${found.errorCode})`,
        );
        return true;
      }
      const partition = this.#random.integer(PARTITIONS);
      const leader = await this.#connections.leader(TOPIC, partition);
      const records = await this.#connections.use(leader, async (client) => {
        // In a cluster, the leader's metadata may still have the previous topic.
        const isCurrent = idText((await describeTopic(client, TOPIC)).topicId) === id;
        return isCurrent ? readAll(client, TOPIC, partition) : undefined;
      });
      if (records === undefined) return undefined;
      for (const { offset, value } of records) {
        if (value !== id)
          recordViolation(
            this.#state,
            `${TOPIC}/${partition} with ID ${id} has a record from topic ID ${value} at offset ${offset}`,
          );
      }
      return true;
    });
  }

  /** Returns false if a full disk has purged the topic, or has no room for the merge. */
  async #alter(action: 'undelete' | 'purge', id: string): Promise<boolean> {
    const isDone = await this.#retry(async () => {
      const error = await this.#connections.use(0, (client) =>
        alterDeleted(client, action, TOPIC, Buffer.from(id, 'base64url')),
      );
      if (error === ErrorCode.NONE) return true;
      if (error === ErrorCode.RESOURCE_NOT_FOUND || error === ErrorCode.POLICY_VIOLATION) return false;
      checkRetriable(this.#state, 'AlterDeletedTopic', error);
      return undefined;
    });
    return isDone === true;
  }

  async #verifyMerge(earlier: Contents, later: Contents): Promise<Contents> {
    await this.#retry(async () => {
      const { undeleted } = await this.#connections.use(0, (client) => describeDeleted(client, TOPIC));
      return undeleted.find(({ step }) => step === 'done');
    });
    const values = await this.#read(earlier.id);
    for (const [partition, found] of values.entries()) {
      const expected = [...earlier.values[partition]!, ...later.values[partition]!];
      if (!this.#state.finished && found.join() !== expected.join())
        recordViolation(
          this.#state,
          `the undeleted ${TOPIC}/${partition} has [${found.join()}] instead of [${expected.join()}]`,
        );
    }
    return { id: earlier.id, values };
  }

  async #read(id: string): Promise<Contents['values']> {
    const values: unknown[][] = [];
    for (let partition = 0; partition < PARTITIONS; partition++) {
      const records = await this.#retry(async () => {
        this.#connections.invalidateLeaders();
        return await this.#connections.use(
          await this.#connections.leader(TOPIC, partition),
          async (client) => {
            if (idText((await describeTopic(client, TOPIC)).topicId) !== id) return undefined;
            const read = await readUntilError(client, TOPIC, partition);
            return read.errorCode === ErrorCode.NONE ? read.records : undefined;
          },
        );
      });
      values.push(records?.map(({ value }) => value) ?? []);
    }
    return values;
  }

  async #delete(): Promise<void> {
    await this.#retry(async () => {
      const error = await this.#connections.use(0, (client) => deleteTopic(client, TOPIC));
      if (error === ErrorCode.NONE || error === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) return true;
      checkRetriable(this.#state, 'DeleteTopics', error);
      return undefined;
    });
    await this.#retry(async () => {
      const { errorCode } = await this.#connections.use(0, (client) => describeTopic(client, TOPIC));
      if (errorCode !== ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        recordViolation(this.#state, `topic ${TOPIC} was deleted but still exists (error ${errorCode})`);
      this.#connections.invalidateLeaders();
      return true;
    });
  }

  #retry<Result>(attempt: () => Promise<Result | undefined>): Promise<Result | undefined> {
    return retryUntilResponse(this.#state.cluster, () => this.#state.finished, attempt);
  }
}

function idText(id: Uint8Array): string {
  return Buffer.from(id).toString('base64url');
}
