// Converts Kafka's CamelCase names for use in generated code.

/** `OffsetCommitKey` -> `offsetCommitKey`. */
export function lowerCamel(name: string): string {
  return name.charAt(0).toLowerCase() + name.slice(1);
}

/** Returns a single-quoted string literal. */
export function quote(text: string): string {
  return `'${text.replaceAll('\\', '\\\\').replaceAll("'", "\\'")}'`;
}
