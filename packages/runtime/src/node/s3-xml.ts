// A minimal parser for S3 XML responses. It supports only elements without attributes.

const ENTITIES: Readonly<Record<string, string>> = { lt: '<', gt: '>', amp: '&', quot: '"', apos: "'" };

/** Returns the content of each `<name>` element. The element must not be nested within itself. */
export function findElements(xml: string, name: string): string[] {
  return Array.from(xml.matchAll(new RegExp(`<${name}>(.*?)</${name}>`, 'gs')), ([, inner = '']) => inner);
}

/** Returns the unescaped text of the first `<name>` element, or undefined if there is no such element. */
export function findText(xml: string, name: string): string | undefined {
  return findElements(xml, name)[0]?.replaceAll(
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
