// Converts the header with which a change event names its decimal columns, whose values are strings.
//
//     format 0    __moldau.decimals: {"price":[10,2],"ratio":[]}                 the precision and the scale
//     format 1    __moldau.columns: {"price":"numeric:655366","ratio":"numeric"}   PostgreSQL's type modifier
//
// A topic's records never change, so a reader converts the header of each. The result lacks the columns of
// other types, which format 0 does not name.

interface Headers {
  text(name: string): string | undefined;
}

const MAX_PRECISION = 1000;

/** Returns undefined if the event has no valid header of format 0. Its decimals then remain strings. */
export function migrateColumnsHeader(headers: Headers): string | undefined {
  const text = headers.text('__moldau.decimals');
  if (text === undefined) return undefined;
  try {
    const sizes = Object.entries(JSON.parse(text) as Record<string, number[]>);
    return JSON.stringify(Object.fromEntries(sizes.map(([field, size]) => [field, toType(size)])));
  } catch {
    return undefined;
  }
}

/** The modifier is offset by 4. Its scale has 11 bits and a sign. */
function toType([precision = 0, scale = 0]: readonly number[]): string {
  const isLimited = precision >= 1 && precision <= MAX_PRECISION;
  return isLimited ? `numeric:${((precision << 16) | (scale & 0x7ff)) + 4}` : 'numeric';
}
