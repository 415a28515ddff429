// Applies a compatibility level: selects the versions to compare with, and describes each violation.

import type { TypedSource } from '@moldau/schemas/analyzer/analyzer';
import { type Direction, InvalidSchemaError } from '@moldau/schemas/language';
import type { CachedAnalyzer } from './cached-analyzer.ts';
import type { Metadata, SubjectVersion } from './model.ts';
import { resolveSource } from './references.ts';
import { RegistryError } from './registry-error.ts';
import type { EffectiveConfig, RegistryState } from './registry-state.ts';

/** Further violations are only counted. */
const MAX_MESSAGES = 20;

/** Returns the versions that a new schema must be compatible with, newest first. */
export function versionsToCompare(
  liveVersions: readonly SubjectVersion[],
  { compatibilityLevel, compatibilityGroup }: EffectiveConfig,
  metadata: Metadata | undefined,
): SubjectVersion[] {
  const groupOf = (of: Metadata | undefined): string | undefined =>
    compatibilityGroup === undefined ? undefined : of?.properties?.[compatibilityGroup];
  const group = liveVersions.filter(({ schema }) => groupOf(schema.metadata) === groupOf(metadata));
  return compatibilityLevel.endsWith('_TRANSITIVE') ? group.reverse() : group.slice(-1);
}

/**
 * Returns a message for each violation against the first of `versions` that has any. Each version is a
 * separate job, so that a long history neither exceeds the analyzer's time limit nor delays other clients.
 */
export async function findViolations(
  { state, analyzer }: { readonly state: RegistryState; readonly analyzer: CachedAnalyzer },
  next: TypedSource,
  versions: readonly SubjectVersion[],
  { compatibilityLevel: level, compatibilityPolicy: policy = 'STRICT' }: EffectiveConfig,
  owner: string,
): Promise<string[]> {
  const directions = (['BACKWARD', 'FORWARD'] satisfies Direction[]).filter(
    (direction) => level.startsWith(direction) || level.startsWith('FULL'),
  );
  if (directions.length === 0) return [];
  for (const { version, schema } of versions) {
    let violations;
    try {
      const previous = [resolveSource(state, schema, schema.context)];
      violations = await analyzer.compare({ next, previous, directions, policy }, owner);
    } catch (error) {
      if (!(error instanceof InvalidSchemaError || error instanceof RegistryError)) throw error;
      throw new RegistryError(
        'INVALID_SCHEMA',
        `The schema cannot be compared with version ${version}. To register it without the check, set the subject's compatibility level to NONE. Cause: ${error.message}`,
      );
    }
    if (violations.length === 0) continue;
    const messages = violations
      .slice(0, MAX_MESSAGES)
      .map(
        ({ code, path, change, fix, direction }) =>
          `${path === '' ? '' : `${path}: `}${change} ${fix} (${code}, ${direction} against version ${version})`,
      );
    const omitted = violations.length - messages.length;
    return omitted === 0 ? messages : [...messages, `${omitted} more violations are not shown.`];
  }
  return [];
}
