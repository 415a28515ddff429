// Reads the tier of a test file from its first line, as in `// Tier: slow, because it simulates a week.`
// See docs/decisions/test-tiers.md.
export const FILE_TIERS = ['quick', 'slow', 'ci', 'wide'] as const;
export type FileTier = (typeof FILE_TIERS)[number];

/** @throws if the line is misspelled, misplaced or names an unknown tier */
export function fileTier(text: string): FileTier {
  const line = /^\/\/\s*tier\s*:.*/im.exec(text)?.[0];
  if (line === undefined) return 'quick';
  const name = /^\/\/ Tier: (\w*)/.exec(text)?.[1];
  const tier = FILE_TIERS.find((each) => each === name);
  if (tier === undefined)
    throw new Error(
      `A test file has "${line}". Its first line must be "// Tier: " and one of ${FILE_TIERS.join(', ')}.`,
    );
  return tier;
}

/** Returns whether the work of a tier needs only Node.js, and gives the same result at any speed. */
export function isDeterministic(tier: string): boolean {
  return tier === 'quick' || tier === 'slow';
}
