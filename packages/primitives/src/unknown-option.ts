// Finds a misspelled or misplaced option, which would otherwise silently leave a default in effect.

/**
 * Returns an error message if `options` has a property that is not in `known`. Each package throws it with
 * its own error class.
 *
 * @param owner the function or option that takes `options`
 */
export function describeUnknownOption(
  options: object,
  known: readonly string[],
  owner: string,
): string | undefined {
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown === undefined) return undefined;
  return `${owner} has no option \`${unknown}\`; its options are ${known.join(', ')}`;
}
