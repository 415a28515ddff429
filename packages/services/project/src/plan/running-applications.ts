// Names the running applications that use topics, so that a plan can say what a change would break. It sees
// only the groups and producers that the user may describe.

import { describeActivity, type GroupDescription } from '@moldau/client/admin';
import { sleep } from '@moldau/primitives';
import {
  describeProducersRequest,
  describeProducersResponse,
} from '@moldau/protocol/messages/describe-producers';
import type { Target } from './change.ts';

/** A stream processor is a consumer too. */
export type Role = 'consumer' | 'stream-processor' | 'producer';

/** The assignors of @moldau/streams and of Kafka Streams. */
const STREAM_ASSIGNORS = new Set(['moldau-streams', 'stream']);
/** Kafka has it since 2.8. */
const DESCRIBE_PRODUCERS = { request: describeProducersRequest, response: describeProducersResponse };
const RECENT_MS = 60_000;
const OBSERVATION_MS = 1000;

export class RunningApplications {
  readonly #target: Target;
  readonly #ignoredGroups: readonly string[];
  #observed: Promise<void> | undefined;
  #groups: Promise<readonly GroupDescription[]> | undefined;

  constructor(target: Target, ignoredGroups: readonly string[] = []) {
    this.#target = target;
    this.#ignoredGroups = ignoredGroups;
  }

  /** Returns names such as `group billing` and `producer api`. Without roles, it sends no request. */
  async find(topic: string, roles: readonly Role[]): Promise<string[]> {
    if (roles.length === 0) return [];
    const groups = (await (this.#groups ??= this.#describeGroups())).flatMap((group) => {
      const isProcessor = group.type === 'streams' || STREAM_ASSIGNORS.has(group.assignor);
      const hasRole = roles.includes('consumer') || (isProcessor && roles.includes('stream-processor'));
      return hasRole && reads(group, topic)
        ? `${isProcessor ? 'stream application' : 'group'} ${group.group}`
        : [];
    });
    return [...groups, ...(roles.includes('producer') ? await this.#findProducers(topic) : [])];
  }

  async #describeGroups(): Promise<readonly GroupDescription[]> {
    const { kafka, call } = this.#target;
    const listed = await kafka.admin.groups.list(call);
    const active = listed.flatMap(({ group, state }) =>
      state === 'Empty' || this.#ignoredGroups.includes(group) ? [] : group,
    );
    return (await kafka.admin.groups.describe(active, call)).values;
  }

  async #findProducers(topic: string): Promise<string[]> {
    let named = await this.#nameProducers(topic);
    if (named !== undefined && named.length > 0) return named;
    if (!(await this.#isWritten(topic))) return [];
    if (named !== undefined) {
      // A broker records client IDs only after it has been asked for them.
      await (this.#observed ??= sleep(this.#target.kafka.cluster.clock, OBSERVATION_MS));
      named = await this.#nameProducers(topic);
    }
    return named !== undefined && named.length > 0 ? named : ['a producer that wrote in the last minute'];
  }

  /** Returns undefined if the brokers do not report client IDs, as on Apache Kafka. */
  async #nameProducers(topic: string): Promise<string[] | undefined> {
    const { kafka, call = {} } = this.#target;
    const { values } = await describeActivity(kafka.cluster, { includeClients: true }, call);
    if (values.every((response) => response === undefined)) return undefined;
    const producers = values.flatMap((response) => response?.producers ?? []);
    return [
      ...new Set(producers.flatMap((each) => (each.topic === topic ? `producer ${each.clientId}` : []))),
    ];
  }

  async #isWritten(topic: string): Promise<boolean> {
    const { kafka, call } = this.#target;
    const { partitions } = await kafka.admin.topics.describe(topic, call);
    if ((await kafka.cluster.version('any', DESCRIBE_PRODUCERS, call)) === undefined) return false;
    const states = await kafka.admin.transactions.describeProducers(
      partitions.map(({ partition }) => ({ topic, partition })),
      call,
    );
    const since = kafka.cluster.clock.now() - RECENT_MS;
    return states.values.flat().some(({ lastTimestamp }) => lastTimestamp >= since);
  }
}

function reads({ members, subtopologies = {} }: GroupDescription, topic: string): boolean {
  const isInput = Object.values(subtopologies).flat().includes(topic);
  return members.some(
    ({ subscribedTopics, assignment }) =>
      isInput || subscribedTopics.includes(topic) || assignment.some((each) => each.topic === topic),
  );
}
