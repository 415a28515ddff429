// Parses field paths. With syntax V1 a path is one field name. With V2 (KIP-821), dots select nested fields
// and backticks quote names that contain dots:
//     buyer.address.city        `shop.name`.city

/** A quoted name ends at the first unescaped backtick that is followed by a dot or the end of the text. */
const QUOTED = /^`((?:\\`|\\(?!`)|[^\\])*?)`(?:\.([^]*)|$)/;
const PLAIN = /^([^.]*)(?:\.([^]*))?$/;

/** Returns the field names in a path, or undefined if a backtick is not closed. */
export function parseFieldPath(text: string, syntax: 'V1' | 'V2'): readonly string[] | undefined {
  if (syntax === 'V1') return [text];
  const steps: string[] = [];
  let rest: string | undefined = text;
  while (rest !== undefined) {
    const found: RegExpExecArray | null = (rest.startsWith('`') ? QUOTED : PLAIN).exec(rest);
    if (found === null) return undefined;
    steps.push(found[1]!.replaceAll('\\`.', '`.'));
    rest = found[2];
  }
  return steps;
}
