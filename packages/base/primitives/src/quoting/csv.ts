// The fields of a CSV file (RFC 4180). The console's page imports this module too.

/** Matches text that a spreadsheet would evaluate, including the full-width forms of the operators. */
const FORMULA = /^(?:[\t\r\n]|\s*[=+\-@＝＋－＠])/;

/** Quotes the text if necessary. As in PostgreSQL's COPY, `""` is the empty string, and no text is null. */
export function csvField(text: string): string {
  return text === '' || /[",\r\n]/.test(text) ? quote(text) : text;
}

/** Quotes the text, and puts an apostrophe before a formula, so that a spreadsheet does not evaluate it. */
export function spreadsheetField(text: string): string {
  return quote(FORMULA.test(text) ? `'${text}` : text);
}

const quote = (text: string): string => `"${text.replaceAll('"', '""')}"`;
