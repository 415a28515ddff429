// Converts a commit file of an export from format 0 or 2 to format 3. No release has written format 1.
//
//     format 0    { next, generation?, history?, by, files, fileCount?, byteCount?, skipped?, contents? }
//     format 2    the same, with `format`, `claims?` and `lost?`
//     format 3    { format, next, version, history?, claims?, lost?, contents?, by, files }
//
// The version is `generation * 10^15 + next`. The name of the following commit file is the same in all
// formats, so a worker of an earlier release and one of this release still exclude each other.

const OFFSETS_PER_BRANCH = 1_000_000_000_000_000n;

/** It checks only what it converts. An invalid generation or offset gives an invalid version. */
export function migrateLink(link: Readonly<Record<string, unknown>>): object {
  const { next, generation = 0, history, claims, lost, contents, by, files } = link;
  const isValid = Number.isSafeInteger(next) && Number.isSafeInteger(generation);
  const version = isValid ? BigInt(generation as number) * OFFSETS_PER_BRANCH + BigInt(next as number) : '';
  return { format: 3, next, version: String(version), history, claims, lost, contents, by, files };
}
