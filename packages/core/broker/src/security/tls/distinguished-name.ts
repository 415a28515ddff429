// Extracts a certificate's subject in the RFC 2253 form that Kafka uses in ACLs and logs, such as
// CN=al,OU=shop,O=Example,C=DE.
//
//   Certificate  [ tbsCertificate [ (version) serial algorithm issuer validity SUBJECT ... ] ... ]
//   Name         [ SET [ (type value) ... ] ... ]
//
// The string lists the name components in the reverse of their order in the certificate. The certificate's
// signature has been verified, but its content is still untrusted, so any malformed input throws.

interface DerElement {
  readonly tag: number;
  readonly encoded: Uint8Array;
  readonly content: Uint8Array;
}

const SEQUENCE = 0x30;
const SET = 0x31;
const OID = 0x06;
/** The context tag [0] that wraps the optional version. */
const VERSION = 0xa0;

/** The attribute types that have a keyword in RFC 2253. Others are written as OIDs. */
const KEYWORDS: Readonly<Record<string, string>> = {
  '2.5.4.3': 'CN',
  '2.5.4.6': 'C',
  '2.5.4.7': 'L',
  '2.5.4.8': 'ST',
  '2.5.4.9': 'STREET',
  '2.5.4.10': 'O',
  '2.5.4.11': 'OU',
  '0.9.2342.19200300.100.1.1': 'UID',
  '0.9.2342.19200300.100.1.25': 'DC',
};
/** Encodings by ASN.1 string tag: UTF8String, PrintableString, IA5String, T61String and BMPString. */
const STRING_ENCODINGS: ReadonlyMap<number, BufferEncoding> = new Map([
  [0x0c, 'utf8'],
  [0x13, 'latin1'],
  [0x16, 'latin1'],
  [0x14, 'latin1'],
  [0x1e, 'utf16le'],
]);

/**
 * Returns the subject of a DER-encoded certificate.
 *
 * @throws RangeError if the certificate is malformed
 */
export function readSubject(certificate: Uint8Array): string {
  const [root] = parseElements(certificate);
  const [body] = parseElements(expectContent(root, SEQUENCE));
  const fields = parseElements(expectContent(body, SEQUENCE));
  const subject = fields[fields[0]?.tag === VERSION ? 5 : 4];
  return parseElements(expectContent(subject, SEQUENCE))
    .toReversed()
    .map((set) =>
      parseElements(expectContent(set, SET))
        .map((pair) => formatAttribute(parseElements(expectContent(pair, SEQUENCE))))
        .join('+'),
    )
    .join(',');
}

function formatAttribute([type, value]: readonly DerElement[]): string {
  if (value === undefined) throw new RangeError('a subject attribute has no value');
  const oid = decodeOid(expectContent(type, OID));
  const keyword = KEYWORDS[oid];
  const encoding = STRING_ENCODINGS.get(value.tag);
  if (keyword === undefined || encoding === undefined)
    return `${keyword ?? oid}=#${Buffer.from(value.encoded).toString('hex')}`;
  const bytes = Buffer.from(value.content);
  return `${keyword}=${escapeValue((encoding === 'utf16le' ? swapBytes(bytes) : bytes).toString(encoding))}`;
}

/**
 * Escapes an attribute value as Java does, because ACLs depend on the exact form. In addition to what RFC
 * 2253 requires, Java escapes every `=` and `#`, and every leading and trailing space.
 */
const escapeValue = (text: string): string =>
  text.replaceAll(/[,=+<>#;"\\]|(?<=^[ \r]*)[ \r]|[ \r](?=[ \r]*$)/g, '\\$&').replaceAll('\0', '\\00');

function swapBytes(bytes: Buffer): Buffer {
  if (bytes.length % 2 !== 0) throw new RangeError('a BMPString has an odd number of bytes');
  return bytes.swap16();
}

function decodeOid(bytes: Uint8Array): string {
  const parts: number[] = [];
  let part = 0;
  for (const byte of bytes) {
    part = part * 128 + (byte & 0x7f);
    if (byte >= 0x80) continue;
    if (parts.length > 0) parts.push(part);
    else parts.push(Math.min(2, Math.floor(part / 40)), part - 40 * Math.min(2, Math.floor(part / 40)));
    part = 0;
  }
  return parts.join('.');
}

function expectContent(element: DerElement | undefined, tag: number): Uint8Array {
  if (element?.tag !== tag) throw new RangeError(`expected DER tag ${tag} in the certificate`);
  return element.content;
}

function parseElements(bytes: Uint8Array): readonly DerElement[] {
  const elements: DerElement[] = [];
  let position = 0;
  while (position < bytes.length) {
    const tag = bytes[position] as number;
    let length = bytes[position + 1] ?? Infinity;
    let start = position + 2;
    if (length >= 0x80) {
      const size = length - 0x80;
      length = size < 1 || size > 4 ? Infinity : 0;
      for (const end = start + size; length !== Infinity && start < end; start++)
        length = length * 256 + (bytes[start] ?? Infinity);
    }
    if (start + length > bytes.length) throw new RangeError('a DER element is longer than its container');
    elements.push({
      tag,
      encoded: bytes.subarray(position, start + length),
      content: bytes.subarray(start, start + length),
    });
    position = start + length;
  }
  return elements;
}
