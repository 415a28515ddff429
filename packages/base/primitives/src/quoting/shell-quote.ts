// Quotes the arguments of the commands that messages and the console suggest, for a POSIX shell. The
// console's page imports this module, so it imports nothing.
//
// Invariant: the result contains no control character. A terminal would act on it before the shell does.

const CONTROL_CHARACTER = /\p{Cc}/u;

const toOctalEscapes = (character: string): string =>
  Array.from(new TextEncoder().encode(character), (byte) => `\\${byte.toString(8).padStart(3, '0')}`).join(
    '',
  );

/** Quotes one argument. */
export function shellQuote(argument: string): string {
  // zsh expands a word that starts with `=`.
  if (/^(?!=)[\w@%+=:,./-]+$/.test(argument)) return argument;
  // A shell that lacks `$'...'` would end the string at `\'`, so the quote is also written in octal.
  if (CONTROL_CHARACTER.test(argument)) return `$'${argument.replaceAll(/[\p{Cc}'\\]/gu, toOctalEscapes)}'`;
  return `'${argument.replaceAll("'", "'\\''")}'`;
}
