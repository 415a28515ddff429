// Selects the files of the documentation site and adapts their links. The site has every page in docs/ and
// every file that a page of the site links to.
//
//   docs/guides/README.md     guides/index.md
//   ARCHITECTURE.md           repository/ARCHITECTURE.md
//   docs/images/a.svg         public/images/a.svg
//   tools/layers.ts           public/repository/tools/layers.ts.txt (so that a browser displays it)
//
// Invariant: the repository's Markdown needs no front matter or other syntax that GitHub does not render.
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join, posix } from 'node:path';
import { EXTERNAL_LINK, findBrokenLinks } from '../doc-checks.ts';
import { findFiles } from '../find-files.ts';

export interface Page {
  /** The path in the repository. */
  readonly source: string;
  /** The path in VitePress's source directory. */
  readonly path: string;
  readonly markdown: string;
  /** The repository paths that the page links to, in order. */
  readonly links: readonly string[];
}

export interface SiteFiles {
  readonly pages: readonly Page[];
  /** Maps the repository path of each other file to its path in the site. */
  readonly assets: ReadonlyMap<string, string>;
}

const IMAGE = /\.(?:svg|png|jpe?g|gif|webp)$/;
/** Matches code as well, so that links and comments inside it stay unchanged. */
const SYNTAX =
  /^ *(?<fence>`{3,}|~{3,})[\s\S]*?^ *\k<fence>|`[^`\n]*`|(?<comment><!--[\s\S]*?-->)|\]\((?<link>[^\s)]+)/gm;

/** @throws Error that lists the links to missing files and headings */
export function collectSiteFiles(root: string): SiteFiles {
  const sources = new Set(findFiles(root, 'docs/**/*.md'));
  const pages: Page[] = [];
  const assets = new Map<string, string>();
  const brokenLinks: string[] = [];
  // The loop also visits the pages that it adds to the set.
  for (const source of sources) {
    const problems = findBrokenLinks(root, [source]);
    brokenLinks.push(...problems);
    if (problems.length > 0) continue;
    const path = toSitePath(source);
    const links: string[] = [];
    const markdown = rewriteLinks(readFileSync(join(root, source), 'utf8'), (link) => {
      const target = resolveLink(root, source, link);
      if (target === undefined) {
        brokenLinks.push(`${source}: ${link}: the directory has no README.md; link to a file instead`);
        return link;
      }
      links.push(target);
      if (target.endsWith('.md')) sources.add(target);
      else assets.set(target, toSitePath(target));
      return `/${encodeURI(toSitePath(target))}`;
    });
    pages.push({ source, path, markdown, links });
  }
  if (brokenLinks.length > 0) throw new Error(`The documentation has dead links:\n${brokenLinks.join('\n')}`);
  return { pages, assets };
}

function toSitePath(source: string): string {
  // Web servers often hide names that start with a dot.
  const visible = source.replaceAll(/(?<=^|\/)\./g, 'dot-');
  const path = visible.startsWith('docs/') ? visible.slice('docs/'.length) : `repository/${visible}`;
  if (path.endsWith('.md')) return path.replace(/(?<=^|\/)README\.md$/, 'index.md');
  return IMAGE.test(path) ? path : `${path}.txt`;
}

/** Returns the repository path of a link's file. A directory stands for its README.md, as on GitHub. */
function resolveLink(root: string, source: string, link: string): string | undefined {
  const target = posix.join(posix.dirname(source), decodeURI(link));
  if (!statSync(join(root, target)).isDirectory()) return target;
  const readme = posix.join(target, 'README.md');
  return existsSync(join(root, readme)) ? readme : undefined;
}

/** Replaces the path of each relative link, and removes HTML comments. */
function rewriteLinks(markdown: string, rewrite: (path: string) => string): string {
  return markdown.replaceAll(SYNTAX, (text, _fence, comment?: string, link?: string) => {
    if (comment !== undefined) return '';
    if (link === undefined || link.startsWith('#') || EXTERNAL_LINK.test(link)) return text;
    return `](${link.replace(/^[^#]+/, rewrite)}`;
  });
}
