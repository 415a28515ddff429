// Generated sections of a Markdown page, delimited by two HTML comments:
//
//   <!-- generated: NAME -->
//   ...
//   <!-- end of generated: NAME -->

/** Returns the page with the section's content replaced. @throws Error if the page has no such section */
export function replaceSection(page: string, name: string, content: string): string {
  const begin = `<!-- generated: ${name} -->\n`;
  const end = `<!-- end of generated: ${name} -->`;
  const from = page.indexOf(begin);
  const to = page.indexOf(end, from);
  if (from < 0 || to < 0) throw new Error(`there is no section "${begin.trim()}" ... "${end}"`);
  return `${page.slice(0, from + begin.length)}\n${content.trim()}\n\n${page.slice(to)}`;
}

/** Renders a Markdown table. A `|` in a cell is escaped. */
export function markdownTable(headers: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell) => cell.replaceAll('|', String.raw`\|`)).join(' | ')} |`;
  return [line(headers), line(headers.map(() => '---')), ...rows.map(line)].join('\n');
}
