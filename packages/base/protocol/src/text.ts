// UTF-8 encoding and decoding, optimized for short ASCII names. Uses Buffer in Node, and TextEncoder and
// TextDecoder in a browser. Invalid UTF-8 decodes to U+FFFD.

interface NodeBytes extends Uint8Array {
  utf8Slice(start: number, end: number): string;
}

interface NodeBufferClass {
  allocUnsafe(size: number): Uint8Array;
  byteLength(text: string): number;
  from(buffer: ArrayBufferLike, offset: number, length: number): NodeBytes;
  prototype: { utf8Write?: unknown };
}

/** The Buffer class, or undefined outside Node. */
const nodeBuffer = (globalThis as unknown as { Buffer?: NodeBufferClass }).Buffer;
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
const encoder = new TextEncoder();

/** Up to this many bytes, decoding in JavaScript is faster than a native call. */
const SHORT_STRING_BYTES = 12;
/** Up to this many characters, encoding in JavaScript is faster than a native call. */
const SHORT_TEXT_LENGTH = 64;

export function decodeUtf8(bytes: Uint8Array, start: number, end: number): string {
  const length = end - start;
  if (length === 0) return '';
  if (length <= SHORT_STRING_BYTES) {
    const text = decodeShortAscii(bytes, start, end);
    if (text !== undefined) return text;
  }
  if ('utf8Slice' in bytes) return (bytes as NodeBytes).utf8Slice(start, end);
  if (nodeBuffer !== undefined) {
    return nodeBuffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).utf8Slice(start, end);
  }
  return decoder.decode(bytes.subarray(start, end));
}

/**
 * Decodes a short ASCII string, four characters per step to create fewer intermediate strings. Returns
 * undefined for non-ASCII input.
 */
function decodeShortAscii(bytes: Uint8Array, start: number, end: number): string | undefined {
  let text = '';
  let i = start;
  for (; i + 4 <= end; i += 4) {
    const a = bytes[i]!;
    const b = bytes[i + 1]!;
    const c = bytes[i + 2]!;
    const d = bytes[i + 3]!;
    if ((a | b | c | d) >= 0x80) return undefined;
    text += String.fromCharCode(a, b, c, d);
  }
  for (; i < end; i++) {
    const byte = bytes[i]!;
    if (byte >= 0x80) return undefined;
    text += String.fromCharCode(byte);
  }
  return text;
}

/** Returns the length of the text in UTF-8 bytes. */
export function utf8Length(text: string): number {
  if (nodeBuffer !== undefined) return nodeBuffer.byteLength(text);
  return encoder.encode(text).length;
}

/**
 * Writes the text at index `at` and returns the number of bytes written. The caller must ensure that the text
 * fits into `bytes`.
 */
export function encodeUtf8(text: string, bytes: Uint8Array, at: number): number {
  const length = text.length;
  if (length > SHORT_TEXT_LENGTH) return encoder.encodeInto(text, bytes.subarray(at)).written;
  for (let i = 0; i < length; i++) {
    const code = text.charCodeAt(i);
    if (code >= 0x80) return encoder.encodeInto(text, bytes.subarray(at)).written;
    bytes[at + i] = code;
  }
  return length;
}

/**
 * Allocates an output buffer whose content can be uninitialized memory. The caller must expose only the bytes
 * that it has written.
 */
export function allocate(size: number): Uint8Array {
  return nodeBuffer === undefined ? new Uint8Array(size) : nodeBuffer.allocUnsafe(size);
}
