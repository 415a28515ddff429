// Compiles Java regular expressions from configs, and applies Java's replacement syntax: $1, ${name}, and \$
// for a dollar sign.

/** Java escapes that JavaScript would read as plain letters without the `u` flag. */
const JAVA_ONLY_ESCAPES = /\\[pPQEAzZGhHRX]/;

/**
 * Compiles a Java pattern. Returns undefined if it is invalid or uses Java-only syntax, such as possessive
 * quantifiers.
 */
export function javaPattern(pattern: string): RegExp | undefined {
  const [, flags = '', rest = ''] = /^(?:\(\?([ims]+)\))?([^]*)$/.exec(pattern)!;
  // Reject Java's character class intersections, such as [a-z&&[^b]], which JavaScript would read
  // differently.
  if (rest.includes('&&')) return undefined;
  try {
    return new RegExp(rest, `${flags}u`);
  } catch {
    if (JAVA_ONLY_ESCAPES.test(rest)) return undefined;
  }
  // Java allows escaping any punctuation character, which the `u` flag forbids. Retry without the flag.
  try {
    return new RegExp(rest, flags);
  } catch {
    return undefined;
  }
}

/** Returns a pattern that must match the entire text. */
export function anchored(pattern: RegExp): RegExp {
  return new RegExp(`^(?:${pattern.source})$`, pattern.flags.replace('m', ''));
}

/** Equivalent to Java's Matcher.replaceFirst, or to Matcher.replaceAll if the pattern has the `g` flag. */
export function javaReplace(text: string, pattern: RegExp, replacement: string): string {
  return text.replace(pattern, (...found: readonly unknown[]) => {
    const last = found.at(-1);
    const named = typeof last === 'object' ? (last as Readonly<Record<string, string | undefined>>) : {};
    const groupCount = found.findIndex((item) => typeof item === 'number');
    return replacement.replaceAll(
      /\\([^])|\$\{(\w+)\}|\$(\d+)/g,
      (_, escaped?: string, name?: string, digits?: string) => {
        if (escaped !== undefined) return escaped;
        if (name !== undefined) return named[name] ?? '';
        // Use only as many digits as form a valid group number. If there is no group 12, `$12` means group 1
        // followed by a 2.
        let length = digits!.length;
        while (length > 1 && Number(digits!.slice(0, length)) >= groupCount) length--;
        return `${(found[Number(digits!.slice(0, length))] as string | undefined) ?? ''}${digits!.slice(length)}`;
      },
    );
  });
}
