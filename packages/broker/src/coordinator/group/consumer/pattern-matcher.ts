// Resolves the regular expressions of consumer groups to topic names, before the decision that needs them.
// There may be a million topics, so matching yields to the event loop. As in Kafka, the engine is RE2, which
// runs in linear time.
//
// An expression is resolved when it is new, when topics are created or deleted, and every
// `group.consumer.regex.refresh.interval.ms` to pick up ACL changes.
//
// Kafka responds first and resolves later, which costs the member another heartbeat. Moldau does that only if
// the member also subscribes to topics by name, because clients expect those to be assigned first.
import type { Clock } from '@moldau/runtime';
import type { ConsumerGroupHeartbeatRequest } from '@moldau/protocol/generated/consumer-group-heartbeat.ts';
import { boundedPattern } from '../../../fairness/bounded-pattern.ts';
import type { TopicCatalog } from '../commit-partitions.ts';
import type { GroupState } from '../group-state.ts';
import { refused, type Refusal } from './consumer-answer.ts';
import type { ResolvedPattern } from './consumer-group.ts';
import { patternOf } from './consumer-member.ts';

/** Minimum time between refreshes caused by topic changes, which often arrive in bursts. */
const LEAST_INTERVAL_MS = 10_000;
/** The number of names matched between chances to yield to the event loop. */
const NAMES_AT_ONCE = 100;
/** Maximum number of cached expressions. The cache is shared by all members and groups. */
const MAX_KEPT = 100;

/** The client on whose behalf expressions are resolved. */
export interface PatternClient {
  /** Whether the client has Describe permission on the topic. Other topics never match. */
  mayDescribe(topic: string): boolean;
  /** Yields to the event loop if the current time slice is used up. */
  pause(): Promise<void> | undefined;
}

const NOTHING: ReadonlyMap<string, ResolvedPattern> = new Map();

export class PatternMatcher {
  readonly #topics: TopicCatalog;
  readonly #clock: Clock;
  /** Cached matches by expression, valid for `#version`. */
  readonly #matches = new Map<string, Promise<readonly string[]>>();
  #version = -1;

  constructor(topics: TopicCatalog, clock: Clock) {
    this.#topics = topics;
    this.#clock = clock;
  }

  /**
   * Resolves the group's new or stale expressions. Returns an error if the request's expression is invalid.
   */
  matchFor(
    state: GroupState,
    { groupId, memberId, subscribedTopicNames, subscribedTopicRegex }: ConsumerGroupHeartbeatRequest,
    client: PatternClient,
  ): ReadonlyMap<string, ResolvedPattern> | Refusal | Promise<ReadonlyMap<string, ResolvedPattern>> {
    const group = state.consumers.get(groupId);
    const wanted = new Set<string>();
    const isNew = subscribedTopicRegex !== null && subscribedTopicRegex !== '';
    if (isNew && group?.patterns.has(subscribedTopicRegex) !== true) {
      if (boundedPattern(subscribedTopicRegex) === undefined)
        return refused(
          'INVALID_REGULAR_EXPRESSION',
          `SubscribedTopicRegex \`${subscribedTopicRegex}\` is not a valid regular expression.`,
        );
      if ((subscribedTopicNames ?? []).length === 0) wanted.add(subscribedTopicRegex);
    }
    const own = patternOf(group?.members.get(memberId));
    const isAssigned = group?.targets.has(memberId) === true;
    if (own !== undefined && isAssigned && !group.patterns.has(own)) wanted.add(own);
    const nowMs = this.#clock.now();
    for (const [pattern, { resolvedAtMs, version }] of group?.patterns ?? []) {
      const age = nowMs - resolvedAtMs;
      const isOld = age > state.settings.consumer.patternRefreshIntervalMs;
      if (isOld || (age > LEAST_INTERVAL_MS && version < this.#topics.namesVersion)) wanted.add(pattern);
    }
    return wanted.size === 0 ? NOTHING : this.#match(wanted, client);
  }

  async #match(
    patterns: ReadonlySet<string>,
    client: PatternClient,
  ): Promise<ReadonlyMap<string, ResolvedPattern>> {
    const resolvedAtMs = this.#clock.now();
    const version = this.#topics.imageVersion;
    const matched = new Map<string, ResolvedPattern>();
    for (const pattern of patterns) {
      const topics = (await this.#namesFor(pattern, client)).filter((topic) => client.mayDescribe(topic));
      matched.set(pattern, { topics, version, resolvedAtMs });
    }
    return matched;
  }

  /** Returns all matching topics, before ACL filtering. */
  #namesFor(pattern: string, client: PatternClient): Promise<readonly string[]> {
    const { namesVersion } = this.#topics;
    if (namesVersion !== this.#version) this.#matches.clear();
    this.#version = namesVersion;
    let names = this.#matches.get(pattern);
    if (names === undefined) {
      if (this.#matches.size >= MAX_KEPT) this.#matches.clear();
      this.#matches.set(pattern, (names = this.#walk(pattern, client)));
    }
    return names;
  }

  async #walk(pattern: string, client: PatternClient): Promise<readonly string[]> {
    const compiled = boundedPattern(pattern);
    const matched: string[] = [];
    let walked = 0;
    for (const name of this.#topics.names()) {
      if (compiled?.matches(name) === true) matched.push(name);
      if (++walked % NAMES_AT_ONCE === 0) await client.pause();
    }
    return matched.toSorted();
  }
}
