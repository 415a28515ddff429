// Consistency checks for the documentation, run by tests: relative links, mentioned source files, log
// messages and `moldau` command lines.
import { existsSync, readFileSync, statSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';

const EXTERNAL_LINK = /^[a-z][a-z0-9+.-]*:/i;

/** Returns each broken link as `page: link: reason`. `pages` are relative to `root`. */
export function findBrokenLinks(root: string, pages: readonly string[]): string[] {
  const problems: string[] = [];
  for (const page of pages) {
    for (const link of findLinks(readFileSync(join(root, page), 'utf8'))) {
      const problem = EXTERNAL_LINK.test(link) ? undefined : checkLink(root, page, link);
      if (problem !== undefined) problems.push(`${page}: ${link}: ${problem}`);
    }
  }
  return problems;
}

function checkLink(root: string, page: string, link: string): string | undefined {
  const [path = '', heading] = link.split('#', 2);
  const target = path === '' ? join(root, page) : resolve(join(root, dirname(page)), decodeURI(path));
  if (path.startsWith('/') || relative(root, target).startsWith('..')) return 'points outside the repository';
  if (!existsSync(target)) return 'there is no such file';
  if (heading === undefined || statSync(target).isDirectory()) return undefined;
  return findAnchors(readFileSync(target, 'utf8')).has(decodeURI(heading))
    ? undefined
    : 'there is no such heading';
}

/** Removes code blocks and masks inline code, which contain neither links nor headings. */
function stripCode(page: string): string {
  return page
    .replaceAll(/^(`{3,}|~{3,})[\s\S]*?^\1/gm, '')
    .replaceAll(/`[^`\n]*`/g, (code) => 'x'.repeat(code.length));
}

function findLinks(page: string): string[] {
  const text = stripCode(page);
  const inline = text.matchAll(/\]\(\s*<?([^\s)>]+)>?[^)]*\)/g);
  const defined = text.matchAll(/^\[[^\]]+\]:\s+<?([^\s>]+)>?/gm);
  return [...inline, ...defined].map((match) => match[1] ?? '').filter((link) => link !== '');
}

/** Returns the anchors that GitHub generates for a page's headings. */
function findAnchors(page: string): ReadonlySet<string> {
  const withoutFences = page.replaceAll(/^(`{3,}|~{3,})[\s\S]*?^\1/gm, '');
  const seen = new Map<string, number>();
  const names = new Set<string>();
  for (const [, title = ''] of withoutFences.matchAll(/^#{1,6}\s+(.+?)\s*#*$/gm)) {
    const name = title
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N}\p{M} _-]/gu, '')
      .replaceAll(' ', '-');
    const count = seen.get(name) ?? 0;
    seen.set(name, count + 1);
    names.add(count === 0 ? name : `${name}-${count}`);
  }
  return names;
}
