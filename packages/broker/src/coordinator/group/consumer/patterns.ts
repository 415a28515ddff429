import type { ResolvedPattern } from './consumer-group.ts';
import { sameTopics } from './consumer-member.ts';
import type { ConsumerGroupTransition } from './consumer-transition.ts';
import { countPatternSubscribers } from './subscriptions.ts';

/**
 * Stores resolved expressions that still have subscribers. Returns true if any set of matching topics
 * changed.
 */
export function applyPatterns(
  transition: ConsumerGroupTransition,
  matched: ReadonlyMap<string, ResolvedPattern>,
): boolean {
  let changed = false;
  for (const [pattern, resolved] of matched) {
    const before = transition.pattern(pattern);
    // Another request has stored a newer result in the meantime.
    if (before !== undefined && before.resolvedAtMs > resolved.resolvedAtMs) continue;
    if (countPatternSubscribers(transition, pattern) === 0) continue;
    if (!sameTopics(before?.topics ?? [], resolved.topics)) changed = true;
    transition.putPattern(pattern, resolved);
  }
  return changed;
}

/** Deletes a resolved expression if it has no subscribers left. */
export function removeUnusedPattern(transition: ConsumerGroupTransition, pattern: string | undefined): void {
  if (
    pattern !== undefined &&
    transition.pattern(pattern) !== undefined &&
    countPatternSubscribers(transition, pattern) === 0
  )
    transition.removePattern(pattern);
}
