// Extracts the code blocks of docs/operations/ and of the migration guide, so that tests run what a reader
// would copy.
//
//   page#heading        the only command block under that heading
//   page#heading TEXT   the block under that heading that equals or contains TEXT, or else such inline code
//
// Invariants:
// - An indented block, and a fenced block in a shell language or without a language, is a command block.
// - A reference that matches no block, or several, is an error.
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { headingAnchor } from '../../../tools/doc-checks.ts';
import { root } from '../../harness/install-cache.ts';

const DIRECTORY = join(root, 'docs', 'operations');
/** Like every page, it is named relative to docs/operations/. */
export const MIGRATION_GUIDE = '../guides/migrating-from-kafka.md';
const SHELL_LANGUAGES = new Set(['', 'sh', 'bash', 'shell', 'console']);
const NOT_RUN = /^<!-- not run: (.+) -->$/;

/** One shell command. It spans several lines if it has continuations, a loop or a here-document. */
export interface Command {
  /** `page:line` */
  readonly location: string;
  readonly text: string;
}

export interface Block extends Command {
  /** `page#heading` */
  readonly section: string;
  /** `file` is a fenced block in another language, such as a config file. `inline` is a code span. */
  readonly kind: 'commands' | 'file' | 'inline';
  /** Empty for a file. */
  readonly commands: readonly Command[];
  /** The reason in a preceding `<!-- not run: REASON -->`. */
  readonly notRun: string | undefined;
}

/** The blocks of all pages, in the order of the pages' names. */
export const BLOCKS: readonly Block[] = [...globSync('**/*.md', { cwd: DIRECTORY }), MIGRATION_GUIDE]
  .filter((page) => !page.endsWith('.ko.md'))
  .toSorted()
  .flatMap((page) => parseBlocks(page, readFileSync(join(DIRECTORY, page), 'utf8')));

/** @throws Error unless the reference matches exactly one block */
export function findBlock(reference: string, blocks: readonly Block[] = BLOCKS): Block {
  const [section, ...words] = reference.split(' ');
  const text = words.join(' ');
  const candidates = blocks.filter(
    (block) =>
      block.section === section && (text === '' ? block.kind === 'commands' : block.text.includes(text)),
  );
  const inBlocks = candidates.filter(({ kind }) => kind !== 'inline');
  const containing = inBlocks.length > 0 ? inBlocks : candidates;
  const equal = containing.filter((block) => block.text === text);
  const matches = equal.length > 0 ? equal : containing;
  if (new Set(matches.map((block) => block.text)).size !== 1)
    throw new Error(`"${reference}" must match one block in docs/operations, but matches ${matches.length}`);
  return matches[0]!;
}

export function parseBlocks(page: string, markdown: string): Block[] {
  const lines = markdown.split('\n');
  const blocks: Block[] = [];
  let section = page;
  /** The column at which the text of each enclosing list item starts. */
  let margins: number[] = [];
  let notRun: string | undefined;
  const add = (kind: Block['kind'], line: number, body: readonly string[]): void => {
    const commands = kind === 'file' ? [] : splitCommands(page, line, body);
    const text = body.join('\n').trimEnd();
    blocks.push({ location: `${page}:${line}`, section, kind, text, commands, notRun });
    notRun = undefined;
  };
  /** Returns the index of the first line after `from` that satisfies `isEnd`. */
  const findEnd = (from: number, isEnd: (line: string) => boolean): number => {
    const end = lines.findIndex((line, index) => index > from && isEnd(line));
    return end < 0 ? lines.length : end;
  };
  let paragraph: { line: number; text: string } | undefined;
  const endParagraph = (): void => {
    for (const [, code] of paragraph?.text.matchAll(/`([^`]+)`/g) ?? [])
      add('inline', paragraph!.line, [code!]);
    paragraph = undefined;
  };

  for (let at = 0; at < lines.length; at++) {
    const line = lines[at]!;
    const text = line.trim();
    const indent = indentation(line);
    const fence = /^(`{3,}|~{3,})\s*(\w*)/.exec(text);
    const marker = /^(?:[-*]|\d+\.) +/.exec(text);
    if (text === '' || fence !== null || marker !== null) endParagraph();
    if (text === '') continue;
    if (paragraph === undefined) margins = margins.filter((margin) => margin <= indent);
    const codeIndent = (margins.at(-1) ?? 0) + 4;
    if (paragraph === undefined && indent >= codeIndent) {
      const end = findEnd(at, (next) => next.trim() !== '' && indentation(next) < codeIndent);
      add('commands', at + 1, dedent(lines.slice(at, end), codeIndent));
      at = end - 1;
    } else if (fence !== null) {
      const end = findEnd(at, (next) => next.trim() === fence[1]);
      add(
        SHELL_LANGUAGES.has(fence[2]!) ? 'commands' : 'file',
        at + 2,
        dedent(lines.slice(at + 1, end), indent),
      );
      at = end;
    } else if (/^#+ /.test(line)) {
      endParagraph();
      section = `${page}#${headingAnchor(line.replace(/^#+ /, ''))}`;
      notRun = undefined;
    } else if (NOT_RUN.test(text)) {
      endParagraph();
      notRun = NOT_RUN.exec(text)![1];
    } else {
      if (marker !== null) margins.push(indent + marker[0].length);
      paragraph = { line: paragraph?.line ?? at + 1, text: `${paragraph?.text ?? ''} ${text}` };
      notRun = undefined;
    }
  }
  endParagraph();
  return blocks;
}

function indentation(line: string): number {
  return line.length - line.trimStart().length;
}

function dedent(lines: readonly string[], columns: number): string[] {
  return lines.map((line) => line.slice(columns));
}

function splitCommands(page: string, firstLine: number, lines: readonly string[]): Command[] {
  const commands: { location: string; text: string }[] = [];
  let terminator: string | undefined;
  for (const [index, line] of lines.entries()) {
    const previous = commands.at(-1);
    const continues = terminator !== undefined || /^(?:\s+\S|(?:done|fi|else)\b|\})/.test(line);
    if (previous !== undefined && (continues || /(?:\\|\||&&)$/.test(previous.text)))
      previous.text += `\n${line}`;
    else if (!/^(?:#|$)/.test(line)) commands.push({ location: `${page}:${firstLine + index}`, text: line });
    terminator = line === terminator ? undefined : (terminator ?? /(?<!<)<<'?(\w+)/.exec(line)?.[1]);
  }
  return commands;
}
