// Copies the tags in Confluent's `message_meta` and `field_meta` options from one schema to another. Messages
// are matched by full name, and fields by number.

import { create, type DescExtension, getExtension, type Message, setExtension } from '@bufbuild/protobuf';
import { FieldOptionsSchema, MessageOptionsSchema } from '@bufbuild/protobuf/wkt';
import { mergeTags } from '../inline-tags.ts';
import { messagesOf } from './protobuf-compatibility.ts';
import type { CompiledProto } from './protobuf-compiler.ts';

type Meta = Message & { tags: string[] };

/** Changes the descriptor of `next`, which must import the options. Returns true if it added a tag. */
export function copyProtoTags(previous: CompiledProto, next: CompiledProto): boolean {
  const [messageMeta, fieldMeta] = ['message_meta', 'field_meta'].map((name) =>
    next.registry.getExtension(`confluent.${name}`),
  );
  if (messageMeta === undefined || fieldMeta === undefined) return false;
  let isChanged = false;
  const copy = (extension: DescExtension, from: Message | undefined, options: () => Message): void => {
    if (from === undefined) return;
    const inherited = (getExtension(from, extension) as Meta).tags;
    if (inherited.length === 0) return;
    const meta = getExtension(options(), extension) as Meta;
    const tags = mergeTags(meta.tags, inherited);
    if (tags === undefined) return;
    meta.tags = tags;
    setExtension(options(), extension, meta);
    isChanged = true;
  };
  for (const { typeName, proto } of messagesOf(next.file)) {
    const old = previous.registry.getMessage(typeName)?.proto;
    if (old === undefined) continue;
    copy(messageMeta, old.options, () => (proto.options ??= create(MessageOptionsSchema)));
    const oldOptions = new Map(old.field.map(({ number, options }) => [number, options]));
    for (const field of proto.field)
      copy(fieldMeta, oldOptions.get(field.number), () => (field.options ??= create(FieldOptionsSchema)));
  }
  return isChanged;
}
