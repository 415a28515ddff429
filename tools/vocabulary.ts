// Checks file names, identifiers, comments, messages and Markdown for non-standard terms, and comments and
// Markdown for overlong lines. Part of `npm run check`; `node tools/vocabulary.ts PATH...` checks some paths.
//
// Only unambiguous words are listed. CONTRIBUTING.md has the writing rules.
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const MAX_COLUMNS = 110;

/** Pairs of a regular expression and its replacement. */
const TERMS: readonly (readonly [string, string])[] = [
  ['he|his|him|himself', 'the actor (client, broker, caller), "it" or "they"'],
  ['whoever|somebody|everybody|anybody|nobody', 'the actor (a client, no reader, all connections)'],
  ['anew', '"again", "reconnect" or "rejoin"'],
  ['log-ins?', '"authentication" or "credentials"'],
  ['time-outs?', '"timeout"'],
  ['take-overs?', '"failover"'],
  ['access rules?', '"ACL"'],
  ['mend(?:s|ed|ing)?', '"repair" or "fix"'],
  ['doors?', '"listener"'],
  ['bell', '"notification listener"'],
  ['patience', '"retry policy" or "deadline"'],
  ['surroundings', '"dependencies" or "options"'],
  ['upkeep', '"maintenance"'],
  ['worn', '"near expiry"'],
  ['honoured', '"supported"'],
  ['doomed', '"marked for deletion"'],
  ['folders?', '"directory"'],
  ['under way', '"in flight" or "in progress"'],
  ['(?:try|tries|tried|trying) again', '"retry"'],
  ['must stay true', '"Invariants"'],
  ['refusals?', '"rejection" or "error"'],
  ['trouble', '"error"'],
  ['fates?', '"outcome"'],
  ['deaf', '"non-reading"'],
  ['drippers?', '"slowloris"'],
  ['deserters?', '"abrupt disconnects"'],
  // ALLOWED has the one meaning of each of these words.
  [
    'generations?',
    '"cycle" (backup), "revision" (bucket) or another word, unless it is a group\'s generation',
  ],
  ['collectors?', '"metric callback" or "garbage collection", unless it is the HTTP collector of events'],
];

/** The files that implement, use or test Kafka's groups. */
const GROUP_CODE =
  /\bgroups?\b|\/exactly-once|\/transactions?\/|\/(?:kafkajs|streams|diagnostics|oracle|features\/client)\/|\/connect\/src\/worker\//;

/** Names that cannot change. Each entry allows `text` in the files that match `paths`. */
const ALLOWED: readonly { readonly paths: RegExp; readonly text: RegExp }[] = [
  // A word that is quoted as code, and the conventional name of a user that does not exist.
  { paths: /./, text: /`[\w-]+`|['`:=]nobody\b/g },
  // The value of objects.state, and SQL names derived from it.
  { paths: /./, text: /'doomed'|'log_doomed'|(?:with|from) doomed/g },
  // Names in the recorded responses of Apache Kafka.
  {
    paths: /^test\/compatibility\/oracle\/(?:acls|authentication|tokens)\/.*\.ts$/,
    text: /doomed|nobody|somebody|himself|log-in/g,
  },
  // A group's generation, in the code of groups and by its full names elsewhere.
  { paths: GROUP_CODE, text: /generation/gi },
  { paths: /./, text: /generation_?id|illegal_generation|group generation/gi },
  // The names that V8 and Kubernetes use.
  { paths: /./, text: /(?:young|old)[ _-]?generation|observedGeneration|metadata(?:\.|: \{ )generation/gi },
  // A parameter of Google Cloud Storage.
  { paths: /gcs-driver\.ts$/, text: /ifGenerationMatch/g },
  // The stored names in the formats of earlier releases.
  { paths: /\/migrations\/src\//, text: /folder|generation/g },
  // The HTTP collector, except in the packages that do not know it, and OpenTelemetry's product.
  { paths: /^(?!packages\/(?:core|base\/metrics)\/)/, text: /(?<!garbage ?|metrics? ?)collector/gi },
  { paths: /./, text: /OpenTelemetry Collector|\(garbage collector\)/g },
  { paths: /\/broker\/src\/(?:owner\/|.*\/(?:health-report|connect-access)\.ts$)/, text: /collectors/gi },
  // The xxHash test vector.
  { paths: /lz4-frame\.test\.ts$/, text: /Nobody inspects/g },
];

const CHECKED = /\.(?:[jt]sx?|mjs|md|java|py|go|c|sh|awk|ya?ml|html|css)$|(?:^|\/)(?:run|kafka-foreground)$/;
const SKIPPED = /\/generated\/|^tools\/vocabulary\./;

// A phrase may be split by a line break and a comment marker.
const TERM = new RegExp(
  `\\b(?:${TERMS.map(([words]) => `(${words.replaceAll(' ', '[\\s/*#-]+')})`).join('|')})\\b`,
  'gi',
);
const COMMENT = /^\s*(?:\/\/|\/\*|\* |# |-- )/;
/** A lint directive cannot be wrapped. Neither can a line with a single token, such as a URL or a link. */
const UNBREAKABLE = /^\s*\/\/ oxlint-|^[\s/*#>-]*(?:\S*\[[^\]]*\])?\S+$/;

/** Returns one message per violation. `path` is relative to the repository root. */
export function checkText(path: string, text: string): string[] {
  if (SKIPPED.test(path)) return [];
  const inName = findTerms(maskAllowed(path, path)).map(
    ({ message }) => `${path}: in the file name, ${message}`,
  );
  if (!CHECKED.test(path)) return inName;
  return [
    ...inName,
    ...findTerms(maskAllowed(path, text)).map(({ line, message }) => `${path}:${line}: ${message}`),
    ...findLongLines(path, text).map((line) => `${path}:${line}: wrap this line at ${MAX_COLUMNS} columns`),
  ];
}

function maskAllowed(path: string, text: string): string {
  return ALLOWED.filter(({ paths }) => paths.test(path)).reduce(
    (remaining, allowed) => remaining.replaceAll(allowed.text, '?'),
    text,
  );
}

/** Splits camelCase and snake_case into words. Preserves line breaks. */
function splitIdentifiers(text: string): string {
  return text.replaceAll(/(?<=[a-z])(?=[A-Z])|_/g, ' ');
}

function findTerms(text: string): { line: number; message: string }[] {
  const words = splitIdentifiers(text);
  return [...words.matchAll(TERM)].map((match) => {
    const [, replacement] = TERMS[match.slice(1).findIndex((group) => group !== undefined)]!;
    return {
      line: words.slice(0, match.index).split('\n').length,
      message: `replace "${match[0].replaceAll(/\s[\s/*#-]*/g, ' ')}" with ${replacement}`,
    };
  });
}

/** Returns the line numbers of overlong prose. Markdown tables, headings, HTML and code blocks are exempt. */
function findLongLines(path: string, text: string): number[] {
  const isMarkdown = path.endsWith('.md');
  let inCodeBlock = false;
  return text.split('\n').flatMap((line, index) => {
    if (isMarkdown && /^\s*```/.test(line)) inCodeBlock = !inCodeBlock;
    if (line.length <= MAX_COLUMNS || inCodeBlock || UNBREAKABLE.test(line)) return [];
    const isProse = isMarkdown ? !/^(?: {4}|\s*[|<#])/.test(line) : COMMENT.test(line);
    return isProse ? [index + 1] : [];
  });
}

if (import.meta.main) {
  const root = dirname(import.meta.dirname);
  const args = ['ls-files', '-z', '--cached', '--others', '--exclude-standard', ...process.argv.slice(2)];
  const violations = execFileSync('git', args, { cwd: root, encoding: 'utf8', maxBuffer: 64 << 20 })
    .split('\0')
    .filter((path) => path !== '' && existsSync(join(root, path)))
    .flatMap((path) => checkText(path, CHECKED.test(path) ? readFileSync(join(root, path), 'utf8') : ''));
  for (const violation of violations) process.stdout.write(`${violation}\n`);
  process.exitCode = violations.length === 0 ? 0 : 1;
}
