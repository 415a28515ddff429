// Checks the source files that the documentation mentions without a link. A file whose path ends with the
// mentioned name must exist, so that moves and renames are reflected in the documentation.
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

const FILE_MENTION = /(?<![\w./@*-])(?:[\w-]+\/)*[\w.-]+\.(?:ts|mjs)\b(?!\.)/g;
/** Placeholders and files that the reader creates: `x.test.ts`, `NAME.ts`, `hello.mjs`. */
const PLACEHOLDER = /(?:^|\/)(?:x|hello|[A-Z]+)(?:\.test)?\.\w+$/;

/** Returns each mentioned file that does not exist, as `page: name`. */
export function findMissingFiles(root: string, pages: readonly string[]): string[] {
  const files = globSync('{packages,tools,bench,test}/**/*.{ts,mjs}', {
    cwd: root,
    exclude: (name) => name === 'node_modules' || name.endsWith('/node_modules'),
  }).map((file) => `/${file}`);
  return pages.flatMap((page) =>
    [...new Set(readFileSync(join(root, page), 'utf8').match(FILE_MENTION))]
      .filter((name) => !PLACEHOLDER.test(name) && !files.some((file) => file.endsWith(`/${name}`)))
      .map((name) => `${page}: ${name}`),
  );
}
