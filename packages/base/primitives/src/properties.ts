// Parses Java's .properties format (java.util.Properties.load), as used by server.properties and connector
// files.
//
//   # comment        ! comment            key = value     key: value     key value
//   listeners = PLAINTEXT://:9092,\
//       PLAINTEXT://:9093
//   path = C:\\data    tab = \t    umlaut = \u00e4    key\ with\ spaces = 1
//
// A trailing backslash continues the entry on the next line, whose leading whitespace is dropped.
//
// Invariants: the parser never throws. The only error that it reports is a malformed unicode escape.

interface PropertiesEntry {
  readonly key: string;
  readonly value: string;
  /** The line on which the entry starts, counted from 1. */
  readonly line: number;
}

export interface ParsedProperties {
  /** The entries in file order. If a key is repeated, its last value applies. */
  readonly entries: readonly PropertiesEntry[];
  readonly errors: readonly string[];
}

export function parseProperties(text: string): ParsedProperties {
  const entries: PropertiesEntry[] = [];
  const errors: string[] = [];
  for (const { content, line } of logicalLines(text)) {
    const keyEnd = endOfKey(content);
    const separator = /^[ \t\f]*[=:]?[ \t\f]*/.exec(content.slice(keyEnd)) as RegExpExecArray;
    const onBadEscape = (escape: string): void => {
      errors.push(
        `line ${line}: "${escape}" is not a unicode escape (a backslash, u and four hexadecimal digits)`,
      );
    };
    const key = unescape(content.slice(0, keyEnd), onBadEscape);
    const value = unescape(content.slice(keyEnd + separator[0].length), onBadEscape);
    entries.push({ key, value, line });
  }
  return { entries, errors };
}

/** Joins continued lines, and drops comments, empty lines and leading whitespace. */
function* logicalLines(text: string): Generator<{ content: string; line: number }> {
  const physicalLines = text.replace(/^\uFEFF/, '').split(/\r\n|\r|\n/);
  let index = 0;
  while (index < physicalLines.length) {
    const line = index + 1;
    let content = trimLeadingWhitespace(physicalLines[index] as string);
    index += 1;
    if (content === '' || content.startsWith('#') || content.startsWith('!')) {
      continue;
    }
    while (isContinued(content)) {
      content = content.slice(0, -1) + trimLeadingWhitespace(physicalLines[index] ?? '');
      index += 1;
    }
    if (content !== '') {
      yield { content, line };
    }
  }
}

function trimLeadingWhitespace(line: string): string {
  return line.replace(/^[ \t\f]+/, '');
}

/** Returns true if the line ends with an unescaped backslash. */
function isContinued(line: string): boolean {
  let backslashes = 0;
  while (line[line.length - 1 - backslashes] === '\\') backslashes += 1;
  return backslashes % 2 === 1;
}

/** Returns the index of the first unescaped `=`, `:` or whitespace character. */
function endOfKey(content: string): number {
  let index = 0;
  while (index < content.length && !/[=: \t\f]/.test(content[index] as string)) {
    index += content[index] === '\\' ? 2 : 1;
  }
  return Math.min(index, content.length);
}

const ESCAPES: Readonly<Record<string, string>> = { t: '\t', n: '\n', r: '\r', f: '\f' };

function unescape(text: string, onBadEscape: (escape: string) => void): string {
  return text.replace(/\\(u[\da-fA-F]{4}|[^]|$)/g, (match, escape: string, index: number) => {
    if (escape.length === 5) {
      return String.fromCharCode(Number.parseInt(escape.slice(1), 16));
    }
    if (escape === 'u') {
      onBadEscape(text.slice(index, index + 6));
      return match;
    }
    return ESCAPES[escape] ?? escape;
  });
}
