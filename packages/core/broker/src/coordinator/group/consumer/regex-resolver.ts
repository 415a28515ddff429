// Resolves the regular expressions of consumer groups to topic names. This happens during a heartbeat
// request, before the coordinator handles that heartbeat. There can be a million topics, so matching yields
// to the event loop. As in Kafka, the engine is RE2, which runs in linear time.
//
// An expression is resolved when it is new, after topics are created or deleted, and every
// `group.consumer.regex.refresh.interval.ms` to pick up ACL changes.
//
// Kafka responds to the heartbeat first and resolves a new expression later, so the member needs another
// heartbeat to get its partitions. Moldau defers a new expression to a later heartbeat only if the member
// also subscribes to topics by name, because clients expect the named topics to be assigned first.
import type { Clock } from '@moldau/runtime';
import type { ConsumerGroupHeartbeatRequest } from '@moldau/protocol/messages/consumer-group-heartbeat';
import { compileBoundedPattern } from '../../../resources/bounded-pattern.ts';
import type { TopicCatalog } from '../topic-catalog.ts';
import type { GroupMetadataManager } from '../group-metadata-manager.ts';
import { groupError, type GroupError } from '../group-error.ts';
import type { ResolvedPattern } from './consumer-group.ts';
import { getPattern } from './consumer-member.ts';

/**
 * After topics are created or deleted, an expression is resolved again only if its last result is older than
 * this. Such changes often arrive in bursts.
 */
const MIN_REFRESH_INTERVAL_MS = 10_000;
/** The number of topic names to test between calls to `yieldIfNeeded`. */
const NAMES_PER_YIELD = 100;
/** Maximum number of cached expressions. The cache is shared by all members and groups. */
const MAX_CACHED_PATTERNS = 100;

/** The client on whose behalf expressions are resolved. */
export interface PatternClient {
  /**
   * Returns true if the client has DESCRIBE on the topic. Topics that the client may not describe are left
   * out of the matches.
   */
  mayDescribe(topic: string): boolean;
  /** Yields to the event loop if the current time slice is used up. */
  yieldIfNeeded(): Promise<void> | undefined;
}

const NO_MATCHES: ReadonlyMap<string, ResolvedPattern> = new Map();

export class RegexResolver {
  readonly #topics: TopicCatalog;
  readonly #clock: Clock;
  /**
   * The matching topic names, keyed by expression. The entries are valid while `#topics.namesVersion` equals
   * `#version`.
   */
  readonly #matches = new Map<string, Promise<readonly string[]>>();
  #version = -1;

  constructor(topics: TopicCatalog, clock: Clock) {
    this.#topics = topics;
    this.#clock = clock;
  }

  /**
   * Resolves the group's new or stale expressions. Returns an error if the request's expression is invalid.
   */
  resolveFor(
    state: GroupMetadataManager,
    { groupId, memberId, subscribedTopicNames, subscribedTopicRegex }: ConsumerGroupHeartbeatRequest,
    client: PatternClient,
  ): ReadonlyMap<string, ResolvedPattern> | GroupError | Promise<ReadonlyMap<string, ResolvedPattern>> {
    const group = state.consumerGroups.get(groupId);
    const toResolve = new Set<string>();
    const hasRegex = subscribedTopicRegex !== null && subscribedTopicRegex !== '';
    if (hasRegex && group?.patterns.has(subscribedTopicRegex) !== true) {
      if (compileBoundedPattern(subscribedTopicRegex) === undefined)
        return groupError(
          'INVALID_REGULAR_EXPRESSION',
          `SubscribedTopicRegex \`${subscribedTopicRegex}\` is not a valid regular expression.`,
        );
      if ((subscribedTopicNames ?? []).length === 0) toResolve.add(subscribedTopicRegex);
    }
    const memberPattern = getPattern(group?.members.get(memberId));
    const isAssigned = group?.targets.has(memberId) === true;
    if (memberPattern !== undefined && isAssigned && !group.patterns.has(memberPattern))
      toResolve.add(memberPattern);
    const nowMs = this.#clock.now();
    for (const [pattern, { resolvedAtMs, version }] of group?.patterns ?? []) {
      // The stored time is in the future after the wall clock has jumped back.
      const age = Math.abs(nowMs - resolvedAtMs);
      const isStale = age > state.config.consumer.patternRefreshIntervalMs;
      if (isStale || (age > MIN_REFRESH_INTERVAL_MS && version < this.#topics.namesVersion))
        toResolve.add(pattern);
    }
    return toResolve.size === 0 ? NO_MATCHES : this.#match(toResolve, client);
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
      if (this.#matches.size >= MAX_CACHED_PATTERNS) this.#matches.clear();
      this.#matches.set(pattern, (names = this.#scanTopics(pattern, client)));
    }
    return names;
  }

  async #scanTopics(pattern: string, client: PatternClient): Promise<readonly string[]> {
    const compiled = compileBoundedPattern(pattern);
    const matched: string[] = [];
    let scanned = 0;
    for (const name of this.#topics.names()) {
      if (compiled?.matches(name) === true) matched.push(name);
      if (++scanned % NAMES_PER_YIELD === 0) await client.yieldIfNeeded();
    }
    return matched.toSorted();
  }
}
