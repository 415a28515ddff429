// Makes untrusted text safe to print on a terminal or in a log.

/** Escapes control characters as `\n`, `\t` or `\x1b`, so that the text cannot move the cursor. */
export function escapeControlChars(text: string): string {
  return text.replaceAll(/\p{Cc}/gu, (character) => {
    if (character === '\n') return '\\n';
    if (character === '\t') return '\\t';
    return `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`;
  });
}
