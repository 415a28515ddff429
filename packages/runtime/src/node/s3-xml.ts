// The little of XML that S3 answers with: elements without attributes, text in them.

const ENTITIES: Readonly<Record<string, string>> = { lt: '<', gt: '>', amp: '&', quot: '"', apos: "'" };

/** What lies between `<name>` and `</name>`, each time; the same element is never within itself. */
export function elementsIn(xml: string, name: string): string[] {
  return Array.from(xml.matchAll(new RegExp(`<${name}>(.*?)</${name}>`, 'gs')), ([, inner = '']) => inner);
}

/** The text of the first element of that name. */
export function textIn(xml: string, name: string): string | undefined {
  return elementsIn(xml, name)[0]?.replaceAll(
    /&(?:#(\d+)|#x([\da-f]+)|(\w+));/gi,
    (all, decimal, hex, entity) => {
      if (entity !== undefined) return ENTITIES[entity as string] ?? all;
      return String.fromCodePoint(
        decimal === undefined ? Number.parseInt(hex as string, 16) : Number(decimal),
      );
    },
  );
}

export function escapeXml(text: string): string {
  return text.replaceAll(/[<>&]/g, (char) => `&#${char.charCodeAt(0)};`);
}
