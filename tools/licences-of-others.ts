// Collects the licenses of bundled third-party code, which must be distributed with it.

import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Returns '' if no third-party code is bundled. @param inputs the bundled files, relative to `root` */
export function collectLicenses(root: string, inputs: readonly string[]): string {
  const packages = new Set(
    inputs.flatMap((file) => /^(?:.*\/)?node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file)?.[0] ?? []),
  );
  return [...packages]
    .toSorted()
    .map((path) => {
      const { name, version, license } = JSON.parse(
        readFileSync(join(root, path, 'package.json'), 'utf8'),
      ) as {
        readonly name: string;
        readonly version: string;
        readonly license: string;
      };
      const [file] = globSync('{LICEN[CS]E,licen[cs]e}*', { cwd: join(root, path) });
      const text = file === undefined ? '' : `\n${readFileSync(join(root, path, file), 'utf8').trim()}\n`;
      return `${name} ${version} (${license})\n${text}`;
    })
    .join('\n----\n\n');
}
