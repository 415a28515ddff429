import { displayWidth } from './display-width.ts';

/**
 * Wraps text into indented lines of at most `width` columns. A word that is longer than a line is not split.
 */
export function wrapText(text: string, width: number, indent = ''): string {
  const lines: string[] = [];
  let line = '';
  for (const word of text.split(/\s+/).filter((each) => each !== '')) {
    const candidate = line === '' ? indent + word : `${line} ${word}`;
    if (line !== '' && displayWidth(candidate) > width) {
      lines.push(line);
      line = indent + word;
    } else line = candidate;
  }
  return [...lines, line].join('\n');
}
