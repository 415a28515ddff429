// Rewrites the files that contain Moldau's version. The functions here do no I/O; see set-version.ts.
//
// Invariant: the version of a third-party package never changes, even if it equals Moldau's.

/** Patterns of the files that `replaceVersion` may change. */
export const VERSIONED_FILES: readonly string[] = [
  '{package.json,package-lock.json,README*.md}',
  'packages/*/*/{package.json,README.md}',
  'packages/*/*/src/**/*.ts',
  'deploy/**/{Dockerfile,*.{yaml,yml,md,service}}',
  'docs/{guides,operations}/**/*.md',
];

/** A semantic version without build metadata, which an image tag cannot contain. */
export const VERSION_PATTERN = /^(?:0|[1-9]\d*)(?:\.(?:0|[1-9]\d*)){2}(?:-[0-9A-Za-z]+(?:\.[0-9A-Za-z]+)*)?$/;

interface Manifest {
  name?: string;
  version?: string;
  dependencies?: Record<string, string>;
  devDependencies?: Record<string, string>;
  peerDependencies?: Record<string, string>;
  /** Only in a lock file. */
  packages?: Record<string, Manifest>;
}

function setManifestVersion(manifest: Manifest, version: string): void {
  if (manifest.name !== 'moldau' && manifest.name?.startsWith('@moldau/') !== true) return;
  manifest.version = version;
  for (const dependencies of [manifest.dependencies, manifest.devDependencies, manifest.peerDependencies])
    for (const name of Object.keys(dependencies ?? {}))
      if (name.startsWith('@moldau/')) dependencies![name] = version;
  for (const entry of Object.values(manifest.packages ?? {})) setManifestVersion(entry, version);
}

/**
 * Returns the text of the file with Moldau's version changed from `from` to `to`.
 * @param file the path relative to the repository root
 */
export function replaceVersion(file: string, text: string, from: string, to: string): string {
  if (file.endsWith('.test.ts')) return text;
  if (file.endsWith('.json')) {
    const manifest = JSON.parse(text) as Manifest;
    setManifestVersion(manifest, to);
    return `${JSON.stringify(manifest, undefined, 2)}\n`;
  }
  const prefixes = [
    // Image tags, archives and npm tarballs.
    String.raw`\bmoldau(?::|-|-[a-z]+-)`,
    // Libraries are bundled into applications, where they cannot read their package.json.
    ...(file.endsWith('.ts') ? [String.raw`const \w*VERSION = '`] : []),
    ...(file.endsWith('Chart.yaml') ? [String.raw`^(?:version|appVersion): ['"]?`] : []),
  ];
  const old = from.replaceAll('.', String.raw`\.`);
  return text.replaceAll(new RegExp(String.raw`(?<=${prefixes.join('|')})${old}(?!\.?\d)`, 'gm'), to);
}

/**
 * Returns the text under the heading of `version`, which may also be "Unreleased".
 * @throws if the section is missing or empty
 */
export function readChangelogSection(changelog: string, version: string): string {
  const section = changelog.split(/^## /m).find((text) => /^\S+/.exec(text)?.[0] === version);
  const body = section?.replace(/^.*/, '').trim() ?? '';
  if (body === '')
    throw new Error(`CHANGELOG.md has no entries under "## ${version}". Describe the changes.`);
  return `${body}\n`;
}

/**
 * Moves the entries under "Unreleased" to a new section.
 * @param date in the form 2026-12-31
 * @throws if there are no such entries
 */
export function releaseChangelog(changelog: string, version: string, date: string): string {
  readChangelogSection(changelog, 'Unreleased');
  return changelog.replace(/^## Unreleased$/m, `## Unreleased\n\n## ${version} - ${date}`);
}
