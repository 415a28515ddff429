// Finds the ends of statements in the text of the prompt. It knows only SQL's quotes and comments.

/** A quotation or a comment that is still open extends to the end of the text. */
const TOKEN = new RegExp(
  [
    /e'(?:[^'\\]|\\.|'')*'?/,
    /'[^']*'?/,
    /"[^"]*"?/,
    /(\$(?:[a-z_]\w*)?\$).*?(?:\1|$)/,
    /--[^\n]*/,
    /\/\*.*?(?:\*\/|$)/,
    /\w[\w$]*|\s+|./,
  ]
    .map(({ source }) => source)
    .join('|'),
  'gis',
);

/** Returns the statements that end with a semicolon, and the beginning of the next one. */
export function splitStatements(text: string): { readonly statements: string[]; readonly rest: string } {
  const statements: string[] = [];
  let rest = '';
  for (const [token] of text.matchAll(TOKEN)) {
    if (rest === '' && (token === ';' || isBlank(token))) continue;
    rest += token;
    if (token !== ';') continue;
    statements.push(rest);
    rest = '';
  }
  return { statements, rest };
}

/** Returns an equivalent statement that has line breaks only within quotes. */
export function joinLines(statement: string): string {
  const tokens = Array.from(statement.matchAll(TOKEN), ([token]) => (isBlank(token) ? ' ' : token));
  return tokens.filter((token, at) => token !== ' ' || tokens[at - 1] !== ' ').join('');
}

const isBlank = (token: string): boolean => /^(?:\s|--|\/\*.*\*\/$)/s.test(token);
