// The consumer protocol messages, in the format of KafkaJS's `AssignerProtocol`:
//
//   MemberMetadata    version int16 | topics [string] | user data bytes
//   MemberAssignment  version int16 | [topic string | partitions [int32]] | user data bytes
//
// The decoders ignore the fields that later protocol versions append.

import { Reader, Writer } from '@moldau/protocol';

/** The argument of `encode()`: like `T`, but `userData` is optional. */
type Writable<T> = T extends { userData: Buffer } ? Omit<T, 'userData'> & { userData?: Buffer } : T;

export interface ISerializer<T> {
  encode(value: Writable<T>): Buffer;
  decode(buffer: Buffer): T | null;
}

/** Partitions by topic. */
export type Assignment = { [topic: string]: number[] };

export type MemberMetadata = { version: number; topics: string[]; userData: Buffer };

export type MemberAssignment = { version: number; assignment: Assignment; userData: Buffer };

const EMPTY = Buffer.alloc(0);
const VERSION_BYTES = 2;

const memberMetadata: ISerializer<MemberMetadata> = {
  encode({ version, topics, userData = EMPTY }) {
    const writer = new Writer();
    writer.int16(version, 'version');
    writer.arrayLength(topics, 'topics');
    for (const topic of topics) writer.string(topic, 'topic');
    writer.nullableByteString(userData, 'user data');
    return Buffer.from(writer.toBytes());
  },
  decode(buffer) {
    if (buffer.length < VERSION_BYTES) return null;
    const reader = new Reader(buffer);
    const version = reader.int16('version');
    const topics = readArray(reader, () => reader.string('topic'));
    return { version, topics, userData: readUserData(reader) };
  },
};

const memberAssignment: ISerializer<MemberAssignment> = {
  encode({ version, assignment, userData = EMPTY }) {
    const writer = new Writer();
    const topics = Object.entries(assignment);
    writer.int16(version, 'version');
    writer.arrayLength(topics, 'topics');
    for (const [topic, partitions] of topics) {
      writer.string(topic, 'topic');
      writer.arrayLength(partitions, 'partitions');
      for (const partition of partitions) writer.int32(partition, 'partition');
    }
    writer.nullableByteString(userData, 'user data');
    return Buffer.from(writer.toBytes());
  },
  decode(buffer) {
    if (buffer.length < VERSION_BYTES) return null;
    const reader = new Reader(buffer);
    const version = reader.int16('version');
    const topics = readArray(reader, () => {
      const topic = reader.string('topic');
      return [topic, readArray(reader, () => reader.int32('partition'))] as const;
    });
    return { version, assignment: Object.fromEntries(topics), userData: readUserData(reader) };
  },
};

export const AssignerProtocol: {
  MemberMetadata: ISerializer<MemberMetadata>;
  MemberAssignment: ISerializer<MemberAssignment>;
} = { MemberMetadata: memberMetadata, MemberAssignment: memberAssignment };

function readArray<T>(reader: Reader, readItem: () => T): T[] {
  const items: T[] = [];
  for (let remaining = reader.arrayLength('elements', 1); remaining > 0; remaining--) items.push(readItem());
  return items;
}

function readUserData(reader: Reader): Buffer {
  return Buffer.from(reader.nullableByteString('user data') ?? EMPTY);
}
