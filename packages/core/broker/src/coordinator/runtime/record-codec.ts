// Encodes and decodes coordinator record keys and values. Each starts with an int16 type or version, followed
// by the message.
import { type Codec, Reader, Writer } from '@moldau/protocol';

/**
 * The initial buffer size. Keys and committed offsets normally fit. The buffer grows for larger values, such
 * as group metadata.
 */
const INITIAL_BYTES = 128;

/**
 * Encodes `message` in version `version`, preceded by `prefix` as an int16. The prefix is the record type for
 * a key, and the version for a value.
 */
export function encode<Message>(
  codec: Codec<Message>,
  prefix: number,
  version: number,
  message: Message,
): Uint8Array {
  const writer = new Writer(INITIAL_BYTES);
  writer.int16(prefix, 'version');
  codec.encode(writer, message, version);
  return writer.toBytes();
}

export function decodeValue<Message>(codec: Codec<Message>, bytes: Uint8Array): Message {
  const reader = new Reader(bytes);
  return codec.decode(reader, reader.int16('version'));
}
