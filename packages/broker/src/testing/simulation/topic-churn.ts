// A simulated administrator that repeatedly creates a topic, writes to it, reads it back and deletes it. It
// checks that a created topic exists, a deleted topic does not, and a recreated topic has no records from its
// predecessor.
import { ErrorCode } from '@moldau/protocol';
import type { SeededRandom } from '@moldau/runtime/simulated/seeded-random.ts';
import { batchOf } from '../batches.ts';
import { createTopic, deleteTopic, describeTopic, produce, readAll } from '../calls.ts';
import { untilAnswered, type BrokerConnections } from './broker-connections.ts';
import { mayRetry, violated, type World } from './world.ts';

const TOPIC = 'churn';
const PARTITIONS = 2;

export class TopicChurn {
  readonly #world: World;
  readonly #connections: BrokerConnections;
  readonly #random: SeededRandom;
  rounds = 0;

  constructor(world: World, connections: BrokerConnections) {
    this.#world = world;
    this.#connections = connections;
    this.#random = world.cluster.random.fork();
  }

  async run(): Promise<void> {
    while (!this.#world.draining) {
      const id = await this.#create();
      if (id === undefined) return;
      for (let i = this.#random.integer(4); i > 0; i--) await this.#write(id);
      await this.#verify(id);
      await this.#delete();
      this.rounds += 1;
      await this.#world.cluster.sleep(this.#random.integer(200));
    }
  }

  /** Creates the topic and returns its ID. */
  #create(): Promise<string | undefined> {
    return this.#until(async () => {
      const made = await this.#connections.use(0, (client) => createTopic(client, TOPIC, PARTITIONS));
      // An earlier attempt may have succeeded without a response.
      if (made.errorCode !== ErrorCode.NONE && made.errorCode !== ErrorCode.TOPIC_ALREADY_EXISTS) {
        mayRetry(this.#world, 'CreateTopics', made.errorCode);
        return undefined;
      }
      const found = await this.#connections.use(0, (client) => describeTopic(client, TOPIC));
      if (found.errorCode !== ErrorCode.NONE) {
        violated(this.#world, `topic ${TOPIC} was created but does not exist (error ${found.errorCode})`);
        return undefined;
      }
      return idText(found.topicId);
    });
  }

  /** Writes a record that contains the topic ID. Retries may duplicate it. */
  async #write(id: string): Promise<void> {
    const partition = this.#random.integer(PARTITIONS);
    await this.#until(async () => {
      const leader = await this.#connections.leader(TOPIC, partition);
      const { errorCode } = await this.#connections.use(leader, (client) =>
        produce(client, TOPIC, batchOf([id]), { partition }),
      );
      if (errorCode === ErrorCode.NONE) return true;
      mayRetry(this.#world, `Produce to ${TOPIC}`, errorCode);
      this.#connections.forgetLeaders();
      return undefined;
    });
  }

  async #verify(id: string): Promise<void> {
    await this.#until(async () => {
      const found = await this.#connections.use(0, (client) => describeTopic(client, TOPIC));
      if (found.errorCode !== ErrorCode.NONE || idText(found.topicId) !== id) {
        violated(
          this.#world,
          `topic ${TOPIC} changed its ID from ${id} to ${idText(found.topicId)} (error ${found.errorCode})`,
        );
        return true;
      }
      const partition = this.#random.integer(PARTITIONS);
      const leader = await this.#connections.leader(TOPIC, partition);
      const records = await this.#connections.use(leader, async (client) => {
        // In a cluster, the leader's metadata may still have the previous topic.
        const known = idText((await describeTopic(client, TOPIC)).topicId) === id;
        return known ? readAll(client, TOPIC, partition) : undefined;
      });
      if (records === undefined) return undefined;
      for (const { offset, value } of records) {
        if (value !== id)
          violated(
            this.#world,
            `${TOPIC}/${partition} with ID ${id} has a record from topic ID ${value} at offset ${offset}`,
          );
      }
      return true;
    });
  }

  async #delete(): Promise<void> {
    await this.#until(async () => {
      const error = await this.#connections.use(0, (client) => deleteTopic(client, TOPIC));
      if (error === ErrorCode.NONE || error === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) return true;
      mayRetry(this.#world, 'DeleteTopics', error);
      return undefined;
    });
    await this.#until(async () => {
      const { errorCode } = await this.#connections.use(0, (client) => describeTopic(client, TOPIC));
      if (errorCode !== ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        violated(this.#world, `topic ${TOPIC} was deleted but still exists (error ${errorCode})`);
      this.#connections.forgetLeaders();
      return true;
    });
  }

  #until<Result>(attempt: () => Promise<Result | undefined>): Promise<Result | undefined> {
    return untilAnswered(this.#world.cluster, () => this.#world.over, attempt);
  }
}

function idText(id: Uint8Array): string {
  return Buffer.from(id).toString('base64url');
}
